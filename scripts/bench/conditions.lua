-- Repeats one condition of conditions.txt. scripts/bench/conditions passes its statements in a file.
sysbench.cmdline.options = { file = { "the statements, one on each line", "" }, rows = { "the size of the tables", 20000 } }

local random, statements, counter = sysbench.rand.uniform, {}, 0
local values = {
   id = function() return random(1, sysbench.opt.rows) end,
   owner = function() return random(1, sysbench.opt.rows / 4) end,
   page = function() return random(0, 9) * 10 end,
   day = function() return string.format("2024-%02d-%02d", random(1, 12), random(1, 28)) end,
   hex = function() return string.format("%032x", random(1, sysbench.opt.rows)) end,
   next = function() counter = counter + 1; return counter * 64 + sysbench.tid end,
   large = function() return string.rep(string.char(random(97, 122)), 8192) end,
}
function values.ids()
   local ids = {}
   for i = 1, random(1, 30) do ids[i] = values.id() end
   return table.concat(ids, ", ")
end

function thread_init()
   driver = sysbench.sql.driver()
   connection = driver:connect()
   for line in io.lines(sysbench.opt.file) do
      local once = line:match("^ONCE (.*)")
      if once then connection:query(once) else table.insert(statements, line) end
   end
end

-- Prepares a statement for one execution, as PDO and Go's driver do. Its parameters are an id, a DOUBLE and NULL.
local function run_prepared(sql)
   local statement = connection:prepare(sql)
   local types = sysbench.sql.type
   local id, price, nothing =
      statement:bind_create(types.BIGINT), statement:bind_create(types.DOUBLE), statement:bind_create(types.INT)
   id:set(values.id())
   price.buffer[0] = -values.id() / 8 -- the set() of sysbench 1.0 writes a DOUBLE beyond its buffer
   nothing:set(nil)
   statement:bind_param(id, price, nothing)
   statement:execute()
   statement:close()
end

function event()
   local chosen = {}
   local function choose(name)
      chosen[name] = chosen[name] or values[name]()
      return chosen[name]
   end
   for _, line in ipairs(statements) do
      if line == "RECONNECT" then
         connection:disconnect()
         connection = driver:connect()
      elseif line:match("^PREPARED ") then
         run_prepared(line:sub(10))
      else
         connection:query((line:gsub("{(%a+)}", choose)))
      end
   end
end
