-- No longer owes one client's trimmed messages below an offset. It works on a full server.
--
-- KEYS: the set of overflowing clients, and the client's overflow. ARGV: its id, and the offset.
-- Returns: the count of its messages if all are that old, and otherwise 0.

local overflowing, overflow, client_id, below = KEYS[1], KEYS[2], ARGV[1], tonumber(ARGV[2])
local fields = redis.call('HMGET', overflow, 'owed_from', 'last', 'unsettled')
if not tonumber(fields[1]) or tonumber(fields[1]) >= below then
  return 0
end
redis.call('ZREM', overflowing, '') -- a full server allows a script that begins with a deletion
if tonumber(fields[2]) >= below then
  redis.call('HSET', overflow, 'owed_from', ARGV[2])
  return 0
end
redis.call('HSET', overflow, 'unsettled', 0, 'shared_from', '', 'owed_from', '')
redis.call('ZADD', overflowing, 0, client_id)
return tonumber(fields[3])
