"""Converts and refuses the child rows that ON UPDATE CASCADE and SET NULL change."""

from __future__ import annotations

from typing import Literal

from aurora_mysql.catalog.model import ForeignKey, Index, Table
from aurora_mysql.catalog.values.converters import converter, render_key
from aurora_mysql.catalog.values.zero_date import ANY_DATE
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter

Rule = Literal["type", "null", "unique", "check"]


class CascadeViolation(MySQLError):
    """A cascade would store `row` in `child` against a `rule` of the column, index or CHECK constraint `name`."""

    child: Table
    row: Row
    rule: Rule
    name: str


def store_values(parent: Table, child: Table, fk: ForeignKey, row: Row, error: MySQLError) -> Row:
    """Return `row`, which has a parent's values, as `child` stores it. Raises a violation like `error` if it can't."""
    stored = list(row)
    for name, referenced in zip(fk.columns, fk.ref_columns, strict=True):
        at = child.position[name.lower()]
        column, value = child.columns[at], row[at]
        if value is None and not column.nullable:
            raise _build_violation(error, child, row, "null", column.name)
        if value is None or column.type == parent.columns[parent.position[referenced.lower()]].type:
            continue
        try:
            stored[at] = converter(column, strict=True, dates=ANY_DATE)(value, 1, lambda *_: None)
        except MySQLError:
            raise _build_violation(error, child, row, "type", column.name) from None
        # A shortened or rounded value would no longer reference the parent.
        expected = value.rstrip(" ") if isinstance(value, str) and column.type.name == "char" else value
        if type(stored[at]) is type(value) and stored[at] != expected:
            raise _build_violation(error, child, row, "type", column.name)
    return tuple(stored)


async def check(writer: TableWriter, number: int, row: Row, ctx: SessionContext, tx: Transaction) -> None:
    """Raise a violation if a child's CHECK constraint is false."""
    name, errno, _ = writer.checks[number]
    try:
        await writer.check(number, row, ctx, tx)
    except MySQLError as error:
        if error.errno != errno:
            raise
        raise _build_violation(error, writer.table, row, "check", name) from None


def build_duplicate_error(parent: Table, parent_row: Row, child: Table, index: Index, row: Row) -> CascadeViolation:
    record = render_key([parent_row[at] for at in parent.key_positions])
    error = mysql_error(ER.FOREIGN_DUPLICATE_KEY_WITH_CHILD_INFO, parent.name, record, child.name, index.name)
    return _build_violation(error, child, row, "unique", index.name)


def _build_violation(error: MySQLError, child: Table, row: Row, rule: Rule, name: str) -> CascadeViolation:
    violation = CascadeViolation(error.errno, error.sqlstate, error.message)
    violation.child, violation.row, violation.rule, violation.name = child, row, rule, name
    return violation
