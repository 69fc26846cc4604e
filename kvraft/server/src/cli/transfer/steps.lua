-- Runs steps that build collections under the temporary name KEYS[1].
-- ARGV: whether that key must exist, whether to replace keys, then each step as a count and its words.
-- Returns 1 or 0 for each step, whether it took effect, and then whether the temporary key exists.
-- Its errors have the code IMPORT, because the steps before them have taken effect.
-- KEYS[2], if given, keeps the outcome of the latest batch, whose number is then the last argument.
-- Some servers demand that a script declares all its keys. For them, KEYS[2] repeats KEYS[1], which
-- means no receipt, and the final names follow.
local receipt = KEYS[2] ~= KEYS[1] and KEYS[2]
local count = receipt and #ARGV - 1 or #ARGV
local function run_steps()
  local draft, results, at = KEYS[1], {}, 3
  if redis.call('EXISTS', draft) ~= tonumber(ARGV[1]) then
    error({err = 'the temporary key has expired or was deleted'})
  end
  while at <= count do
    local last, name, result = at + ARGV[at], ARGV[at + 1], 1
    if name == 'finish' then
      local key, millis = ARGV[at + 2], ARGV[at + 3]
      if millis == '' then
        redis.call('PERSIST', draft)
      else
        redis.call('PEXPIRE', draft, millis)
      end
      if redis.call(ARGV[2] == '1' and 'RENAME' or 'RENAMENX', draft, key) == 0 then
        redis.call('DEL', draft)
        result = 0
      end
    else
      local reply = redis.call(unpack(ARGV, at + 1, last))
      if name == 'XCLAIM' then result = #reply end
    end
    results[#results + 1], at = result, last + 1
  end
  -- A program that is killed leaves nothing behind for long.
  results[#results + 1] = redis.call('EXPIRE', draft, 3600)
  return results
end
local function run_once()
  if not receipt then return pcall(run_steps) end
  local latest = cjson.decode(redis.call('GET', receipt) or '[]')
  if latest[1] ~= ARGV[#ARGV] then
    local is_done, result = pcall(run_steps)
    latest = {ARGV[#ARGV], is_done, is_done and result or tostring(result)}
    redis.call('SET', receipt, cjson.encode(latest), 'EX', 3600)
  end
  return latest[2], latest[3]
end
local is_done, result = run_once()
if is_done then return result end
return redis.error_reply('IMPORT ' .. tostring(result))
