"""The values of each type, and two tables of them that are created through MySQL, with its default collation."""

import random
from typing import NamedTuple


class Kind(NamedTuple):
    """A type of the grammar. `stored` values fit its columns; `others` occur only in statements."""

    sql: str
    columns: str
    stored: str
    others: str

    def list_values(self):
        return [*self.stored.split("|") * 3, *self.others.split("|"), None]


_MOMENTS = (
    "2024-01-31 00:00:00|2024-03-10 07:30:00.5|2024-11-03 01:30:00|1999-12-31 23:59:59.999999|2021-01-03 12:00:00"
)
KINDS = {
    "bool": Kind("boolean", "b", "0|1", "true"),
    "small": Kind("smallint", "g", "0|1|2|3|-1", "7"),
    "int": Kind("integer", "i id", "1|2|-7|10|1000|46341|-32768", "0|2147483647|-2147483648"),
    "bigint": Kind("bigint", "l", "1|-3|10|4294967296|9007199254740993", "9223372036854775807|-9223372036854775808"),
    "numeric": Kind(
        "numeric", "n n m w", "1|1.00|2.5|-2.50|0.05|19.99|-0.45|99999999.99", "0|NaN|1e30|1e-25|-Infinity"
    ),
    "double": Kind("float8", "f", "0|1|-2.5|0.1|1e15|1e-5|123456789.125|1e23", "NaN|Infinity|-0|1e308|5e-324"),
    "real": Kind("real", "r", "1|0.1|-2.5|1e6|16777216|1.2345678", "0|NaN|3e38"),
    "text": Kind(
        "text", "v x", "|a|Ann|ann|ann |ánn|Straße|it's|5%\\_|12| b\n|😀e\u0301|İ\u212a|\"{$1}", "NULL|a\u00a0b"
    ),
    "char": Kind("bpchar", "c", "|a|ann|Ann|é b|12345|a\t", "a  "),
    "bytea": Kind("bytea", "y", "|a|ab|é", "\\x00ff|\\x6100"),
    "date": Kind(
        "date", "d", "2024-01-31|2024-02-29|2021-01-03|1969-12-31|0001-01-01|9999-12-31", "infinity|0044-03-15 BC"
    ),
    "timestamp": Kind("timestamp", "ts", _MOMENTS + "|1900-02-28 10:00:00.25", "-infinity|12000-01-01"),
    "timestamptz": Kind("timestamptz", "tz", _MOMENTS, "infinity|1800-01-01 00:00+05|0044-03-15 12:00 BC"),
    "interval": Kind(
        "interval", "p", "00:00:00|24:00:00|-01:30:00.5|720:00:00", "1 day|1 month|-1 year 2 days -3 hours"
    ),
    "time": Kind("time", "ts::time", "00:00|12:30:01.5", "24:00"),
    "jsonb": Kind("jsonb", "j", 'null|1|"a"|[]|{}|[1, "x"]|{"a": 1.5}|{"bb": true, "a": {"a": [null]}}', "1.0|false"),
    "array": Kind("int[]", "", "{}|{1}|{1,2,3}|{2,NULL}", "[0:0]={1}"),
}
#: Equal values of these types have the same text.
CANONICAL_KINDS = ["bool", "small", "int", "bigint", "text", "bytea", "date", "timestamp", "timestamptz", "time"]
#: The type of each column in MySQL, and in PostgreSQL if it has another name there.
_COLUMNS = {
    "b": ["boolean"], "g": ["smallint"], "i": ["integer"], "l": ["bigint"], "n": ["numeric(10,2)"],
    "m": ["numeric(24,6)"], "w": ["numeric(50,3)"], "f": ["double precision"], "r": ["float", "real"],
    "v": ["varchar(20)"], "x": ["longtext", "text"], "c": ["char(5)"], "y": ["longblob", "bytea"], "d": ["date"],
    "ts": ["datetime(6)", "timestamp"], "tz": ["timestamp(6)", "timestamptz"], "p": ["time(6)", "interval"],
    "j": ["json", "jsonb"],
}  # fmt: skip


def create_tables(mysql, oracle, seed):
    """Create and fill the tables t and u on both servers."""
    rng = random.Random(seed)
    choices = {name: [None, *kind.stored.split("|")] for kind in KINDS.values() for name in kind.columns.split()}
    mysql.cursor().execute("SET time_zone = '+00:00'")
    for table, count in (("t", 18), ("u", 7)):
        rows = [[key, *(rng.choice(choices[name]) for name in _COLUMNS)] for key in range(1, count + 1)]
        for connection, dialect in ((mysql, 0), (oracle, -1)):
            columns = ", ".join(f"{name} {names[dialect]}" for name, names in _COLUMNS.items())
            with connection.cursor() as cursor:
                cursor.execute(f"CREATE TABLE {table} (id integer PRIMARY KEY, {columns})")
                cursor.executemany(f"INSERT INTO {table} VALUES (%s{', %s' * len(_COLUMNS)})", rows)
