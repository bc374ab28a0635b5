-- Reads the queues of some clients from one snapshot: the first messages whole, and of the others only the offsets.
-- A stream does not tell the size of an entry without returning it, so only a script can bound the reply.
--
-- KEYS: position, seen, then for each client its messages, received marks and overflow. All share one hash tag.
-- ARGV: the bytes of whole messages, the bytes after which to stop, what a message counts besides its content,
--       the first offset, the time before which a message is past its TTL (ms);
--       then for each client: its id, and what marks a shared message's headers ('-' for nothing).
-- Returns: the position's fields, commands issued, and for each client: its line of seen, its received marks, its
--          overflow's fields, its whole messages (offset, headers, value, bodies, offset, ...), the offsets of the
--          others, those of them that are shared, and whether that was all (1 or 0).

local room, work, overhead = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
local start, since = ARGV[4], tonumber(ARGV[5])
local commands = 0
local MOST = 16 -- entries in one command; each can have 16 MiB

local function call(...)
  commands = commands + 1
  return redis.call(...)
end

local function read(messages, shared_marker)
  local whole, unread, shared, from, count = {}, {}, {}, start, 2
  while work > 0 do
    local entries, size = call('XRANGE', messages, from, '+', 'COUNT', count), 0
    for _, entry in ipairs(entries) do
      if work <= 0 then
        return whole, unread, shared, 0
      end
      local offset, fields = string.sub(entry[1], 1, -3), entry[2] -- an id ends in "-1"
      local at, headers, value, bodies = tonumber(fields[2]), fields[4], fields[6], fields[8] or ''
      size, from = overhead + #headers + #value, offset .. '-2'
      if at >= since then
        local whole_size = size + (tonumber(string.match(bodies, '^%d+')) or 0)
        if #unread == 0 and whole_size <= room then
          room, work = room - whole_size, work - whole_size
          table.insert(whole, offset)
          table.insert(whole, headers)
          table.insert(whole, value)
          table.insert(whole, bodies)
        else
          work = work - size
          table.insert(unread, offset)
          if shared_marker ~= '-' and string.find(headers, shared_marker, 1, true) then
            table.insert(shared, offset)
          end
        end
      end
    end
    if #entries < count then
      return whole, unread, shared, 1
    end
    count = math.min(math.ceil(work / size), MOST)
  end
  return whole, unread, shared, 0
end

local queues = {}
for index = 1, (#KEYS - 2) / 3 do
  local messages, received, overflow = KEYS[3 * index], KEYS[3 * index + 1], KEYS[3 * index + 2]
  queues[index] = {
    call('HGET', KEYS[2], ARGV[2 * index + 4]),
    call('ZRANGE', received, 0, -1),
    call('HMGET', overflow, 'first', 'last', 'total', 'unsettled', 'shared_from', 'owed_from', 'spared_below'),
    read(messages, ARGV[2 * index + 5]),
  }
end
local position = call('HMGET', KEYS[1],
  'version', 'next', 'marks', 'duplicates', 'repeats', 'repeats_at', 'unfinished_end')
return {position, commands, queues}
