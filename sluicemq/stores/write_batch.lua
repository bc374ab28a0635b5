-- Writes one batch of one partition.
--
-- Redis runs a script in isolation, but does not roll it back when a command fails. So the last command moves the
-- position, and whatever precedes it is safe to leave behind:
-- * Deletions only anticipate the log, which readers apply anyway.
-- * Additions lie between the position and `unfinished_end`, where readers ignore them. A retry can have other bounds,
--   so each batch in that range visits all `unfinished_clients`, and removes what it would not have added itself.
-- * An overflow (sluicemq/contracts/overflow.py) grows before its messages are deleted, and is settled after all clients.
-- * A body and its holders precede their entries. If those never follow, sweep_bodies.lua deletes them.
-- * While `seen` is rewritten, readers use its copy in `repeats`.
--
-- KEYS: position, seen, a key that does not exist, the set of overflowing clients, the set of bodies, each body
--       and its holders, then for each client its messages, received marks, expiries and overflow.
--       All share one hash tag.
-- ARGV: where the batch begins and ends (next offsets, '-' for none), the deduplication state at its beginning, marks,
--       the unflagged duplicates, the `unfinished_clients` that KEYS include ('' for none), all clients in KEYS (JSON),
--       now (ms), the version of the keys, the most messages of a client, whether that is only a cache (1 or 0),
--       the log's first offset, the time before which an expiry is soon (ms),
--       whether any message is added (1 or 0), the number of bodies, and each one's digest and content;
--       then for each client: its id, what marks a shared message's headers ('-' for nothing), the five numbers of
--       its `Settlement`, `trim_below`, whether to count what is cleared (1 or 0), cleared ('-' for none),
--       and three counted lists: deleted, received, added, where
--       an added message takes five values: offset, expiry (ms, '-' for none), headers, value, and its field
--       `bodies` ('' for none);
--       then whether seen is replaced (1 or 0), and (client id, line) for each line to write there.
-- Returns: 'written', commands issued, and a list of (client id, reason, count); or 'stale' and the stored position;
--          or 'unfinished' and the clients to include.

local commands, at = 0, 0

local function call(...)
  commands = commands + 1
  return redis.call(...)
end

local function take()
  at = at + 1
  return ARGV[at]
end

local begins, ends, repeats, marks, duplicates = take(), take(), take(), take(), take()
local included, clients = take(), take()
local now, version, limit, is_cache, log_start = take(), take(), tonumber(take()), take() == '1', take()
local soon, adds = take(), take() == '1'
local position, seen, nothing, overflowing = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local stored = call('HMGET', position, 'next', 'unfinished_end', 'unfinished_clients')
local stands = stored[1] or '-'
if stands ~= begins then
  return {'stale', stands}
end
local from, unfinished_end = stored[1] or '0', stored[2] or '0'
local is_retry = tonumber(unfinished_end) > tonumber(from)
if is_retry and stored[3] ~= included then
  return {'unfinished', stored[3]}
end
if tonumber(unfinished_end) < tonumber(ends) then
  unfinished_end = ends
end
-- A full server refuses a script only at its first write, and only if that command can allocate. So a batch that adds
-- no message begins with a deletion and always passes; any other is refused before it has changed anything.
if not adds then
  call('DEL', nothing)
end
if not stored[1] then
  call('HSET', position, 'version', version)
end
call('HSET', position, 'unfinished_end', unfinished_end, 'unfinished_clients', clients)

local holders, first_client = {}, 6 + 2 * tonumber(take())
for key = 6, first_client - 1, 2 do
  local digest, content = take(), take()
  holders[digest] = KEYS[key + 1]
  call('ZADD', KEYS[5], 0, digest)
  if call('EXISTS', KEYS[key]) == 0 then
    call('HSET', KEYS[key], 'content', content)
  end
end

