"""Compute and check the child rows that ON UPDATE CASCADE and SET NULL change."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal, NoReturn

from aurora_mysql.catalog.model import Column, ForeignKey, Table
from aurora_mysql.catalog.values.converters import Converter, converter, render_key
from aurora_mysql.catalog.values.zero_date import ANY_DATE
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import find_unique
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.dml.rows.multi_valued_keys import refuse_shared_elements
from aurora_mysql.sql.dml.rows.table_writer import TableWriter
from aurora_mysql.sql.expressions.truth import is_true
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.syntax.ddl.stored_expressions import referenced_columns

Rule = Literal["type", "null", "unique", "check"]


class CascadeViolation(MySQLError):
    """A cascade would store `row` in `child` against a `rule` of the column, index or CHECK constraint `name`."""

    child: Table
    row: Row
    rule: Rule
    name: str


def is_checked(child: Table, fk: ForeignKey) -> bool:
    """Return True if an enforced CHECK constraint of `child` reads a column of `fk`."""
    columns = {name.lower() for name in fk.columns}
    return any(check.enforced and columns & referenced_columns(check.expression) for check in child.checks)


def make_child_converter(column: Column) -> Converter:
    """Return the converter from a parent's stored value to the child's `column`, whatever the session's settings."""
    return converter(column, strict=True, dates=ANY_DATE)


class ChildUpdate:
    """Applies the action of `fk` to rows of `child`. `build_error` gives the error for a value that doesn't fit."""

    def __init__(
        self, plan_ctx: PlanContext, parent: Table, child: Table, fk: ForeignKey, build_error: Callable[[], MySQLError]
    ) -> None:
        self._parent, self._child, self._build_error = parent, child, build_error
        self._writer = TableWriter(child, plan_ctx)
        self._positions = [child.position[name.lower()] for name in fk.columns]
        #: The converters of the columns whose type differs from the parent's, by position.
        self._converters = {
            at: make_child_converter(child.columns[at])
            for at, name in zip(self._positions, fk.ref_columns, strict=True)
            if child.columns[at].type != parent.columns[parent.position[name.lower()]].type
        }

    async def apply(
        self, ctx: SessionContext, tx: Transaction, parent_row: Row, row: Row, values: Sequence[Value]
    ) -> Row:
        """Return `row` with `values` in the columns of the key. Nothing is written.

        Raises:
            MySQLError: a :class:`CascadeViolation`, 1062 in a multi-valued index, or the error of a generated column.
        """
        changed = list(row)
        for at, value in zip(self._positions, values, strict=True):
            changed[at] = value
        for at in self._positions:
            changed[at] = self._store(at, tuple(changed))
        image = await self._writer.generate(tuple(changed), ctx, tx)
        if not ctx.origin_server_id:  # The source of a replicated change has already accepted the row.
            await self._evaluate_checks(ctx, tx, row, image)
        await self._refuse_duplicates(tx, parent_row, row, image)
        return image

    def _store(self, at: int, row: Row) -> Value:
        column, value = self._child.columns[at], row[at]
        if value is None and not column.nullable:
            self._refuse(self._build_error(), row, "null", column.name)
        if value is None or at not in self._converters:
            return value
        try:
            stored: Value = self._converters[at](value, 1, lambda *_: None)
        except MySQLError:
            self._refuse(self._build_error(), row, "type", column.name)
        # A shortened or rounded value would no longer reference the parent.
        expected = value.rstrip(" ") if isinstance(value, str) and column.type.name == "char" else value
        if type(stored) is type(value) and stored != expected:
            self._refuse(self._build_error(), row, "type", column.name)
        return stored

    async def _evaluate_checks(self, ctx: SessionContext, tx: Transaction, row: Row, image: Row) -> None:
        """Raise 3819 if a CHECK that reads a changed column is false. A table with a foreign key has no partitions."""
        for name, errno, expression in self._writer.checks:
            if any(row[at] != image[at] for at in expression.reads):
                value = await expression.evaluate(image, (), ctx, tx)
                if value is not None and not is_true(value):
                    self._refuse(mysql_error(errno, name), image, "check", name)

    async def _refuse_duplicates(self, tx: Transaction, parent_row: Row, row: Row, image: Row) -> None:
        writer, parent = self._writer, self._parent
        await refuse_shared_elements(writer.multi_valued, tx, row, image)
        for index in writer.unique:
            values = writer.get_index_values(index, image)
            if values == writer.get_index_values(index, row):
                continue
            conflict = await find_unique(tx, self._child, index, values)
            if conflict is not None and conflict != row:
                record = render_key([parent_row[at] for at in parent.key_positions])
                error = mysql_error(1761, parent.name, record, self._child.name, index.name)
                self._refuse(error, image, "unique", index.name)

    def _refuse(self, error: MySQLError, row: Row, rule: Rule, name: str) -> NoReturn:
        violation = CascadeViolation(error.errno, error.sqlstate, error.message)
        violation.child, violation.row, violation.rule, violation.name = self._child, row, rule, name
        raise violation
