-- The parts of the sandbox that are written in Lua. The hook can interrupt their loops.

local rust = ...
local caught, next_match = rust.caught, rust.next_match
local getmetatable, pcall, rawget, rawset, type = getmetatable, pcall, rawget, rawset, type
local helpers = { pcall = pcall }

-- `caught` raises an error itself if the script must end.
local function finish(handler, ok, ...)
  if ok then return true, ... end
  return false, handler(caught((...)))
end

local function message(problem)
  local text = type(problem) == 'table' and problem.err
  return (type(text) == 'string' or type(text) == 'number') and text or problem
end

function _G.pcall(...)
  return finish(message, pcall(...))
end

-- Lua's own xpcall runs the handler where the error arises. Inside the hook, nothing could end it.
function _G.xpcall(body, handler)
  return finish(function(problem)
    local ok, result = pcall(handler, problem)
    if ok then return result end
    caught(result)
    return 'error in error handling'
  end, pcall(body))
end

function helpers.index(table, key)
  return table[key]
end

local function less(a, b)
  return a < b
end

-- Without this, a C function that calls another in a loop would never reach the hook.
function helpers.interruptible(callback)
  return callback and function(a, b) return (callback(a, b)) end or less
end

function helpers.shift(list, first, last, step)
  if getmetatable(list) == nil then
    for at = first, last, step do list[at] = list[at + step] end
  else
    for at = first, last, step do rawset(list, at, rawget(list, at + step)) end
  end
end

function helpers.matches(text, pattern)
  local from = 0
  local function advance(to, ...)
    from = to or from
    return ...
  end
  return function() return advance(next_match(text, pattern, from)) end
end

return helpers
