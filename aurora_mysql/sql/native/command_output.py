"""Chooses how the core encodes a query's values, given the column definitions that the client receives."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from mysql_mimic.types import ColumnType as WireType

from aurora_mysql.core.programs.commands import Output
from aurora_mysql.sql.context.fallback_reasons import PythonReason, require
from aurora_mysql.sql.result import ResultColumn
from aurora_mysql.sql.result_types import NOT_FIXED, ZEROFILL


class ResultFormat(Protocol):
    """Describes the results that a kind of session receives. Equal formats have the same hash."""

    @property
    def charset(self) -> str: ...

    def encode_header(self, columns: Sequence[ResultColumn]) -> tuple[bytes, int]: ...

    def __hash__(self) -> int: ...


def describe_output(columns: Sequence[ResultColumn], text_results: frozenset[int], *, is_binary: bool) -> Output:
    """Return the encoding of a query's rows. A DECIMAL among its `text_results` has a scale of its own in each row."""
    for column in columns:
        code = column.type_code
        require(code == WireType.YEAR or not column.flags & ZEROFILL, PythonReason.DATA_TYPE)
        require(code not in (WireType.FLOAT, WireType.DOUBLE) or column.decimals == NOT_FIXED, PythonReason.DATA_TYPE)
    formats = [column.value_format for column in columns]
    return {"columns": formats, "text_results": sorted(text_results), "is_binary": is_binary}
