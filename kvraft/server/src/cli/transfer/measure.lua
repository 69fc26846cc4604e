-- Runs at the source, and tells how much of a key fits into one reply, without sending any of it.
-- ARGV: the most bytes, the most elements, the elements for each step, and then a read command.
-- Returns the number of elements and the size of their reply. The first step counts even if it is
-- too large.
local function size(reply)
  if type(reply) == 'string' then return #reply + 16 end
  if type(reply) ~= 'table' then return 24 end
  local bytes = 16
  for i = 1, #reply do bytes = bytes + size(reply[i]) end
  return bytes
end

-- Returns a reply, the number of its elements, and where the next step begins, if there is one.
local function step(name, key, at, stride)
  if name == 'LRANGE' or name == 'ZRANGE' then
    local reply = redis.call(name, key, at, at + stride - 1, unpack(ARGV, 8))
    return reply, name == 'ZRANGE' and #reply / 2 or #reply, #reply > 0 and at + stride
  elseif name == 'XRANGE' then
    -- This fails after the highest possible id.
    local reply = redis.pcall(name, key, at, '+', 'COUNT', 1)
    return reply, #reply, reply[1] and '(' .. reply[1][1]
  elseif name == 'XINFO' then
    return redis.call(unpack(ARGV, 4)), 1
  end
  local reply = key and redis.call(name, key, at, 'COUNT', 1) or redis.call(name, at, 'COUNT', 1)
  return reply, name == 'HSCAN' and #reply[2] / 2 or #reply[2], reply[1] ~= '0' and reply[1]
end

local function measure(max_bytes, max_count, stride)
  local at, count, bytes = ARGV[KEYS[1] and 6 or 5], 0, 0
  while at and count < max_count do
    local reply, added, following = step(ARGV[4], KEYS[1], at, stride)
    local more = size(reply)
    if count > 0 and bytes + more > max_bytes then break end
    at, count, bytes = following, count + added, bytes + more
  end
  return {count, bytes}
end

local is_done, result = pcall(measure, tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3]))
-- Since Redis 7.4, Lua's garbage counts towards maxmemory.
collectgarbage()
if is_done then return result end
return redis.error_reply(type(result) == 'table' and result.err or tostring(result))
