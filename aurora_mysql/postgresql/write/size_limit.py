"""Limit the memory of rows that can't spill: those of locking queries, of writes in WITH, and of postponed checks."""

from __future__ import annotations

from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.util.system_memory import memory_bytes

MAX_WRITE_BYTES = memory_bytes() // 4
#: The memory of a row with its lock, and of a value as a Python object, apart from its text.
_ROW_BYTES, _OBJECT_BYTES = 700, 80
#: The text of a value is in the write set and in the redo record.
_TEXT_COPIES = 2


class SizeLimit:
    """Estimates the size of a statement's rows. Each method raises 54000 once it exceeds the limit."""

    _size_bytes = 0

    def add_text(self, size_bytes: int) -> None:
        self._add(size_bytes * _TEXT_COPIES)

    def add_rows(self, count: int, width: int) -> None:
        self._add(count * (_ROW_BYTES + width * _OBJECT_BYTES))

    def _add(self, size_bytes: int) -> None:
        self._size_bytes += size_bytes
        if self._size_bytes > MAX_WRITE_BYTES:
            message = f"the rows of this statement need more than {MAX_WRITE_BYTES >> 20} MiB of memory"
            raise PgError("54000", message, hint="Write them in several transactions.")


def check_postponed_size(ctx: SessionContext) -> None:
    """Raise 54000 if the violated foreign keys that wait for their check take too much memory."""
    if ctx.postponed_keys:
        SizeLimit().add_rows(len(ctx.postponed_keys), 1)