-- Returns whether the stream has the message. It takes no id below its highest, so a retry cannot add what an earlier
-- attempt has left out or deleted. Such a message is finished further on in the log, or was above the limit.
local function add(messages, id, headers, value, bodies)
  commands = commands + 1
  local more = bodies == '' and {} or {'bodies', bodies}
  local reply = redis.pcall('XADD', messages, id, 'at', now, 'headers', headers, 'value', value, unpack(more))
  if type(reply) ~= 'table' then
    return true
  end
  if not (is_retry and string.find(reply.err, 'equal or smaller', 1, true)) then
    error(reply.err, 0)
  end
  return #call('XRANGE', messages, id, id) == 1
end

-- Removes what earlier attempts have added within this batch's range, except the offsets in `kept`.
local function remove_leftovers(messages, received, expiries, kept)
  for _, entry in ipairs(call('XRANGE', messages, from, ends .. '-0')) do
    if not kept[string.sub(entry[1], 1, -3)] then
      call('ZREM', expiries, entry[1])
      call('XDEL', messages, entry[1])
    end
  end
  for _, offset in ipairs(call('ZRANGEBYSCORE', received, from, '(' .. ends)) do
    if not kept[offset] then
      call('ZREM', received, offset)
    end
  end
end

local dropped = 0
local has_overflows = call('EXISTS', overflowing) == 1
local to_settle, drops = {}, {}

local function note(queue, reason, count)
  if count > 0 and reason then
    table.insert(drops, {queue.id, reason, count})
    dropped = dropped + (reason == 'queue_limit' and count or 0)
  end
end

local function load_overflow(queue)
  local fields = has_overflows and call('HMGET', queue.overflow_key,
    'first', 'last', 'total', 'unsettled', 'shared_from', 'owed_from', 'spared_below')
  if fields and fields[1] then
    queue.overflow = {
      first = tonumber(fields[1]), last = tonumber(fields[2]), total = tonumber(fields[3]),
      unsettled = tonumber(fields[4]), shared_from = tonumber(fields[5]), owed_from = tonumber(fields[6]),
      spared_below = tonumber(fields[7]),
    }
  end
end

-- 1 if a forwarder may be able to settle it, 2 if it owes messages, and otherwise 0.
local function score_of(overflow)
  if overflow.owed_from then
    return overflow.unsettled == 0 and 1 or 2
  end
  return (overflow.unsettled > 0 or overflow.shared_from or overflow.spared_below) and 1 or 0
end

local function store_overflow(queue)
  local overflow = queue.overflow
  if not overflow then
    call('DEL', queue.overflow_key)
    call('ZREM', overflowing, queue.id)
    return
  end
  call('ZADD', overflowing, score_of(overflow), queue.id)
  call('HSET', queue.overflow_key, 'first', overflow.first, 'last', overflow.last, 'total', overflow.total,
    'unsettled', overflow.unsettled, 'shared_from', overflow.shared_from or '',
    'owed_from', overflow.owed_from or '', 'spared_below', overflow.spared_below or '')
end

-- Takes the acknowledgement of an offset that was neither a message nor a PUBREC marker.
local function finish_trimmed(queue, offset)
  local overflow = queue.overflow
  if overflow and overflow.first <= tonumber(offset) and tonumber(offset) <= overflow.last then
    queue.finished = queue.finished + 1
    queue.later = queue.later + (tonumber(offset) > queue.dropped.last and 1 or 0)
  end
end

-- Owed messages that it settles are lost for `owed_reason`, or not counted if that is false.
local function settle(queue, owed_reason)
  local overflow = queue.overflow
  local function has(mark) return mark.last >= overflow.first and mark.total <= overflow.total end
  local function is_current(mark) return mark.last == overflow.last and mark.total == overflow.total end
  local finished = math.max(queue.finished - queue.released, 0)
  local unsettled = math.max(overflow.unsettled - finished, 0)
  overflow.unsettled = unsettled
  if has(queue.dropped) then
    local after_mark = overflow.total - queue.dropped.total - math.min(queue.later, finished)
    overflow.unsettled = math.min(unsettled, math.max(after_mark, 0))
    overflow.spared_below = nil
  end
  note(queue, not overflow.owed_from and 'queue_limit' or owed_reason, unsettled - overflow.unsettled)
  if is_current(queue.dropped) then
    overflow.shared_from = nil
  end
  if is_current(queue.loaded) then
    queue.overflow = nil
  elseif has(queue.loaded) then
    overflow.first = math.min(queue.loaded.last + 1, overflow.last)
    overflow.owed_from = overflow.owed_from and math.max(overflow.owed_from, overflow.first)
  end
  store_overflow(queue)
