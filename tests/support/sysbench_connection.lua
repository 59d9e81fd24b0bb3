-- Prints the settings that the server gives to sysbench's connections.

local function describe()
   local connection = sysbench.sql.driver():connect()
   local client, tables = connection:query_row("SELECT @@collation_connection, @@collation_database")
   local _, cipher = connection:query_row("SHOW SESSION STATUS LIKE 'Ssl_cipher'")
   print(string.format("connection %s, tables %s, %s", client, tables, cipher ~= "" and cipher or "no TLS"))
end

sysbench.cmdline.commands = {describe = {describe}}
