-- Lookups or updates for scripts/bench/largest. 95% of them use every thousandth row, and the others any row.

sysbench.cmdline.options = {rows = {"the number of rows", 0}, kind = {"lookup or update", "lookup"}}

local STATEMENTS = {lookup = "SELECT * FROM t WHERE id = ?", update = "UPDATE t SET v = v + 1 WHERE id = ?"}

function thread_init()
   connection = sysbench.sql.driver():connect()
   statement = connection:prepare(STATEMENTS[sysbench.opt.kind])
   id = statement:bind_create(sysbench.sql.type.INT)
   statement:bind_param(id)
end

function event()
   local step = sysbench.rand.uniform(1, 100) <= 95 and 1000 or 1
   id:set(step * sysbench.rand.uniform(0, math.floor(sysbench.opt.rows / step) - 1))
   statement:execute()
end
