"""Choose how worker threads encode a query's rows, for the text or the binary protocol."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from aurora_mysql.engine.transaction.queries import STREAM_BATCH_ROWS
from aurora_mysql.sql.result import EncodedRows, ResultColumn
from aurora_mysql.sql.run.encoding.binary_rows import pack_structs, row_struct
from aurora_mysql.sql.run.encoding.text_rows import pack, row_projections

#: Rows per batch (about a megabyte) if no column is very wide.
PACKED_BATCH_ROWS = 8192
#: Protocol types of columns whose values may be very long: TEXT, BLOB, JSON.
_WIDE_TYPES = (252, 245, 255)


@dataclass(frozen=True, slots=True)
class RowEncoder:
    """The projection and encoder for :func:`aurora_mysql.engine.transaction.queries.query_projected`."""

    project: Callable[[list[str]], Sequence[str] | None]
    finish: Callable[[Any], EncodedRows]
    batch_rows: int


def choose_encoder(columns: Sequence[ResultColumn], *, binary: bool) -> RowEncoder:
    wide = any(column.type_code in _WIDE_TYPES for column in columns)
    batch_rows = STREAM_BATCH_ROWS if wide else PACKED_BATCH_ROWS
    if binary:
        return RowEncoder(partial(row_struct, columns), partial(pack_structs, columns=columns), batch_rows)
    return RowEncoder(partial(row_projections, columns), partial(pack, width=len(columns)), batch_rows)
