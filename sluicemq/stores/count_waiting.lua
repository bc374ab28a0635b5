-- Counts one client's queued messages. Reads only those past their TTL, at the start of the stream.
--
-- KEYS: position, messages, received, expiries, overflow. All share one hash tag. ARGV: the TTL's cutoff and now (epoch ms).
-- Returns: messages, received marks, the position's version and next offset, and commands issued.

local commands, past, from = 5, 0, '-'
local position = redis.call('HMGET', KEYS[1], 'version', 'next')
local messages, received = redis.call('XLEN', KEYS[2]), redis.call('ZCARD', KEYS[3])
local expired = redis.call('ZCOUNT', KEYS[4], '-inf', ARGV[2])
local overflow = redis.call('HMGET', KEYS[5], 'owed_from', 'unsettled')
local owed = tonumber(overflow[1]) and tonumber(overflow[2]) or 0
while past < messages do
  local oldest = redis.call('XRANGE', KEYS[2], from, '+', 'COUNT', 10)
  commands = commands + 1
  for _, entry in ipairs(oldest) do
    if tonumber(entry[2][2]) >= tonumber(ARGV[1]) then
      return {owed + math.max(messages - past - expired, 0), received, position, commands}
    end
    past = past + 1
    if expired > 0 then
      local expires = redis.call('ZSCORE', KEYS[4], entry[1])
      commands = commands + 1
      if expires and tonumber(expires) <= tonumber(ARGV[2]) then
        expired = expired - 1
      end
    end
    from = string.gsub(entry[1], '-1$', '-2') -- an id ends in "-1", so this is the next possible id
  end
end
return {owed, received, position, commands}
