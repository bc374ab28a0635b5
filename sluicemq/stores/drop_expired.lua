-- Deletes a client's messages that are past their TTL, stopping at the first that is not.
--
-- KEYS: messages, expiries. ARGV: the TTL's cutoff (epoch ms). Returns: messages deleted, and commands issued.

local commands, gone = 0, 0
while true do
  local oldest = redis.call('XRANGE', KEYS[1], '-', '+', 'COUNT', 100)
  commands = commands + 1
  for _, entry in ipairs(oldest) do
    if tonumber(entry[2][2]) >= tonumber(ARGV[1]) then
      return {gone, commands}
    end
    redis.call('ZREM', KEYS[2], entry[1]) -- first: after a failure, only the stream leads here again
    redis.call('XDEL', KEYS[1], entry[1])
    commands = commands + 2
    gone = gone + 1
  end
  if #oldest < 100 then
    break
  end
end
redis.call('DEL', KEYS[1], KEYS[2])
return {gone, commands + 1}
