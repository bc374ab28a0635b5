-- Deletes acknowledged and cleared messages without moving the position. A full server allows all of these commands.
--
-- KEYS: the messages and the expiries of each client. All share one hash tag.
-- ARGV: for each client: cleared ('-' for none), the number of acknowledged offsets, then these.
-- Returns: commands issued.

local commands, at = 0, 1

local function call(...)
  commands = commands + 1
  return redis.call(...)
end

for key = 1, #KEYS, 2 do
  local messages, expiries = KEYS[key], KEYS[key + 1]
  local cleared, acknowledged = ARGV[at], tonumber(ARGV[at + 1])
  if cleared ~= '-' then
    call('XTRIM', messages, 'MINID', cleared)
  end
  for index = at + 2, at + 1 + acknowledged do
    call('XDEL', messages, ARGV[index] .. '-1')
    call('ZREM', expiries, ARGV[index] .. '-1')
  end
  if call('XLEN', messages) == 0 then
    call('DEL', messages, expiries)
  end
  at = at + 2 + acknowledged
end
return commands
