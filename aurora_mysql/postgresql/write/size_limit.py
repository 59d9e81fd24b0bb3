"""Limit the memory of the rows that one write keeps as Python values."""

from __future__ import annotations

from aurora_mysql.postgresql.errors import PgError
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
