// Reads all tables of the database `shop`, as `synchronize` and `migration:generate` do. The argument is the port.
const { DataSource } = require("typeorm");

async function main() {
  const port = Number(process.argv[2]);
  const source = new DataSource({ type: "mysql", host: "127.0.0.1", port, username: "root", database: "shop" });
  const runner = (await source.initialize()).createQueryRunner();
  const rows = await runner.query("SHOW TABLES");
  await runner.getTables(rows.map((row) => row.Tables_in_shop));
  await runner.getViews([]);
  await source.destroy();
}

main();
