-- host.lua: runs scripts as a server would, and leaves their commands to the parent process. Both sides write RESP.
--
--   in   {source, keys, args}
--   out  {'call', command}, for each command; its reply comes in
--   out  {'return', reply}, or {'fail', message} after an error in the script itself
--
-- It is stricter than any one server. It rejects whatever the servers would convert in different ways.

-- luacheck: std max

local function read()
  local header = io.read('*l') or os.exit()
  local kind, text = header:sub(1, 1), header:sub(2, -2)
  if kind == '-' then return {err = text} end

  local n = tonumber(text)
  if kind == ':' then return n end
  if n < 0 then return false end
  if kind == '$' then return io.read(n + #'\r\n'):sub(1, n) end

  local array = {}
  for i = 1, n do array[i] = read() end
  return array
end

local function encode(value)
  if not value then return '$-1\r\n' end
  if type(value) == 'string' then return '$' .. #value .. '\r\n' .. value .. '\r\n' end
  if type(value) == 'number' then
    -- Redis would truncate a float, but Dragonfly sends it as it is, even if it is whole.
    local isInteger = value % 1 == 0 and (not math.type or math.type(value) == 'integer')
    assert(isInteger, 'the reply contains the float ' .. value)
    return string.format(':%d\r\n', value)
  end
  if value.err then return '-' .. value.err:gsub('[\r\n]', ' ') .. '\r\n' end

  local elements = {}
  for i, element in ipairs(value) do elements[i] = encode(element) end
  return '*' .. #elements .. '\r\n' .. table.concat(elements)
end

local function write(message)
  io.write(encode(message))
  io.flush()
end

local redis = {}

function redis.error_reply(text)
  return {err = text}
end

function redis.pcall(...)
  local command = {...}
  for i = 1, select('#', ...) do
    assert(type(command[i]) == 'string', 'an argument of ' .. command[1] .. ' is not a string')
  end
  write({'call', command})
  return read()
end

function redis.call(...)
  local reply = redis.pcall(...)
  if type(reply) == 'table' and reply.err then error(reply) end
  return reply
end

-- These are all the globals that a script can use.
local globals = {
  redis = redis, math = math, string = string, table = table, unpack = unpack or table.unpack,
  assert = assert, error = error, ipairs = ipairs, next = next, pairs = pairs, pcall = pcall, select = select,
  tonumber = tonumber, tostring = tostring, type = type,
}
local sandbox = setmetatable({}, {
  __index = function(_, name) return globals[name] or error('the global ' .. name .. ' is not defined', 2) end,
  __newindex = function(_, name) error('the global ' .. name .. ' must not be set', 2) end,
})

local compiled = {} -- by source

local function run(source, keys, args)
  compiled[source] = compiled[source] or assert(load(source, '@script', 't', sandbox))
  globals.KEYS, globals.ARGV = keys, args
  write({'return', compiled[source]() or false})
end

while true do
  local request = read()
  local succeeded, failure = pcall(run, request[1], request[2], request[3])
  if not succeeded then
    local isErrorReply = type(failure) == 'table' -- raised by redis.call
    write(isErrorReply and {'return', failure} or {'fail', failure})
  end
end
