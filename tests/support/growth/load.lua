-- The clients of the table in table.py.
sysbench.cmdline.options = {
   kind = {"lookup, skewed, insert, update or mixed", "lookup"},
   rows = {"the number of loaded rows", 0},
   client_range = {"the length of each client's range of new row numbers", 0},
   first_range = {"the range of the first client", 0},
   counts = {"the directory in which each client of the mixed load counts its acknowledged commits", ""},
}

local PRIME = 4294967291ULL
local kinds, done = {}, 0
local session, first, count_file

-- Without the integer quotient, keys would repeat from the 256th client's range on. It is 0 for all loaded rows.
local function make_key(number)
   local word, hex = number % PRIME * 2654435761ULL % PRIME, {}
   for i = 1, 4 do
      word = (word * word + number + i + number / PRIME) % PRIME
      hex[i] = bit.tohex(word, 8)
   end
   return table.concat({hex[1], hex[2]:sub(1, 4), hex[2]:sub(5), hex[3]:sub(1, 4), hex[3]:sub(5) .. hex[4]}, "-")
end

local function choose_key()
   return make_key(sysbench.rand.uniform(0, sysbench.opt.rows - 1))
end

local function choose_customer()
   return sysbench.rand.uniform(0, math.floor(sysbench.opt.rows / 10))
end

local function look_up(key)
   if session:query("SELECT * FROM t WHERE id = '" .. key .. "'").nrows ~= 1 then
      error("lost row " .. key)
   end
end

function kinds.lookup()
   look_up(choose_key())
end

-- 95% of the lookups use a thousandth of the rows. Their keys are random, so those rows are scattered.
function kinds.skewed()
   local rows = sysbench.rand.uniform(1, 20) == 1 and sysbench.opt.rows or math.ceil(sysbench.opt.rows / 1000)
   look_up(make_key(sysbench.rand.uniform(0, rows - 1)))
end

function kinds.insert()
   local number, note = first + done, {}
   for i = 1, 19 do
      note[i] = bit.tohex(sysbench.rand.uniform_uint64(), 8)
   end
   local text = "INSERT INTO t VALUES ('%s', %d, %.0f, 0, '%s')"
   session:query(text:format(make_key(number), choose_customer(), number, table.concat(note):sub(1, 148)))
end

function kinds.update()
   local text = "UPDATE t SET updates = updates + 1, customer = %d WHERE id = '%s'"
   session:query(text:format(choose_customer(), choose_key()))
end

-- Only every hundredth new row and the last one stay, so that the table hardly grows.
function kinds.mixed()
   session:query("BEGIN")
   for _ = 1, 5 do
      kinds.lookup()
   end
   session:query("SELECT id, updates FROM t WHERE customer = " .. choose_customer())
   kinds.update()
   kinds.insert()
   if done % 100 ~= 0 then
      session:query("DELETE FROM t WHERE id = '" .. make_key(first + done - 1) .. "'")
   end
   session:query("COMMIT")
   count_file:seek("set")
   count_file:write(done + 1)
   count_file:flush()
end

function thread_init(thread)
   local range = sysbench.opt.first_range + thread
   session, first = sysbench.sql.driver():connect(), range * sysbench.opt.client_range
   if sysbench.opt.kind == "mixed" then
      count_file = assert(io.open(sysbench.opt.counts .. "/" .. range, "w"))
   end
end

function event()
   kinds[sysbench.opt.kind]()
   done = done + 1
end