end

local function offset_of(entry)
  return tonumber(string.sub(entry[1], 1, -3)) -- an id ends in "-1"
end

-- Returns the entries that have to be deleted, which are those from `spared_below` on.
local function add_to_overflow(queue, entries, spared_below)
  local overflow, moved = queue.overflow or {first = math.huge, last = 0, total = 0, unsettled = 0}, {}
  for _, entry in ipairs(entries) do
    local offset, headers = offset_of(entry), entry[2][4]
    overflow.first, overflow.last = math.min(overflow.first, offset), math.max(overflow.last, offset)
    overflow.owed_from = is_cache and math.min(overflow.owed_from or offset, offset) or nil
    if queue.shared_marker ~= '-' and string.find(headers, queue.shared_marker, 1, true) then
      overflow.shared_from = math.min(overflow.shared_from or offset, offset)
    end
    if offset < spared_below then
      overflow.spared_below = offset + 1
    else
      table.insert(moved, entry[1])
    end
  end
  overflow.total, overflow.unsettled = overflow.total + #moved, overflow.unsettled + #moved
  queue.overflow = overflow
  store_overflow(queue)
  return moved
end

-- Moves consecutive entries of a stream to the overflow, except those before `spared_below`.
local function trim_entries(queue, messages, expiries, entries, spared_below)
  local moved = #entries > 0 and add_to_overflow(queue, entries, spared_below) or {}
  if #moved == 0 then
    return
  end
  if call('EXISTS', expiries) == 1 then
    for _, id in ipairs(moved) do
      call('ZREM', expiries, id)
    end
  end
  if call('XRANGE', messages, '-', '+', 'COUNT', 1)[1][1] == moved[1] then
    call('XTRIM', messages, 'MINID', string.sub(moved[#moved], 1, -2) .. '2')
    return
  end
  for _, id in ipairs(moved) do
    call('XDEL', messages, id)
  end
end

-- Shortens a cache by the oldest messages that the log still has.
local function trim_cache(queue, messages, expiries)
  local excess = call('XLEN', messages) - limit
  if excess > 0 then
    trim_entries(queue, messages, expiries, call('XRANGE', messages, log_start, '+', 'COUNT', excess), 0)
  end
end

-- Enforces the user's limit. The work is proportional to the excess.
local function trim(queue, messages, expiries)
  local excess, expired = call('XLEN', messages) - limit, 0
  while excess > 0 do
    local first = call('ZRANGEBYSCORE', expiries, '-inf', soon, 'WITHSCORES', 'LIMIT', 0, excess)
    if #first == 0 then
      break
    end
    for index = 1, #first, 2 do
      local id, has_expired = first[index], tonumber(first[index + 1]) <= tonumber(now)
      local entries = has_expired and {} or call('XRANGE', messages, id, id)
      if #entries > 0 then
        add_to_overflow(queue, entries, 0)
      end
      local deleted = call('XDEL', messages, id) -- 0 if release.lua has cleared it
      excess, expired = excess - deleted, expired + (has_expired and deleted or 0)
    end
    call('ZREMRANGEBYRANK', expiries, 0, #first / 2 - 1)
  end
  note(queue, 'message_expiry', expired)
  if excess > 0 then
    trim_entries(queue, messages, expiries, call('XRANGE', messages, '-', '+', 'COUNT', excess), tonumber(log_start))
  end
end

-- The session's owner has acknowledged the shared messages that have returned to their groups.
local function clear_overflow(queue, is_counted)
  queue.dropped, queue.loaded = queue.overflow, queue.overflow
  settle(queue, is_counted and 'session_ended')
  queue.dropped, queue.finished = {last = -1}, 0 -- nothing is left to settle
end

local function take_mark()
  local last = tonumber(take())
  return {last = last, total = tonumber(take())}
end

for key = first_client, #KEYS, 4 do
  local messages, received, expiries = KEYS[key], KEYS[key + 1], KEYS[key + 2]
  local queue = {overflow_key = KEYS[key + 3], finished = 0, later = 0}
  queue.id, queue.shared_marker = take(), take()
  queue.dropped, queue.loaded, queue.released = take_mark(), take_mark(), tonumber(take())
  local trim_below, counts_cleared, cleared, kept = take(), take() == '1', take(), {}
  load_overflow(queue)
  local expires = call('EXISTS', expiries) == 1
  for _ = 1, tonumber(take()) do
    local offset = take()
    -- An acknowledged offset is a message, a PUBREC marker or trimmed. Only a failed attempt leaves the first two.
    local was_stored = call('XDEL', messages, offset .. '-1') == 1
    if (not was_stored or is_retry) and call('ZREM', received, offset) == 0 and not was_stored then
      finish_trimmed(queue, offset)
    end
    if expires then
      call('ZREM', expiries, offset .. '-1')
    end
  end
  if cleared ~= '-' then
    local deleted = call('XTRIM', messages, 'MINID', cleared)
    note(queue, counts_cleared and 'session_ended', deleted)
    call('ZREMRANGEBYSCORE', received, '-inf', '(' .. cleared)
    call('DEL', expiries) -- every message before the position is older than the event
    expires = false
    if queue.overflow and queue.overflow.first < tonumber(cleared) then -- or a failed attempt has begun it
      clear_overflow(queue, counts_cleared)
    end
  end
  for _ = 1, tonumber(take()) do
    local offset = take()
    kept[offset] = true
    local is_new = call('ZADD', received, offset, offset) == 1 -- first, so that the exchange is never missing
    if call('XDEL', messages, offset .. '-1') == 0 and is_new then
      finish_trimmed(queue, offset)
    end
    if expires then
      call('ZREM', expiries, offset .. '-1')
    end
  end
  local added = tonumber(take())
  for _ = 1, added do
    local offset, expires_at, headers, value, bodies = take(), take(), take(), take(), take()
    for digest in string.gmatch(bodies, ',(%x+)') do
      call('ZADD', holders[digest], 0, offset .. ':' .. queue.id)
    end
    kept[offset] = true
    if add(messages, offset .. '-1', headers, value, bodies) and expires_at ~= '-' then
      call('ZADD', expiries, expires_at, offset .. '-1')
    end
  end
  if is_retry then
    remove_leftovers(messages, received, expiries, kept)
  end
  if trim_below ~= '0' then
    trim_entries(queue, messages, expiries, call('XRANGE', messages, '-', trim_below .. '-0'), 0)
  end
  if added > 0 and is_cache then
    trim_cache(queue, messages, expiries)
  elseif added > 0 then
    trim(queue, messages, expiries)
  elseif call('XLEN', messages) == 0 then
    call('DEL', messages, expiries) -- an emptied stream stays a key, and there may be a million clients
  end
  if queue.overflow and (queue.finished > 0 or queue.dropped.last >= 0) then
    table.insert(to_settle, queue)
  end
end
for _, queue in ipairs(to_settle) do
  local overflow = queue.overflow
  settle(queue, overflow.first < (overflow.owed_from or 0) and 'ttl')
end
if dropped > 0 then
  call('HINCRBY', position, 'dropped', dropped)
end

call('HSET', position, 'repeats', repeats, 'repeats_at', begins)
if take() == '1' then
  call('DEL', seen)
end
for line = at + 1, #ARGV, 2 do
  call('HSET', seen, ARGV[line], ARGV[line + 1])
end
local remaining = unfinished_end == ends and '' or clients
call('HSET', position, 'next', ends, 'marks', marks, 'duplicates', duplicates, 'repeats', '',
  'unfinished_clients', remaining)
return {'written', commands, drops}
