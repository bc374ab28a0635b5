-- Removes the holders whose messages are gone, and the bodies that then have none. A full server allows all of it.
--
-- KEYS: the set of bodies, then for each body: itself, its holders, and the messages of each holder to check.
--       All share one hash tag.
-- ARGV: for each body: its digest, the number of holders to check, then these.
-- Returns: for each body, how many of those holders remain.

local remaining, at = {}, 1
while at <= #ARGV do
  local digest, count, body, holders, live = ARGV[at], tonumber(ARGV[at + 1]), KEYS[at + 1], KEYS[at + 2], 0
  for index = at + 2, at + 1 + count do
    local id = string.match(ARGV[index], '^%d+') .. '-1'
    if #redis.call('XRANGE', KEYS[index + 1], id, id) == 0 then
      redis.call('ZREM', holders, ARGV[index])
    else
      live = live + 1
    end
  end
  if redis.call('EXISTS', holders) == 0 then
    redis.call('DEL', body)
    redis.call('ZREM', KEYS[1], digest) -- last: after a failure, only this leads here again
  end
  table.insert(remaining, live)
  at = at + 2 + count
end
return remaining
