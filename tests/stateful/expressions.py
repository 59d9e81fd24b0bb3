"""Generate values, conditions and orderings over a table."""

from __future__ import annotations

import random
from collections.abc import Sequence

from tests.stateful.schema import Column, Schema, Table
from tests.stateful.values import (
    LITERALS,
    NO_PAD_STRINGS,
    NUMERIC_FAMILIES,
    PAD_SPACE_STRINGS,
    SIGNED_LITERALS,
    UNICODE_STRINGS,
    family_of,
)

#: Triggers and stored programs write to this table. It has no key, so the order of their writes doesn't matter.
AUDIT_TABLE = "audit"
#: The table with thousands of rows, in the scripts that have one.
LARGE_TABLE = "large"
#: A view over a join has a column whose name starts with this letter.
JOINED_COLUMN_PREFIX = "y"
#: A view's column that calls a function has this prefix. All its rows have the same value.
FUNCTION_COLUMN_PREFIX = "Value"


def has_function_column(table: Table) -> bool:
    return any(map(is_function_column, table.columns))


def is_function_column(name: str) -> bool:
    return name.lower().startswith(FUNCTION_COLUMN_PREFIX.lower())


def _list_searchable(table: Table) -> list[str]:
    """Return the columns for conditions and orders. There, the plan would decide whether a failing function runs."""
    return [name for name in table.columns if not is_function_column(name)]


