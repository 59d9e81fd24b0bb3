"""Generates random schemas and statements, most of which the native executor covers.

A statement is a template in which ``<int>``, ``<text>`` and so on stand for literals.
"""

from __future__ import annotations

import random
import re
from collections.abc import Sequence
from decimal import Decimal

from tests.support.native_twins import Literal

COLLATIONS = (
    "utf8mb4_0900_ai_ci", "utf8mb4_general_ci", "utf8mb4_unicode_ci", "utf8mb4_unicode_520_ci", "utf8mb4_bin",
    "utf8mb4_0900_bin", "utf8mb4_0900_as_cs", "utf8mb4_0900_as_ci", "utf8mb3_general_ci", "latin1_swedish_ci",
)  # fmt: skip
#: The usual and the rare values of each kind.
VALUES: dict[str, tuple[Sequence[Literal], Sequence[Literal]]] = {
    "key": (range(1, 13), (0, -1, 99, "3", None)),
    "int": (range(8), (-3, 127, 128, 2**31, 2**63 - 1, -(2**63), 2**64 - 1, "4", "4x", Decimal("2.5"), None)),
    "count": (range(1, 5), (0, 1000)),
    "decimal": (
        [Decimal(text) for text in ("0.0", "1.5", "2.25", "3.00", "10.1")],
        (Decimal("-0.5"), Decimal("1.005"), Decimal("999999.99"), 3, "1.50", None),
    ),
    "text": (
        ("a", "A", "a ", "b", "ab", "Ab", "a_b", "", "c-1", "c d", "Z"),
        ("é", "É", "ß", "ss", "я", "😀", "a\tb", "a\\", "far too long a text", 5, None),
    ),
    "pattern": (("a%", "%b", "_", "%", "A_", "a\\_b", "%-%", ""), ("é%", "a\\", None)),
    "enum": (("x", "b", "m"), ("X", "b ", "none", "", "1", 2, None)),
    "date": (
        ("2024-02-29", "1969-12-31", "2001-01-01"),
        ("2023-02-29", "2024-2-3", "2001-01-01 10:00:00", 20010101, None),
    ),
    "datetime": (
        ("2024-02-29 23:59:59", "2001-01-01", "2001-01-01 00:00:00.5", "1999-12-31 23:59:59.999999"),
        ("1960-01-01 01:02:03.4567", "9999-12-31 23:59:59.9999", "2001-01-01 24:00:00", "0000-00-00", None),
    ),
}
#: Every table has these columns: their kinds, and the types to choose from.
_COLUMNS = {
    "i": ("int", ("INT", "TINYINT", "BIGINT", "INT UNSIGNED", "BIGINT UNSIGNED")),
    "j": ("int", ("INT", "SMALLINT DEFAULT 2", "INT NOT NULL DEFAULT '0' CHECK (j >= 0)")),
    "n": ("decimal", ("DECIMAL(8,2)", "DECIMAL(30,10) DEFAULT 1.5", "DOUBLE")),
    "s": ("text", ("VARCHAR(8)", "CHAR(6) DEFAULT 'a'")),
    "t": ("text", ("VARCHAR(8)", "TEXT", "TEXT", "VARBINARY(8)")),
    "e": ("enum", ("ENUM('x','b','m')",)),
    "d": ("date", ("DATE",)),
    "w": ("datetime", ("DATETIME", "DATETIME(3)", "TIMESTAMP(6) NULL")),
}
_KINDS = {"id": "key", "ref": "key", **{name: kind for name, (kind, _) in _COLUMNS.items()}}
_INDEXES = ("KEY (i)", "KEY (i, j)", "KEY (s)", "KEY (j, w)", "KEY (d)", "KEY (j, n)", "UNIQUE (s, i)", "KEY (e, i)")
_PLACEHOLDER = re.compile(r"<(\w+)>")
_EXPRESSIONS = {
    "int": (
        "{int} + {int}",
        "{int} - <int>",
        "{int} * <int>",
        "{int} DIV <count>",
        "{int} % <count>",
        "-({int})",
        "ABS({int})",
        "LENGTH({text})",
        "CHAR_LENGTH({text})",
        "CASE {int} WHEN <int> THEN {int} END",
    ),
    "decimal": (
        "{decimal} + {int}",
        "{decimal} * {decimal}",
        "{decimal} - <decimal>",
        "ABS({decimal})",
        "IFNULL({decimal}, {int})",
    ),
    "text": (
        "LOWER({text})",
        "UPPER({text})",
        "CONCAT({text}, <text>)",
        "LEFT({text}, {int})",
        "SUBSTRING({text}, {int})",
    ),
}


