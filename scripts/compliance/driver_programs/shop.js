// This program uses schema.sql through mysql2, on the port in its argument.
const mysql = require("mysql2/promise");

const print = (...values) => console.log(JSON.stringify(values));
const account = { user: "shop", password: "shop-password", database: "shop" };

// The method "query" sends text, and "execute" prepares the statement.
async function useShop(method) {
  const connection = await mysql.createConnection({
    ...account,
    host: "127.0.0.1",
    port: Number(process.argv[2]),
    ssl: { rejectUnauthorized: false },
    supportBigNumbers: true,
    multipleStatements: true,
  });
  const run = async (sql, ...values) => (await connection[method](sql, values))[0];
  await run("DELETE FROM item");
  for (const id of [1, 2, 3]) {
    const values = [id, `Zoë's \\ 🍐 ${id}`, "12.30", 0.1, "18446744073709551615", true, Buffer.from([0, 255, 39])];
    values.push('{"a":[1,null]}', new Date(1772323199123), "2027-01-31", null);
    print((await run("INSERT INTO item VALUES (?,?,?,?,?,?,?,?,?,?,?)", ...values)).affectedRows);
    print(await run("SELECT * FROM item WHERE id = ?", id));
  }
  const update = await run("UPDATE item SET weight = IF(id = ?, 2, weight)", 1);
  print(update.affectedRows, update.changedRows);
  for (const end of ["commit", "rollback"]) {
    await connection.beginTransaction();
    const { insertId } = await run("INSERT INTO sale (item_id) VALUES (?)", 2);
    await connection[end]();
    print(await run("SELECT item_id FROM sale WHERE id = ?", insertId));
  }
  await run("INSERT INTO item (id, name) VALUES (?, 'again')", 1).catch((error) => print(error.code, error.message));
  print((await run("CALL list_items(?, @total)", 2))[0]);
  print((await connection.query("SELECT @total; SELECT COUNT(*), AVG(price) FROM item"))[0]);
  await connection.changeUser(account);
  await connection.ping();
  print(await run("SELECT @total"));
  await connection.end();
}

useShop("query").then(() => useShop("execute"));
