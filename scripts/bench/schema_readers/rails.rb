# Fills the schema cache and writes schema.rb, as a start and `db:migrate` do. The argument is the port.
require "active_record"
require "stringio"

ActiveRecord::Base.establish_connection(
  adapter: "mysql2", host: "127.0.0.1", port: ARGV[0].to_i, username: "root", database: "shop"
)
connection = ActiveRecord::Base.connection
connection.tables.each { |name| connection.schema_cache.add(name) }
ActiveRecord::SchemaDumper.dump(ActiveRecord.version >= Gem::Version.new("7.2") ? connection.pool : connection, StringIO.new)
