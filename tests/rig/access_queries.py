"""Generate queries that search indexes in many ways, to compare the row executor with DuckDB row by row.

A query's form comes from one random generator and its values from another, so that a cached plan meets other values.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import NamedTuple

_WORDS = ("ann", "Bob", "bobby", "é", "李雷", "韩梅梅", "z z", "", "a_b", "10%", "Ölaf", "x" * 40 + "a", "x" * 40 + "b")
_STATES = ("new", "paid", "done")
_TABLES = (
    """CREATE TABLE a (id INT PRIMARY KEY, k INT, n SMALLINT NOT NULL, s VARCHAR(50), m DECIMAL(8,2), f DOUBLE,
    at DATETIME, ts TIMESTAMP NULL, e ENUM('new', 'paid', 'done'), j JSON, KEY (k), KEY (n, at), KEY (s), KEY (m),
    KEY (f), KEY (ts), KEY (e, k))""",
    """CREATE TABLE b (k INT NOT NULL, s VARCHAR(50) COLLATE utf8mb4_general_ci NOT NULL, id BIGINT UNSIGNED NOT NULL,
    n TINYINT, day DATE, bin VARBINARY(4), yes BIT(1), PRIMARY KEY (k, s, id), UNIQUE (id), KEY (day, n), KEY (bin))""",
    "CREATE TABLE c (id INT, k INT, s CHAR(50) COLLATE utf8mb4_bin, f FLOAT, t TIME, KEY (k, id), KEY (t))",
    "CREATE VIEW v AS SELECT id, k, n + 1 AS n, s, at FROM a WHERE n <> 3",
    "CREATE VIEW w AS SELECT a.id, a.k, b.n, b.s FROM a JOIN b ON b.id = a.id",
    "CREATE VIEW g AS SELECT k, MIN(id) AS id, COUNT(*) AS n FROM a WHERE id < 30 GROUP BY k",
    "CREATE VIEW u AS SELECT id, k, s FROM a UNION ALL SELECT k, k, s FROM a UNION SELECT id, k, s FROM a WHERE n = 1",
    "CREATE VIEW r AS SELECT k, id, s, ROW_NUMBER() OVER (PARTITION BY k ORDER BY id) AS n FROM a",
)
#: The kind of each column. The first two columns have an index.
_COLUMNS = {
    "a": "id:id k:key n:small s:text m:money f:double at:time ts:time e:state",
    "b": "id:id k:key n:small s:text day:day bin:bytes yes:small",
    "c": "k:key t:clock id:id s:text f:double",
    "v": "id:id k:key n:small s:text at:time",
    "w": "id:id k:key n:small s:text",
    "g": "id:id k:key n:small",
    "u": "id:id k:key s:text",
    "r": "k:key id:id s:text n:small",
}
#: The seed chooses one of these for the primary key of the table `d`.
_KEY_TYPES = (
    ("DECIMAL(8,2)", "money"), ("DOUBLE", "double"), ("FLOAT", "double"), ("DATETIME(3)", "time"), ("DATE", "day"),
    ("TIMESTAMP", "time"), ("TIME", "clock"), ("VARBINARY(4)", "bytes"), ("ENUM('new', 'paid', 'done')", "state"),
    ("DECIMAL(50,2)", "money"), ("CHAR(50) COLLATE utf8mb4_0900_as_cs", "text"),
)  # fmt: skip
_NUMBERS = ("id", "key", "small", "money", "double")
_FUNCTIONS = {
    "number": (
        "{} + 1",
        "{} * 1.5",
        "{} / 3",
        "{} DIV 2",
        "-{}",
        "ROUND({} / 7, 1)",
        "COALESCE({}, 0)",
        "ABS({} - 0.5)",
    ),
    "text": ("CONCAT({}, '!')", "LEFT({}, 2)", "CHAR_LENGTH({})", "UPPER({})", "LOCATE('b', {})", "MD5({})"),
    "time": ("DATE({})", "DATE_FORMAT({}, '%d %b %H')", "{} + INTERVAL 1 MONTH", "UNIX_TIMESTAMP({})", "HOUR({})"),
}
#: Forms for which DuckDB's own rules differ from MySQL's.
_REPORTS = (
    "SELECT {key}, {other}, COUNT(*) FROM {rows} GROUP BY {key}, {other} WITH ROLLUP",
    "SELECT {key}, SUM(SUM(id)) OVER (ROWS UNBOUNDED PRECEDING) FROM {rows} GROUP BY {key}, {other} WITH ROLLUP",
    "SELECT ANY_VALUE(GROUPING({key})), LAG(COUNT(*)) OVER () FROM {rows} GROUP BY {key} WITH ROLLUP",
    "SELECT {key}, GROUP_CONCAT(DISTINCT {other}) l FROM {rows} GROUP BY {key} HAVING l LIKE '%{small}%'",
    "SELECT DISTINCT n / 90000, CHARSET({key}) FROM {rows}",
    "SELECT id, ROW_NUMBER() OVER (ORDER BY NULL), RANK() OVER (ORDER BY n RANGE {small} PRECEDING) FROM {rows}",
    "SELECT id, COUNT(*) OVER (ORDER BY TIME(at) RANGE INTERVAL {small} HOUR PRECEDING) FROM {rows}",
    "SELECT id, RANK() OVER (ORDER BY (SELECT MAX(n) OVER () FROM b WHERE b.id = a.id)) FROM {rows}",
    "SELECT {key}, COUNT(*) total FROM {rows} GROUP BY {key} HAVING (SELECT 1 HAVING total > {small})",
    "SELECT {key}, (SELECT MIN(b.k) FROM b WHERE b.id = COUNT(*)) FROM {rows} GROUP BY {key}",
    "SELECT {key}, (SELECT SUM(MAX(a.id)) FROM b WHERE b.id < {small}) FROM {rows} GROUP BY {key}",
    "SELECT id, x FROM (SELECT * FROM {rows}) t, LATERAL (SELECT {key} x GROUP BY {key} WITH ROLLUP) l",
    "SELECT id FROM {rows} AND (n, k) NOT IN (VALUES ROW({small}, 1), ROW(2, id))",
    "SELECT id FROM {rows} AND (SELECT b.id, b.n FROM b WHERE b.id = a.k) IN (SELECT id, n FROM {rows})",
    "WITH RECURSIVE t (x) AS (SELECT n FROM {rows} UNION SELECT (x + {small}) % 9 FROM t) SELECT x FROM t ORDER BY x",
)


class Column(NamedTuple):
    sql: str
    kind: str


class AccessQueries:
    """Writes tables of about `row_count` rows, and queries over them."""

    def __init__(self, row_count: int, seed: int) -> None:
        self._row_count, self._form, self._values = row_count, random.Random(seed), random.Random(seed)
        self._aliases = 0
        self._key_type, self._key_kind = _KEY_TYPES[seed % len(_KEY_TYPES)]
        self._columns = {**_COLUMNS, "d": f"p:{self._key_kind} k:key id:id s:text"}

    def list_setup(self) -> Iterator[str]:
        yield from _TABLES
        yield f"CREATE TABLE d (p {self._key_type} PRIMARY KEY, id INT, k INT, s VARCHAR(50), KEY (k))"
        ids = self._values.sample(range(self._row_count), self._row_count)
        for table in "abcd":
            for start in range(0, len(ids), 5000):
                yield self.make_insert(table, ids[start : start + 5000])

    def make_insert(self, table: str, ids: list[int]) -> str:
        kinds = {
            "a": "id key? small text? money? double? time? time? state? json?",
            "b": "key text id small? day? bytes? bit?",
            "c": "id key? text? double? clock?",
            "d": f"{self._key_kind} id key? text?",
        }[table].split()
        rows = (", ".join(str(id_) if kind == "id" else self._make_cell(kind) for kind in kinds) for id_ in ids)
        return f"INSERT {'IGNORE ' * (table == 'd')}INTO {table} VALUES ({'), ('.join(rows)})"

    def make_change(self) -> str:
        """Return a write of a few rows."""
        table, key = self._values.choice("abcd"), self._make_value("key")
        if (choice := self._values.random()) < 0.15:
            return self.make_insert("d", [self._values.randrange(self._row_count)])
        if choice < 0.4:
            return f"UPDATE d SET k = {key} WHERE p = {self._make_value(self._key_kind)}"
        if self._values.random() < 0.3:
            return f"DELETE FROM {table} WHERE k = {key} AND id % 2"
        return f"UPDATE {table} SET k = {self._make_value('key')}, s = {self._make_value('text')} WHERE k = {key}"

    def make_query(self, form_seed: int) -> str:
        """Return a query whose form depends only on `form_seed`."""
        self._form, self._aliases = random.Random(form_seed), 0
        choice = self._form.random()
        if choice < 0.1:
            return self._make_report()
        if choice < 0.8:
            return self._make_select()
        branches = [self._make_simple() for _ in range(self._form.randint(2, 3))]
        operators = ("UNION", "UNION", "UNION ALL", "EXCEPT", "INTERSECT") if choice < 0.93 else ("UNION", "UNION ALL")
        text = branches[0] + "".join(f" {self._form.choice(operators)} {branch}" for branch in branches[1:])
        if choice >= 0.93:
            text = f"SELECT * FROM ({text}) u"
        return text + self._form.choice(("", " ORDER BY 2", " ORDER BY 2 DESC LIMIT 3", " LIMIT 2"))

    def _make_report(self) -> str:
        key, other = self._form.sample(("k", "n", "e", "m", "at"), 2)
        rows = f"a WHERE id < {self._values.randrange(40)}"
        return self._form.choice(_REPORTS).format(key=key, other=other, rows=rows, small=self._make_value("small"))

    def _make_cell(self, kind: str) -> str:
        return "NULL" if kind.endswith("?") and self._values.random() < 0.15 else self._make_value(kind.rstrip("?"))

    def _make_value(self, kind: str) -> str:
        number, spread = self._values.randrange, max(self._row_count // 4, 4)
        match kind:
            case "id" | "key" | "small" | "bit":
                return str(number({"id": self._row_count, "key": spread, "small": 5, "bit": 2}[kind]))
            case "text":
                return f"'{self._values.choice(_WORDS)}{number(spread // 4) or ''}'"
            case "money" | "double":
                return f"{(number(spread) - 2) / 4:.2f}{'e0' * (kind == 'double')}"
            case "time":
                hours = number(spread)
                year, month, day = 2024 + hours // 8064, (hours // 672 + 2) % 12 + 1, hours // 24 % 28 + 1
                return f"'{year}-{month:02}-{day:02} {hours % 24:02}:00'"
            case "day":
                return self._make_value("time").split()[0] + "'"
            case "clock":
                return f"'{number(spread) // 60:02}:{number(4):02}:00'"
            case "bytes":
                return f"x'{number(spread):04x}'"
            case "json":
                return f"""'{{"a": {number(3)}, "b": ["{self._values.choice(_STATES)}"]}}'"""
        return f"'{self._values.choice(_STATES)}'"

    def _make_source(self) -> tuple[str, list[Column]]:
        self._aliases += 1
        name, alias = self._form.choice("aaaaabbbccddvvwgur"), f"t{self._aliases}"
        pairs = [column.split(":") for column in self._columns[name].split()]
        if name != "g" and self._form.random() < 0.1:
            inner = [Column(*pair) for pair in pairs]
            tail = self._form.choice(("", " LIMIT 4", " ORDER BY k DESC", " ORDER BY k LIMIT 3"))
            distinct = "DISTINCT " * (self._form.random() < 0.2)
            names = ", ".join(column.sql for column in inner)
            name = f"(SELECT {distinct}{names} FROM {name} WHERE {self._make_search(inner)}{tail})"
        return f"{name} {alias}", [Column(f"{alias}.{column}", kind) for column, kind in pairs]

    def _make_search(self, columns: list[Column]) -> str:
        """Return a condition that usually finds few rows."""
        form, column = self._form, self._form.choice(columns[:2] if self._form.random() < 0.5 else columns)
        value, other = self._make_value(column.kind), self._make_value(column.kind)
        choice = form.random()
        if choice < 0.15:
            return f"({self._make_search(columns)} OR {self._make_search(columns)})"
        if choice < 0.3:
            return f"{self._make_search(columns)} AND {self._make_filter(columns)}"
        if column.kind == "text" and choice < 0.6:
            return f"{column.sql} LIKE {value[:-1]}%'"
        if column.kind in _NUMBERS and choice < 0.45:
            return f"{column.sql} {form.choice(('>', '>='))} {value} AND {column.sql} <= {value} + 2.5"
        if choice < 0.55:
            return f"{column.sql} IN ({value}, {other}{form.choice(('', ', NULL'))})"
        if choice < 0.6:
            return f"{column.sql} BETWEEN {value} AND {other}"
        return f"{column.sql} {form.choice(('=', '=', '<=>'))} {value}"

    def _make_filter(self, columns: list[Column]) -> str:
        form, column = self._form, self._form.choice(columns)
        choice = form.random()
        if choice < 0.15:
            return f"{column.sql} IS {form.choice(('', 'NOT '))}NULL"
        if choice < 0.35 and self._aliases < 5:
            source, inner = self._make_source()
            no, outer = form.choice(("", "NOT ")), self._pick_key(columns)
            if choice < 0.25:
                return f"{no}EXISTS (SELECT 1 FROM {source} WHERE {self._pick_key(inner)} = {outer})"
            return f"{outer} {no}IN (SELECT {self._pick_key(inner)} FROM {source} WHERE {self._make_search(inner)})"
        return f"{column.sql} {form.choice(('<', '<=', '>', '>=', '<>', '='))} {self._make_value(column.kind)}"

    def _pick_key(self, columns: list[Column]) -> str:
        return self._form.choice([column.sql for column in columns if column.kind in ("id", "key")])

    def _make_item(self, columns: list[Column]) -> str:
        form, column = self._form, self._form.choice(columns)
        choice, functions = form.random(), _FUNCTIONS.get("number" if column.kind in _NUMBERS else column.kind)
        if choice < 0.3 and functions and not column.sql.endswith(".yes"):
            return form.choice(functions).format(column.sql)
        if choice < 0.38 and self._aliases < 5:
            source, inner = self._make_source()
            where = f"FROM {source} WHERE {self._pick_key(inner)} = {self._pick_key(columns)}"
            return form.choice((f"(SELECT COUNT(*) {where})", f"(SELECT {self._pick_key(inner)} {where} LIMIT 1)"))
        return f"IF({self._make_filter(columns)}, 'y', 'n')" if choice < 0.45 else column.sql

    def _make_aggregate(self, columns: list[Column]) -> str:
        key, any_column = self._pick_key(columns), self._form.choice(columns).sql
        forms = ("COUNT(*)", f"COUNT(DISTINCT {any_column})", f"SUM({key})", f"AVG({key})", f"MIN({key})")
        ordered = (f"GROUP_CONCAT({key})", f"GROUP_CONCAT({key} ORDER BY {any_column})", f"JSON_ARRAYAGG({key})")
        return self._form.choice((*forms, f"MAX({any_column})", *ordered))

    def _make_window(self, columns: list[Column]) -> str:
        form, key = self._form, self._pick_key(columns)
        function = form.choice(("ROW_NUMBER()", "RANK()", f"LAG({key})", f"SUM({key})", f"FIRST_VALUE({key})"))
        partition = form.choice(("", f"PARTITION BY {form.choice(columns).sql} "))
        frame = form.choice(("", "", " ROWS BETWEEN 1 PRECEDING AND CURRENT ROW"))
        return f"{function} OVER ({partition}ORDER BY {form.choice(columns).sql}{form.choice(('', ' DESC'))}{frame})"

    def _make_simple(self) -> str:
        source, columns = self._make_source()
        items = f"{self._pick_key(columns)} AS x, {self._pick_key(columns)} AS y"
        return f"SELECT {items} FROM {source} WHERE {self._make_search(columns)}"

    def _make_select(self) -> str:
        form, (sources, columns) = self._form, self._make_source()
        first = list(columns)
        for _ in range(form.choice((0, 0, 0, 1, 1, 2))):
            source, more = self._make_source()
            extra = f" AND {self._make_filter(more)}" if form.random() < 0.3 else ""
            sources += (
                f" {form.choice(('', 'LEFT '))}JOIN {source} ON {self._pick_key(more)} = {self._pick_key(columns)}"
            )
            sources, columns = sources + extra, columns + more
        is_paged = form.random() < 0.15
        where = "" if is_paged else f" WHERE {self._make_search(first)}"
        items, sortable, group = [self._make_item(columns) for _ in range(form.randint(1, 3))], columns, ""
        choice, distinct = form.random(), ""
        if choice < 0.2 and not is_paged:
            sortable = form.sample(columns, form.randint(0, 2))
            items = [*(column.sql for column in sortable), self._make_aggregate(columns)]
            group = f" GROUP BY {', '.join(items[:-1])}{form.choice(('', ' HAVING COUNT(*) > 1'))}" if sortable else ""
        elif choice < 0.3 and not is_paged:
            items.append(self._make_window(columns))
        elif choice < 0.42:
            sortable, distinct = form.sample(columns, 2), "DISTINCT "
            items = [column.sql for column in sortable]
        terms = form.sample(sortable, min(form.choice((0, 1, 1, 2)), len(sortable)))
        order = " ORDER BY " * bool(terms) + ", ".join(term.sql + form.choice(("", " DESC")) for term in terms)
        limit = f" LIMIT {self._values.randrange(4)}, {self._values.randint(1, 6)}"
        limit = limit if is_paged or form.random() < 0.3 or self._row_count > 100 else ""
        return f"SELECT {distinct}{', '.join(items)} FROM {sources}{where}{group}{order}{limit}"
