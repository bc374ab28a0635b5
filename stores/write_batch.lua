-- Writes one batch of one partition.
--
-- Redis runs a script in isolation, but does not roll it back when a command fails. So the last command moves the
-- position, and whatever precedes it is safe to leave behind:
-- * Deletions only anticipate the log, which readers apply anyway.
-- * Additions lie between the position and `unfinished_end`, where readers ignore them. A retry can have other bounds,
--   so each batch in that range visits all `unfinished_clients`, and removes what it would not have added itself.
-- * While `seen` is rewritten, readers use its copy in `repeats`.
--
-- KEYS: position, seen, a key that does not exist, then for each client its messages, received marks and expiries.
--       All share one hash tag.
-- ARGV: where the batch begins and ends (next offsets, '-' for none), the deduplication state at its beginning, marks,
--       the `unfinished_clients` that KEYS include ('' for none), all clients in KEYS (JSON),
--       now (ms), TTL of keys (ms), limit of messages, the time before which an expiry is soon (ms),
--       whether any message is added (1 or 0);
--       then for each client: cleared ('-' for none), and three counted lists: deleted, received, added, where
--       an added message takes four values: offset, expiry (ms, '-' for none), headers, value;
--       then (client id, line) for each line of seen.
-- Returns: 'written', unexpired and expired messages dropped, commands issued; or 'stale' and the stored position;
--          or 'unfinished' and the clients to include;
--          or 'unindexed' if an earlier release has stored messages without their expiries.

local commands, at = 0, 0

local function call(...)
  commands = commands + 1
  return redis.call(...)
end

local function take()
  at = at + 1
  return ARGV[at]
end

local begins, ends, repeats, marks, included, clients = take(), take(), take(), take(), take(), take()
local now, ttl, limit, soon, adds = take(), take(), tonumber(take()), take(), take() == '1'
local position, seen, nothing = KEYS[1], KEYS[2], KEYS[3]
local stored = call('HMGET', position, 'next', 'indexed', 'unfinished_end', 'unfinished_clients')
local stands = stored[1] or '-'
if stands ~= begins then
  return {'stale', stands}
end
if adds and stored[1] and not stored[2] then
  return {'unindexed'}
end
local from, unfinished_end = stored[1] or '0', stored[3] or '0'
local is_retry = tonumber(unfinished_end) > tonumber(from)
if is_retry and stored[4] ~= included then
  return {'unfinished', stored[4]}
end
if tonumber(unfinished_end) < tonumber(ends) then
  unfinished_end = ends
end
-- A full server refuses a script only at its first write, and only if that command can allocate. So a batch that adds
-- no message begins with a deletion and always passes; any other is refused before it has changed anything.
if adds then
  call('HSET', position, 'indexed', 1)
else
  call('DEL', nothing)
end
call('HSET', position, 'unfinished_end', unfinished_end, 'unfinished_clients', clients)

-- Returns whether the stream has the message. It takes no id below its highest, so a retry cannot add what an earlier
-- attempt has left out or deleted. Such a message is finished further on in the log, or was above the limit.
local function add(messages, id, headers, value)
  commands = commands + 1
  local reply = redis.pcall('XADD', messages, id, 'at', now, 'headers', headers, 'value', value)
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

local dropped, expired = 0, 0

-- Enforces the limit. The work is proportional to the excess.
local function trim(messages, expiries)
  local excess = call('XLEN', messages) - limit
  while excess > 0 do
    local first = call('ZRANGEBYSCORE', expiries, '-inf', soon, 'WITHSCORES', 'LIMIT', 0, excess)
    if #first == 0 then
      break
    end
    for index = 1, #first, 2 do
      local deleted = call('XDEL', messages, first[index]) -- 0 if an earlier release has deleted it
      excess = excess - deleted
      if tonumber(first[index + 1]) > tonumber(now) then
        dropped = dropped + deleted
      else
        expired = expired + deleted
      end
    end
    call('ZREMRANGEBYRANK', expiries, 0, #first / 2 - 1)
  end
  if excess <= 0 then
    return
  end
  if call('EXISTS', expiries) == 1 then
    for _, entry in ipairs(call('XRANGE', messages, '-', '+', 'COUNT', excess)) do
      call('ZREM', expiries, entry[1])
    end
  end
  dropped = dropped + call('XTRIM', messages, 'MAXLEN', limit)
end

for key = 4, #KEYS, 3 do
  local messages, received, expiries = KEYS[key], KEYS[key + 1], KEYS[key + 2]
  local cleared, kept = take(), {}
  if cleared ~= '-' then
    call('XTRIM', messages, 'MINID', cleared)
    call('ZREMRANGEBYSCORE', received, '-inf', '(' .. cleared)
    call('DEL', expiries) -- every message before the position is older than the event
  end
  local expires = call('EXISTS', expiries) == 1
  for _ = 1, tonumber(take()) do
    local offset = take()
    -- An acknowledged offset is a message or a PUBREC marker. Only a failed attempt leaves both.
    if call('XDEL', messages, offset .. '-1') == 0 or is_retry then
      call('ZREM', received, offset)
    end
    if expires then
      call('ZREM', expiries, offset .. '-1')
    end
  end
  for _ = 1, tonumber(take()) do
    local offset = take()
    kept[offset] = true
    call('ZADD', received, offset, offset) -- first, so that the exchange is never missing
    call('XDEL', messages, offset .. '-1')
    if expires then
      call('ZREM', expiries, offset .. '-1')
    end
  end
  local added = tonumber(take())
  for _ = 1, added do
    local offset, expires_at, headers, value = take(), take(), take(), take()
    kept[offset] = true
    if add(messages, offset .. '-1', headers, value) and expires_at ~= '-' then
      call('ZADD', expiries, expires_at, offset .. '-1')
      expires = true
    end
  end
  if is_retry then
    remove_leftovers(messages, received, expiries, kept)
  end
  if added > 0 then
    trim(messages, expiries)
    call('PEXPIRE', messages, ttl)
    if expires then
      call('PEXPIRE', expiries, ttl)
    end
  elseif call('XLEN', messages) == 0 then
    call('DEL', messages, expiries) -- an emptied stream stays a key, and there may be a million clients
  end
end
if dropped > 0 then
  call('HINCRBY', position, 'dropped', dropped)
end

call('HSET', position, 'repeats', repeats, 'repeats_at', begins)
call('DEL', seen)
for line = at + 1, #ARGV, 2 do
  call('HSET', seen, ARGV[line], ARGV[line + 1])
end
local remaining = unfinished_end == ends and '' or clients
call('HSET', position, 'next', ends, 'marks', marks, 'repeats', '', 'unfinished_clients', remaining)
return {'written', dropped, expired, commands}