class Expressions:
    """Generate the parts of statements. The other generators share one instance, and with it the random state."""

    def __init__(self, seed: int, *, targets_core: bool = False) -> None:
        self.random = random.Random(seed)
        #: Prefer the tables and statements that the native core covers (see docs/reference/executors.md).
        self.targets_core = targets_core
        self.schema: Schema = {}
        #: Variables of the stored program that is being generated, by type family.
        self.variables: dict[str, Sequence[str]] = {}
        #: The literals that this script adds to the usual strings.
        self.special_strings: Sequence[str] = ()

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def pick[T](self, options: Sequence[T]) -> T:
        return self.random.choice(options)

    def pick_some[T](self, options: Sequence[T], max_count: int) -> list[T]:
        return self.random.sample(options, self.random.randint(1, min(max_count, len(options))))

    def pick_weighted[T](self, weights: dict[T, float]) -> T:
        return self.random.choices(list(weights), list(weights.values()))[0]

    @property
    def base_tables(self) -> list[Table]:
        return [table for table in self.schema.values() if not table.is_view and table.name != AUDIT_TABLE]

    def pick_column(self, table: Table) -> Column:
        """Return a column, with a preference for those that lead an index, unless DuckDB should search the table."""
        leading, names = [index.columns[0] for index in table.indexes.values()], _list_searchable(table)
        if table.name == LARGE_TABLE and self.chance(0.85):
            return table.columns[self.pick([name for name in names if name not in leading])]
        return table.columns[self.pick(leading if leading and self.chance(0.7) else names)]

    def pick_comparable(self, table: Table, column: Column) -> Column | None:
        """Return a column of `table` that compares with `column` without a conversion."""
        kind = (family_of(column), column.collation)
        options = [other for other in table.columns.values() if (family_of(other), other.collation) == kind]
        return self.pick(options) if options else None

    def valid_literal(self, column: Column) -> str:
        family = family_of(column)
        # A variable gives way in a conflict (program-variable-collation), and a handler may hide MySQL's error.
        has_default_collation = not column.collation or column.collation == "utf8mb4_0900_ai_ci"
        if family in self.variables and has_default_collation and self.chance(0.3):
            return self.pick(self.variables[family])
        return self.pick(self.list_valid_literals(column))

    def list_valid_literals(self, column: Column) -> tuple[str, ...]:
        family, type_ = family_of(column), column.full_type
        is_no_pad = "0900" in type_ or "COLLATE" not in type_
        unfit = (PAD_SPACE_STRINGS if is_no_pad else NO_PAD_STRINGS) + (UNICODE_STRINGS if "latin1" in type_ else ())
        special = [one for one in self.special_strings if one not in unfit]
        return (*LITERALS[family].valid, *(special if family == "string" else ()))

    def respell(self, name: str) -> str:
        return self.pick((name, name, name.upper(), name.lower()))

    def stored_value(self, column: Column) -> str:
        """Return a value to write. A few of them are invalid for the column."""
        if column.auto_increment and self.chance(0.5):
            return self.pick(("NULL", "NULL", "0"))
        if self.chance(0.1 if column.nullable else 0.01):
            return "NULL"
        if family_of(column) in SIGNED_LITERALS and not column.auto_increment and self.chance(0.15):
            return self.pick(SIGNED_LITERALS[family_of(column)])
        return self.pick(LITERALS[family_of(column)].unusual) if self.chance(0.05) else self.valid_literal(column)

    def new_value(self, column: Column, prefix: str = "") -> str:
        """Return the right side of an assignment, which may use the column's old value."""
        name, family = prefix + column.name, family_of(column)
        if family in NUMERIC_FAMILIES and self.chance(0.5):
            return self.pick((f"{name} + 1", f"{name} + 1", f"{name} + 10", f"{name} * 2", f"IFNULL({name}, 0)"))
        if family == "string" and self.chance(0.3):
            # A part of a special string could be one of those that values.py leaves out.
            shorter = f"LOWER({name})" if self.special_strings else f"LEFT({name}, 1)"
            return self.pick((f"CONCAT({name}, 'a')", f"UPPER({name})", shorter))
        return self.stored_value(column)

    def comparison(self, table: Table, prefix: str = "") -> str:
        column = self.pick_column(table)
        one, other = self.valid_literal(column), self.valid_literal(column)
        tests = {f"= {one}": 8, f"IN ({one}, {other})": 2, f"<> {one}": 1, f"<=> {one}": 0.5, "IS NULL": 0.5}
        if family_of(column) not in ("enum", "set"):
            tests |= {f"> {one}": 1.5, f"<= {one}": 1.5, f"BETWEEN {one} AND {other}": 1}
        if family_of(column) == "string" and self.special_strings and one.startswith("'"):
            tests |= {f"LIKE {one[:-1]}%'": 1, f"LIKE '%{one[1:]}": 0.5}
        return f"{prefix}{column.name} {self.pick_weighted(tests)}"

    def condition(self, table: Table, prefix: str = "", *, subqueries: bool = True) -> str:
        if subqueries and self.chance(0.02 if table.is_view else 0.15) and (test := self._subquery_test(table, prefix)):
            return test
        first = self.comparison(table, prefix)
        return f"{first} {self.pick(('AND', 'OR'))} {self.comparison(table, prefix)}" if self.chance(0.2) else first

    def _subquery_test(self, table: Table, prefix: str) -> str | None:
        others = [other for other in self.base_tables if other.name != table.name]
        if not others:
            return None
        other, column = self.pick(others), self.pick_column(table)
        source, match = f"{other.name} s", self.pick_comparable(other, column)
        negation, outer = self.pick(("", "NOT ")), f"{prefix or table.name + '.'}{column.name}"
        tests = [f"{negation}EXISTS (SELECT 1 FROM {source} WHERE {self.comparison(other, 's.')})"]
        if match is not None:
            tests += [
                f"{negation}EXISTS (SELECT 1 FROM {source} WHERE s.{match.name} = {outer})",
                f"{outer} {negation}IN (SELECT s.{match.name} FROM {source} WHERE {self.comparison(other, 's.')})",
            ]
            if family_of(match) in NUMERIC_FAMILIES:
                tests.append(f"{outer} < (SELECT MAX(s.{match.name}) FROM {source})")
        return self.pick(tests)

    def primary_key_condition(self, table: Table) -> str:
        return " AND ".join(f"{name} = {self.valid_literal(table.columns[name])}" for name in table.primary_key)

    def total_order(self, table: Table, prefix: str = "") -> str:
        """Return an ORDER BY clause under which only identical rows tie, so that no server has a choice."""
        terms = [prefix + name for name in table.primary_key] or [
            f"HEX({prefix}{column.name})" if family_of(column) == "string" else prefix + column.name
            for column in map(table.columns.__getitem__, _list_searchable(table))
        ]
        if table.name == LARGE_TABLE and table.primary_key and self.chance(0.8):
            terms = [f"HEX({term})" for term in terms]  # The row executor would read the primary key in order.
        direction = self.pick(("", "", " DESC"))
        return " ORDER BY " + ", ".join(term + direction for term in terms)

    def join(self, table: Table, kind: str = "JOIN") -> tuple[str, Table] | None:
        """Return `table` as x joined to some table as y, and that table. Return None if no columns are comparable."""
        other, column = self.pick(self.base_tables), self.pick_column(table)
        match = self.pick_comparable(other, column)
        # After an UPDATE of all rows, another join of the large table with itself would have millions of rows.
        if match is None or (table.name == other.name == LARGE_TABLE and table.primary_key != [match.name]):
            return None
        return f"{table.name} x {kind} {other.name} y ON y.{match.name} = x.{column.name}", other
