"""Passes the rows of a long VALUES list to the row writer, without a Python object for each value."""

from __future__ import annotations

from dataclasses import dataclass

from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.core._native import Rows, TextRows
from aurora_mysql.sql.result import Value


@dataclass(frozen=True, slots=True)
class LiteralRows:
    """The rows with some `numbers`. Unlike its encoded form, an item tells hexadecimal literals from other bytes."""

    rows: TextRows
    numbers: range

    def __len__(self) -> int:
        return len(self.numbers)

    def __getitem__(self, at: int) -> list[Value]:
        return self.rows.list_literals(self.numbers[at], self.numbers[at] + 1, BytesLiteral)

    def encode(self) -> Rows:
        encoded = self.rows.encode(self.numbers.start, self.numbers.stop, [(False, True)] * self.rows.width)
        assert encoded is not None, "all rows of a VALUES list have one width"
        return encoded
