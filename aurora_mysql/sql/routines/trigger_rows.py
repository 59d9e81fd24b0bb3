"""Gives a trigger the columns of NEW and OLD. Its frame has the stored values of those that the body names."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import lru_cache, partial

from aurora_mysql.catalog.model import HIDDEN_KEY, ColumnType, Table
from aurora_mysql.catalog.stored_programs import Trigger
from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.core._native import Frame
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Value

#: The row that the triggers of an event lack.
_MISSING_ROWS = {"INSERT": "old", "DELETE": "new"}
_get_converter = lru_cache(maxsize=256)(converter)


@dataclass(slots=True)
class TriggerRows:
    """`numbers` has the variable of each (row, column). `check_privilege` takes a privilege and a column."""

    table: Table
    trigger: Trigger
    numbers: Mapping[tuple[str, str], int]
    check_privilege: Callable[[str, str], None]

    def find_position(self, name: tuple[str, str]) -> int | None:
        """Return the column's position in the table, or None if the row or the column does not exist."""
        is_missing = name[0] == _MISSING_ROWS.get(self.trigger.event) or name[1].lower() == HIDDEN_KEY
        return None if is_missing else self.table.position.get(name[1].lower())

    def require_position(self, row: str, column: str) -> int:
        """Return the column's position in the table. Raises 1054, 1363."""
        if row == _MISSING_ROWS.get(self.trigger.event):
            raise mysql_error(ER.TRG_NO_SUCH_ROW_IN_TRG, row.upper(), f"on {self.trigger.event}")
        if (position := self.find_position((row, column))) is None:
            raise mysql_error(ER.BAD_FIELD_ERROR, column, row.upper())
        return position

    def resolve(self, row: str, column: str, frame: Frame, ctx: SessionContext) -> tuple[int, ColumnType, Value]:
        """Return a column's variable, type and value, with a TIMESTAMP in local time. Raises 1054, 1143, 1363."""
        kind = self.table.columns[self.require_position(row, column)].type
        self.check_privilege("SELECT", column)
        value = frame.get(number := self.numbers[row, column.lower()])
        if kind.name == "timestamp" and isinstance(value, dt.datetime):
            value = value.replace(tzinfo=dt.UTC).astimezone(ctx.settings.tzinfo).replace(tzinfo=None)
        return number, kind, value

    def check_assignment(self, column: str) -> int:
        """Return the position of a column of NEW that the trigger may assign. Raises 1054, 1143, 1362, 1363."""
        position = self.require_position("new", column)
        if self.trigger.timing != "BEFORE":
            raise mysql_error(ER.TRG_CANT_CHANGE_ROW, "NEW", "after ")
        self.check_privilege("UPDATE", column)
        return position

    def assign(self, column: str, value: Value, frame: Frame, ctx: SessionContext) -> None:
        definition, settings = self.table.columns[self.check_assignment(column)], ctx.settings
        number = self.numbers["new", column.lower()]
        get_converter = partial(
            _get_converter, definition, zone=settings.tzinfo, table=self.table.name, dates=settings.date_rules
        )
        try:
            frame.set(number, None if value is None else get_converter(strict=settings.strict)(value, 1, ctx.warn))
        except MySQLError:
            # As in MySQL, a handler finds the nearest valid value. The error replaces that value's warning.
            frame.set(number, get_converter(strict=False)(value, 1, lambda *_: None))
            raise
