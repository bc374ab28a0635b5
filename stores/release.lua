-- Deletes acknowledged and cleared messages without moving the position. A full server allows all of these commands.
--
-- KEYS: the messages of each client. All share one hash tag.
-- ARGV: for each client: cleared ('-' for none), the number of acknowledged offsets, then these.
-- Returns: commands issued.

local commands, at = 0, 1

local function call(...)
  commands = commands + 1
  return redis.call(...)
end

for _, messages in ipairs(KEYS) do
  local cleared, acknowledged = ARGV[at], tonumber(ARGV[at + 1])
  if cleared ~= '-' then
    call('XTRIM', messages, 'MINID', cleared)
  end
  for index = at + 2, at + 1 + acknowledged do
    call('XDEL', messages, ARGV[index] .. '-1')
  end
  if call('XLEN', messages) == 0 then
    call('DEL', messages)
  end
  at = at + 2 + acknowledged
end
return commands
