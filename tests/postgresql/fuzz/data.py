"""The values of each type, and two tables of them, with columns of MySQL's and of PostgreSQL's making."""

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
_UUIDS = [f"{start}-9c0b-4ef8-bb6d-6bb9bd380a11" for start in ("a0eebc99", "00000000", "9fffffff", "ffffffff")]
KINDS = {
    "bool": Kind("boolean", "b", "0|1", "true"),
    "small": Kind("smallint", "g", "0|1|2|3|-1", "7"),
    "int": Kind("integer", "i id dm", "1|2|-7|10|1000|46341|-32768", "0|2147483647|-2147483648"),
    "bigint": Kind("bigint", "l", "1|-3|10|4294967296|9007199254740993", "9223372036854775807|-9223372036854775808"),
    "numeric": Kind(
        "numeric", "n n m w pn", "1|1.00|2.5|-2.50|0.05|19.99|-0.45|99999999.99", "0|NaN|1e30|1e-25|-Infinity"
    ),
    "double": Kind("float8", "f", "0|1|-2.5|0.1|1e15|1e-5|123456789.125|1e23", "NaN|Infinity|-0|1e308|5e-324"),
    "real": Kind("real", "r", "1|0.1|-2.5|1e6|16777216|1.2345678", "0|NaN|3e38"),
    "text": Kind(
        "text", "v x px", "|a|Ann|ann|ann |ánn|Straße|it's|5%\\_|12| b\n|😀e\u0301|İ\u212a|\"{$1}", "NULL|a\u00a0b"
    ),
    "char": Kind("bpchar", "c", "|a|ann|Ann|é b|12345|a\t", "a  "),
    "bytea": Kind("bytea", "y", "|a|ab|é", "\\x00ff|\\x6100"),
    "date": Kind(
        "date", "d", "2024-01-31|2024-02-29|2021-01-03|1969-12-31|0001-01-01|9999-12-31", "infinity|0044-03-15 BC"
    ),
    "timestamp": Kind("timestamp", "ts", _MOMENTS + "|1900-02-28 10:00:00.25", "-infinity|12000-01-01"),
    "timestamptz": Kind("timestamptz", "tz pz", _MOMENTS, "infinity|1800-01-01 00:00+05|0044-03-15 12:00 BC"),
    "interval": Kind(
        "interval", "p pi", "00:00:00|24:00:00|-01:30:00.5|720:00:00", "1 day|1 month|-1 year 2 days -3 hours"
    ),
    "time": Kind("time", "ts::time pt", "00:00|12:30:01.5", "24:00"),
    "jsonb": Kind("jsonb", "j", 'null|1|"a"|[]|{}|[1, "x"]|{"a": 1.5}|{"bb": true, "a": {"a": [null]}}', "1.0|false"),
    "array": Kind("int[]", "pa", "{}|{1}|{1,2,3}|{2,NULL}", "[0:0]={1}"),
    "uuid": Kind("uuid", "pu", "|".join(_UUIDS), _UUIDS[0].upper().replace("-", "")),
    "enum": Kind("mood", "pe", "sad|ok|Happy|a b", "ok"),
    "inet": Kind("inet", "pw", "10.0.0.1|10.0.0.0/8|9.1.1.1|::1", "10.0.0.1/32"),
}
#: Equal values of these types have the same text.
CANONICAL_KINDS = [
    "bool",
    "small",
    "int",
    "bigint",
    "text",
    "bytea",
    "date",
    "timestamp",
    "timestamptz",
    "time",
    "uuid",
    "enum",
]
#: The type of each column in MySQL, and in PostgreSQL if it has another name there.
_COLUMNS = {
    "b": ["boolean"], "g": ["smallint"], "i": ["integer"], "l": ["bigint"], "n": ["numeric(10,2)"],
    "m": ["numeric(24,6)"], "w": ["numeric(50,3)"], "f": ["double precision"], "r": ["float", "real"],
    "v": ["varchar(20)"], "x": ["longtext", "text"], "c": ["char(5)"], "y": ["longblob", "bytea"], "d": ["date"],
    "ts": ["datetime(6)", "timestamp"], "tz": ["timestamp(6)", "timestamptz"], "p": ["time(6)", "interval"],
    "j": ["json", "jsonb"],
}  # fmt: skip
_ADDED_TYPES = "CREATE TYPE mood AS ENUM ('sad', 'ok', 'Happy', 'a b'); CREATE DOMAIN amount AS int CHECK (VALUE <> 13)"
_ADDED_COLUMNS = {
    "dm": "amount", "pn": "numeric", "px": "text", "pz": "timestamptz", "pi": "interval", "pt": "time", "pa": "int[]",
    "pu": "uuid", "pe": "mood", "pw": "inet",
}  # fmt: skip


def create_tables(mysql, pg, oracle, seed):
    """Create and fill the tables t and u on both servers."""
    rng = random.Random(seed)
    choices = {name: [None, *kind.stored.split("|")] for kind in KINDS.values() for name in kind.columns.split()}
    mysql.cursor().execute("SET time_zone = '+00:00'")
    for connection in (pg, oracle):
        connection.execute(_ADDED_TYPES)
    for table, count in (("t", 18), ("u", 7)):
        for connection, dialect in ((mysql, 0), (oracle, -1)):
            columns = ", ".join(f"{name} {names[dialect]}" for name, names in _COLUMNS.items())
            connection.cursor().execute(f"CREATE TABLE {table} (id integer PRIMARY KEY, {columns})")
        for connection in (pg, oracle):
            columns = ", ".join(f"ADD {name} {kind}" for name, kind in _ADDED_COLUMNS.items())
            connection.execute(f"ALTER TABLE {table} {columns}")
            for name in ("g", "pu", "pe", "px", "pz") if seed % 2 else ():
                connection.execute(f"CREATE INDEX ON {table} ({name})")
        rows = [[key, *(rng.choice(choices[name]) for name in _COLUMNS)] for key in range(1, count + 1)]
        for connection in (mysql, oracle):
            sql = f"INSERT INTO {table} (id, {', '.join(_COLUMNS)}) VALUES (%s{', %s' * len(_COLUMNS)})"
            connection.cursor().executemany(sql, rows)
        rows = [[*(rng.choice(choices[name]) for name in _ADDED_COLUMNS), key] for key in range(1, count + 1)]
        for connection in (pg, oracle):
            sql = f"UPDATE {table} SET {' = %s, '.join(_ADDED_COLUMNS)} = %s WHERE id = %s"
            connection.cursor().executemany(sql, rows)
