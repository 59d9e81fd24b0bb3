"""Partition definitions, and the row conditions that they imply. Rows are not stored by partition."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import NamedTuple

MAXVALUE = "MAXVALUE"

_VALUES = re.compile(r"""'(?:[^'\\]|\\.|'')*'|\((?:[^()']|'(?:[^'\\]|\\.|'')*')*\)|[^,\s][^,]*""")


@dataclass(frozen=True, slots=True)
class Partition:
    """A partition or subpartition.

    Attributes:
        values: the text in parentheses after LESS THAN or IN; '' for HASH, KEY and subpartitions.
        subpartitions: only those that the definition names; see :meth:`Partitioning.list_subpartitions`.
    """

    name: str
    values: str = ""
    comment: str = ""
    subpartitions: tuple[Partition, ...] = ()


class PartitionPath(NamedTuple):
    """The position of a partition, and of one of its subpartitions or None for all of them."""

    position: int
    sub_position: int | None = None


@dataclass(frozen=True, slots=True)
class Partitioning:
    """A table's PARTITION BY clause.

    DuckDB prunes data without partitions, so they only constrain rows and name sets of rows to remove.

    Attributes:
        method: RANGE, RANGE COLUMNS, LIST, LIST COLUMNS, HASH, LINEAR HASH, KEY or LINEAR KEY.
        expression: canonical SQL, or the quoted columns of COLUMNS and KEY ('' for KEY on the primary key).
        defined: False if only the number of partitions was given.
        sub_method, sub_expression, sub_count: SUBPARTITION BY; '' and 0 without it.
    """

    method: str
    expression: str
    partitions: tuple[Partition, ...]
    defined: bool = True
    sub_method: str = ""
    sub_expression: str = ""
    sub_count: int = 0

    @property
    def kind(self) -> str:
        """RANGE, LIST, HASH or KEY."""
        return next(k for k in ("RANGE", "LIST", "HASH", "KEY") if k in self.method)

    def find_position(self, name: str) -> int | None:
        return next((i for i, p in enumerate(self.partitions) if p.name.lower() == name.lower()), None)

    def list_subpartitions(self, partition: Partition) -> tuple[Partition, ...]:
        """Return the subpartitions of `partition`, with MySQL's default names unless it names them."""
        return partition.subpartitions or tuple(
            Partition(f"{partition.name}sp{n}", comment=partition.comment) for n in range(self.sub_count)
        )

    def find_path(self, name: str) -> PartitionPath | None:
        """Find a partition or subpartition by its name."""
        if (position := self.find_position(name)) is not None:
            return PartitionPath(position)
        for position, partition in enumerate(self.partitions):
            for sub_position, subpartition in enumerate(self.list_subpartitions(partition)):
                if subpartition.name.lower() == name.lower():
                    return PartitionPath(position, sub_position)
        return None

    def path_condition(self, path: PartitionPath) -> str | None:
        """Return the MySQL condition that selects the rows of a partition or subpartition, or None for KEY."""
        condition = self.partition_condition(path.position)
        if path.sub_position is None:
            return condition
        hashed = _hash_sql(self.sub_method, self.sub_expression, self.sub_count, path.sub_position)
        return hashed and f"({condition}) AND {hashed}"

    def partition_condition(self, position: int) -> str | None:
        """Return the MySQL condition that selects a partition's rows, or None for KEY."""
        values = self.partitions[position].values
        if self.kind == "RANGE":
            below = _less_than_sql(self.expression, values)
            if not position:
                return below or "TRUE"
            lower = _less_than_sql(self.expression, self.partitions[position - 1].values)
            return f"NOT {lower}" + (f" AND {below}" if below else "")
        if self.kind == "LIST":
            return _in_list_sql(self.expression, split_values(values))
        return _hash_sql(self.method, self.expression, len(self.partitions), position)

    def row_condition(self) -> str | None:
        """Return the condition under which a row fits some partition, or None if every row does."""
        if self.kind == "RANGE":
            return _less_than_sql(self.expression, self.partitions[-1].values)
        if self.kind == "LIST":
            return _in_list_sql(self.expression, [v for p in self.partitions for v in split_values(p.values)])
        return None


def split_values(text: str) -> list[str]:
    """Split a value list into literals or parenthesized rows of literals."""
    return [value.strip() for value in _VALUES.findall(text)]


def _hash_sql(method: str, expression: str, count: int, position: int) -> str | None:
    """Return SQL for the rows that `method` puts at `position` of `count`, or None for KEY."""
    # MySQL hashes NULL as the minimum BIGINT. Its manual says 0, which agrees for powers of two.
    if method == "HASH":
        return f"COALESCE(ABS(MOD({expression}, {count})), {2**63 % count}) = {position}"
    if method == "LINEAR HASH":
        mask = (1 << (count - 1).bit_length()) - 1
        # A hash beyond the last partition loses its highest bit.
        hashes = [str(n) for n in range(mask + 1) if (n if n < count else n & mask >> 1) == position]
        return f"COALESCE(({expression}) & {mask}, 0) IN ({', '.join(hashes)})"
    return None


def _less_than_sql(expression: str, values: str) -> str | None:
    """Return SQL for `expression` < `values` with NULL sorting first, or None if that is always true."""
    limits = split_values(values)
    bounded = limits.index(MAXVALUE) if MAXVALUE in limits else len(limits)
    if not bounded:
        return None
    if len(limits) == 1:
        return f"COALESCE(({expression}) < {limits[0]}, TRUE)"
    columns = expression.split(",")[:bounded]
    sign = "<" if bounded == len(limits) else "<="
    if bounded == 1:
        return f"COALESCE({columns[0]} {sign} {limits[0]}, TRUE)"
    return f"COALESCE(({', '.join(columns)}) {sign} ({', '.join(limits[:bounded])}), TRUE)"


def _in_list_sql(expression: str, values: list[str]) -> str:
    present = [value for value in values if value.upper() != "NULL"]
    operand = f"({expression})"
    condition = f"COALESCE({operand} IN ({', '.join(present)}), FALSE)" if present else "FALSE"
    return condition if len(present) == len(values) else f"({operand} IS NULL OR {condition})"