class Workload:
    """Generates the statements for one schema."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self._pick = self.random.choice
        #: The primary key of each table.
        self.keys = {"t0": ["id"], "t1": ["id"], "t2": self._pick([["j", "id"], ["s"], ["e", "id"], ["id", "s"]])}

    def create_tables(self) -> list[str]:
        collation, statements = self._pick(COLLATIONS), []
        for table, key in self.keys.items():
            parts = ["id INT NOT NULL" + " AUTO_INCREMENT" * (table != "t2"), "ref INT"]
            parts += [f"{name} {self._pick(types)}" for name, (_, types) in _COLUMNS.items()]
            parts += [f"PRIMARY KEY ({', '.join(key)})", *self.random.sample(_INDEXES, 3)]
            if table == "t1":
                parts.append(f"FOREIGN KEY (ref) REFERENCES t0 (id) ON DELETE {self._pick(['CASCADE', 'RESTRICT'])}")
            statements.append(f"CREATE TABLE {table} ({', '.join(parts)}) COLLATE {collation}")
        return statements

    def bind(self, template: str) -> tuple[str, list[Literal]]:
        """Return the statement with question marks, and random values for them."""
        kinds = _PLACEHOLDER.findall(template)
        values = [self._pick(VALUES[kind][self.random.random() < 0.25 / len(kinds)]) for kind in kinds]
        return _PLACEHOLDER.sub("?", template), values

    def make_insert(self, table: str, rows: int = 1) -> str:
        names = [
            name
            for name in _KINDS
            if self.random.random() < 0.8 or (table == "t2" and name in ("id", *self.keys[table]))
        ]
        row = ", ".join(f"<{_KINDS[name]}>" for name in names)
        return f"INSERT INTO {table} ({', '.join(names)}) VALUES {', '.join([f'({row})'] * rows)}"

    def list_simple_writes(self) -> list[str]:
        """Return writes that mostly succeed, so that their transaction stays in the core."""
        return [
            "INSERT INTO t0 (i, j, d) VALUES (<int>, <int>, <date>)",
            "INSERT INTO t1 (j, s, w) VALUES (<int>, <text>, <datetime>)",
            "UPDATE t0 SET j = <int>, w = <datetime> WHERE id = <key>",
            "UPDATE t1 SET i = <int>, d = <date> WHERE id = <key>",
            "DELETE FROM t1 WHERE id = <key>",
            self.make_insert("t2"),
        ]

    def make_write(self) -> str:
        table = self._pick(list(self.keys))
        by_key = " AND ".join(f"{name} = <{_KINDS[name]}>" for name in self.keys[table])
        where = self._pick([by_key, by_key, f"{by_key} AND {self._make_condition([table])}", "id IN (<key>, <key>)"])
        names = self.random.sample(list(_KINDS)[1:], 2)
        values = [self._pick([f"<{_KINDS[name]}>", self._make_value(_KINDS[name], [table])]) for name in names]
        changes = ", ".join(f"{name} = {value}" for name, value in zip(names, values, strict=True))
        return self._pick(
            [
                self.make_insert(table, self._pick([1, 1, 2])),
                f"{self.make_insert(table)} AS v ON DUPLICATE KEY UPDATE {self._pick([changes, 'i = v.i'])}",
                f"UPDATE {table} SET {changes} WHERE {where}",
                f"UPDATE {table} SET {changes} WHERE {by_key}",
                f"DELETE FROM {table} WHERE {where}",
                f"SELECT * FROM {table} WHERE {where} FOR {self._pick(['UPDATE', 'SHARE'])}",
            ]
        )

    def make_query(self) -> str:
        """Return a query whose rows are determined, as is their order if it has ORDER BY."""
        tables = self.random.sample(list(self.keys), self._pick([1, 1, 1, 2, 2, 3]))
        source = self._make_source(tables[0])
        for count, table in enumerate(tables[1:], 1):
            kind = self._pick(["key", "key", "int", "text"])
            on = f"{self._make_column(kind, [table])} = {self._make_column(kind, tables[:count])}"
            on += self._pick(["", f" AND {self._make_condition(tables[: count + 1])}"])
            source += f" {self._pick(['JOIN', 'LEFT JOIN'])} {self._make_source(table)} ON {on}"
        if conditions := [self._make_condition(tables, has_subqueries=True) for _ in range(self._pick([0, 1, 1, 2]))]:
            source += f" WHERE {' AND '.join(conditions)}"
        kinds = list(_KINDS.values())
        first, second = (self._make_value(self._pick(kinds), tables) for _ in range(2))
        # Of texts that a collation takes as equal, any may represent its group.
        exact = self._make_column(self._pick([kind for kind in kinds if kind != "text"]), tables)
        direction = self._pick(["", " DESC"])
        order = ", ".join(f"{table}.{name}{direction}" for table in tables for name in self.keys[table])
        limit = self._pick(["", " LIMIT <count>", " LIMIT <count>, <count>"])
        total = f"SUM({self._make_value('int', tables)})"
        return self._pick(
            [
                f"SELECT * FROM {source}",
                f"SELECT {first}, {self._make_condition(tables, has_subqueries=True)} AS c FROM {source}",
                f"SELECT {first} AS a, {second} AS b FROM {source} ORDER BY {order}{limit}",
                f"SELECT {first} AS a, {tables[0]}.* FROM {source} ORDER BY a{direction}, {order}{limit}",
                f"SELECT DISTINCT {exact} FROM {source} ORDER BY {exact}{direction}{limit}",
                f"SELECT COUNT(*), COUNT(DISTINCT {first}) AS a, {total} AS b FROM {source}",
                f"SELECT {self._pick(['MIN', 'MAX'])}({exact}) FROM {source}",
                f"SELECT COUNT({second}) c, {total} b, MAX({exact}) FROM {source} GROUP BY {first} HAVING c < <int>",
            ]
        )

    def _make_source(self, table: str) -> str:
        is_derived = self.random.random() < 0.15
        return f"(SELECT * FROM {table} WHERE {self._make_condition([table])}) {table}" if is_derived else table

    def _make_column(self, kind: str, tables: Sequence[str]) -> str:
        return f"{self._pick(tables)}.{self._pick([name for name in _KINDS if _KINDS[name] == kind])}"

    def _make_value(self, kind: str, tables: Sequence[str]) -> str:
        if self.random.random() < 0.75:
            return self._make_column(kind, tables)
        choices = (f"COALESCE({{{kind}}}, <{kind}>)", f"IF({{int}} > <int>, {{{kind}}}, {{{kind}}})")
        template = self._pick(choices + _EXPRESSIONS.get(kind, ()))
        return re.sub(r"\{(\w+)\}", lambda match: self._make_value(match[1], tables), template)

    def _make_condition(self, tables: Sequence[str], *, has_subqueries: bool = False) -> str:
        if self.random.random() < 0.15:
            connective = self._pick([" OR ", " AND "])
            return f"{self._pick(['', 'NOT '])}({connective.join(self._make_condition(tables) for _ in range(2))})"
        kind = self._pick(list(_KINDS.values()))
        value, negation = self._make_value(kind, tables), self._pick(["", "", "NOT "])
        operator = self._pick(["=", "<", "<=", ">", ">=", "<>", "<=>"])
        if has_subqueries and self.random.random() < 0.25:
            inner, table = self._make_column(kind, ["q"]), self._pick(list(self.keys))
            return self._pick(
                [
                    f"{value} {negation}IN (SELECT {inner} FROM {table} q WHERE {self._make_condition(['q'])})",
                    f"{negation}EXISTS (SELECT 1 FROM {table} q WHERE {inner} {operator} {value})",
                    f"(SELECT COUNT(*) FROM {table} q WHERE {inner} = {value}) {operator} <int>",
                    f"{value} {operator} (SELECT {inner} FROM t0 q WHERE q.id = <key>)",
                ]
            )
        return self._pick(
            [
                f"{value} = <{kind}>",
                f"{value} {operator} <{kind}>",
                f"<{kind}> {operator} {value}",
                f"{value} {operator} {self._make_value(kind, tables)}",
                f"{value} {negation}BETWEEN <{kind}> AND <{kind}>",
                f"{value} {negation}IN (<{kind}>, <{kind}>)",
                f"{value} IS {negation}NULL",
                f"{self._make_value('text', tables)} {negation}LIKE <pattern>",
            ]
        )
