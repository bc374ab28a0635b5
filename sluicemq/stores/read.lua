-- Runs read commands on one snapshot, like MULTI, which a full Redis 7 refuses even for reads.
--
-- KEYS: the key of each command. ARGV: for each command, its name and its other arguments as a JSON array of strings.
-- Returns: their replies.

local replies = {}
for index, key in ipairs(KEYS) do
  local command = cjson.decode(ARGV[index])
  replies[index] = redis.call(command[1], key, unpack(command, 2))
end
return replies
