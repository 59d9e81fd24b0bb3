"""Generate partitioned tables, changes of their partitions, and statements that name partitions."""

from __future__ import annotations

from tests.stateful.ddl import Ddl
from tests.stateful.expressions import Expressions
from tests.stateful.schema import Table

#: The type of the column `pk`, an expression over it, and ascending bounds for that expression.
_SCHEMES = (
    ("INT", "(pk)", ("2", "3", "5", "7", "9")),
    ("INT", "(pk DIV 2)", ("0", "1", "2", "3", "4")),
    ("INT", " COLUMNS (pk)", ("2", "3", "5", "7", "9")),
    ("DATE", "(YEAR(pk))", ("2020", "2023", "2024", "2025", "2026")),
    ("DATE", " COLUMNS (pk)", ("'2023-05-05'", "'2024-01-01'", "'2024-01-02'", "'2024-02-29'", "'2030-01-01'")),
    ("VARCHAR(6)", " COLUMNS (pk)", ("'2'", "'a'", "'ab'", "'b'", "'x'")),
)


class Partitions:
    def __init__(self, expressions: Expressions, ddl: Ddl) -> None:
        self._x, self._ddl = expressions, ddl
        self._type, self._expression, self._bounds = expressions.pick(_SCHEMES)
        self._method = "RANGE"

    def create_table(self) -> str:
        key = self._x.pick(("PRIMARY KEY (id, pk)", "PRIMARY KEY (id, pk)", "KEY pk (pk)"))
        columns = f"id INT NOT NULL, pk {self._type}, c INT, {key}"
        return f"CREATE TABLE {self._ddl.new_name('t')} ({columns}) {self._partition_by()}"

    def _partition_by(self) -> str:
        x = self._x
        self._method = x.pick(("RANGE", "RANGE", "LIST", *(() if "COLUMNS" in self._expression else ("HASH",))))
        if self._method == "HASH":
            return f"PARTITION BY HASH{self._expression} PARTITIONS {x.random.randint(1, 4)}"
        return f"PARTITION BY {self._method}{self._expression} {self._definitions(4)}"

    def _definitions(self, max_count: int) -> str:
        x = self._x
        bounds = sorted(x.pick_some(self._bounds, max_count), key=self._bounds.index)
        if self._method == "LIST":
            values = [f"IN ({bound}{', NULL' if x.chance(0.1) else ''})" for bound in bounds]
        else:
            values = [f"LESS THAN ({bound})" for bound in bounds + ["MAXVALUE"] * x.chance(0.5)]
        partitions = [f"PARTITION {self._ddl.new_name('p')} VALUES {value}" for value in values]
        return f"({', '.join(partitions)})"

    def statement(self, table: Table) -> str:
        x = self._x
        alter = f"ALTER TABLE {table.name}"
        if not table.partitions:
            return f"{alter} {self._partition_by()}"
        names = ", ".join(x.pick_some(table.partitions, 2))
        part = f"{table.name} PARTITION ({names})"
        forms = {
            f"SELECT * FROM {part}": 6,
            f"DELETE FROM {part} WHERE {x.comparison(table)}": 2,
            f"UPDATE {part} SET {table.writable[-1].name} = {x.new_value(table.writable[-1])}{x.total_order(table)}": 2,
            f"INSERT INTO {part} VALUES ({', '.join(map(x.stored_value, table.columns.values()))})": 2,
            f"{alter} TRUNCATE PARTITION {names}": 1,
            f"{alter} REMOVE PARTITIONING": 0.5,
        }
        if self._method == "HASH":
            forms[f"{alter} {x.pick(('ADD PARTITION PARTITIONS', 'COALESCE PARTITION'))} 1"] = 3
        else:
            forms[f"{alter} DROP PARTITION {names}"] = 1
            forms[f"{alter} ADD PARTITION {self._definitions(1)}"] = 2
            forms[f"{alter} REORGANIZE PARTITION {names} INTO {self._definitions(2)}"] = 2
        return x.pick_weighted(forms)
