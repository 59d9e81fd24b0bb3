"""Use schema.sql through Connector/Python, on the port in the argument."""

import datetime as dt
import itertools
import sys
from decimal import Decimal

import mysql.connector

ACCOUNT = {"user": "shop", "password": "shop-password", "database": "shop"}
ADDED = dt.datetime(2026, 2, 28, 23, 59, 59, 123)
VALUES = (Decimal("12.30"), 0.1, 2**63 - 1, True, b"\0\xff'", '{"a":[1,null]}', ADDED, ADDED.date(), None)


def use_shop(connection, is_prepared):
    cursor = connection.cursor(prepared=is_prepared)
    cursor.execute("DELETE FROM item")
    rows = [(number, f"Zoë's \\ 🍐 {number}", *VALUES) for number in (1, 2, 3)]
    cursor.executemany(f"INSERT INTO item VALUES ({', '.join(['%s'] * len(rows[0]))})", rows)
    print(connection.in_transaction)
    cursor.execute("SELECT * FROM item WHERE id >= %s ORDER BY id", (1,))
    print(*cursor.fetchall(), [column[:2] for column in cursor.description], sep="\n")
    for end in (connection.commit, connection.rollback):
        cursor.execute("INSERT INTO sale (item_id) VALUES (%s)", (2,))
        end()
        cursor.execute("SELECT item_id FROM sale WHERE id = %s", (cursor.lastrowid,))
        print(cursor.fetchall())
    try:
        cursor.execute("INSERT INTO item (id, name) VALUES (%s, 'again')", (1,))
    except mysql.connector.Error as error:
        print(error)
    cursor.close()
    print(connection.cursor().callproc("list_items", (2, 0)))
    connection.reset_session()
    print(connection.is_connected(), connection.in_transaction)


for is_pure, is_prepared in itertools.product({True, not mysql.connector.HAVE_CEXT}, (False, True)):
    with mysql.connector.connect(host="127.0.0.1", port=int(sys.argv[1]), use_pure=is_pure, **ACCOUNT) as connection:
        use_shop(connection, is_prepared)
