// This program uses schema.sql through go-sql-driver/mysql, on the port in its argument.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"os"
	"time"

	_ "github.com/go-sql-driver/mysql"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func printRows(rows *sql.Rows, err error) {
	check(err)
	columns := must(rows.ColumnTypes())
	for rows.Next() {
		values := make([]any, len(columns))
		for at := range values {
			values[at] = new(any)
		}
		check(rows.Scan(values...))
		for at, column := range columns {
			fmt.Println(column.Name(), column.DatabaseTypeName(), *values[at].(*any))
		}
	}
	check(rows.Err())
	check(rows.Close())
}

func useShop(db *sql.DB) {
	check(db.Ping())
	must(db.Exec("DELETE FROM item"))
	added := time.Date(2026, 2, 28, 23, 59, 59, 123000, time.UTC)
	for id := 1; id <= 3; id++ {
		result := must(db.Exec("INSERT INTO item VALUES (?,?,?,?,?,?,?,?,?,?,?)", id, fmt.Sprint(`Zoë's \ 🍐 `, id),
			"12.30", 0.1, uint64(math.MaxUint64), true, []byte{0, 255, 39}, `{"a":[1,null]}`, added, "2027-01-31", nil))
		fmt.Println(result.RowsAffected())
		printRows(db.Query("SELECT * FROM item WHERE id = ? LIMIT ?", id, 1))
	}
	for _, end := range []func(*sql.Tx) error{(*sql.Tx).Commit, (*sql.Tx).Rollback} {
		tx := must(db.BeginTx(context.Background(), &sql.TxOptions{Isolation: sql.LevelReadCommitted}))
		id := must(must(tx.Exec("INSERT INTO sale (item_id) VALUES (?)", 2)).LastInsertId())
		check(end(tx))
		printRows(db.Query("SELECT item_id FROM sale WHERE id = ?", id))
	}
	fmt.Println(db.Exec("INSERT INTO item (id, name) VALUES (?, 'again')", 1))
	printRows(db.Query("CALL list_items(?, @total)", 2))
	printRows(db.Query("SELECT COUNT(*), AVG(price) FROM item"))
	check(db.Close())
}

func main() {
	for _, interpolates := range []bool{true, false} {
		format := "shop:shop-password@tcp(127.0.0.1:%s)/shop?tls=skip-verify&parseTime=true&interpolateParams=%t"
		useShop(must(sql.Open("mysql", fmt.Sprintf(format, os.Args[1], interpolates))))
	}
}
