"""Limit the strings that functions build: none may exceed a packet, and a query's strings may not exhaust memory.

DuckDB computes about 2,000 rows at once, and no machine can hold a string of many megabytes for each. So a function
checks here before it builds a long string. This is also where KILL QUERY stops a statement that builds one long string
after another.
"""

from __future__ import annotations

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.udf.diagnostics import conversion_warning, end_if_killed, find_max_packet_bytes
from aurora_mysql.sql.udf.registry import vector_udf
from aurora_mysql.util.system_memory import available_bytes

#: The default of max_allowed_packet, which is the longest string that a function may build.
MAX_RESULT_BYTES = 64 << 20
#: Strings up to this size need no check.
ORDINARY_TEXT = 1 << 20
#: The long strings of one vector may take this many bytes, and at most one part in this many of the free memory.
_MAX_VECTOR_BYTES, _MEMORY_DIVISOR = 2 << 30, 4


def is_too_long(function: str, size: int, token: int) -> bool:
    """Return True, and warn the session of `token`, if a result of `size` bytes must be NULL instead.

    Raises:
        MySQLError: 1317 if the statement was killed; 1041 if there is not enough memory.
    """
    if size > get_max_result_bytes(token):
        return _warn_too_long(function, token)
    if size > ORDINARY_TEXT:
        end_if_killed(token)
        check_memory(size)
    return False


def get_max_result_bytes(token: int) -> int:
    return find_max_packet_bytes(token) or MAX_RESULT_BYTES


def _warn_too_long(function: str, token: int) -> bool:
    message = f"Result of {function}() was larger than max_allowed_packet ({get_max_result_bytes(token)}) - truncated"
    conversion_warning(token, ER.WARN_ALLOWED_PACKET_OVERFLOWED, message)
    return True


@vector_udf("my_fits", ["VARCHAR", "BIGINT", "BIGINT"], "BOOLEAN")
def fits(functions: pa.ChunkedArray, sizes: pa.ChunkedArray, tokens: pa.ChunkedArray) -> pa.Array:
    """Return the negation of `is_too_long` for a vector of results, which are in memory at the same time."""
    function, token = functions[0].as_py(), tokens[0].as_py()
    end_if_killed(token)
    byte_counts = np.asarray(sizes.combine_chunks().fill_null(0))
    is_short = byte_counts <= get_max_result_bytes(token)
    for _ in range(len(byte_counts) - int(is_short.sum())):
        _warn_too_long(function, token)
    check_memory(int(byte_counts[is_short].sum()))
    return pa.array(is_short)


@vector_udf("my_times", ["VARCHAR", "BIGINT", "BIGINT", "BIGINT"], "BIGINT")
def times(
    functions: pa.ChunkedArray, counts: pa.ChunkedArray, sizes: pa.ChunkedArray, tokens: pa.ChunkedArray
) -> pa.Array:
    """Return how often to repeat strings of `sizes` bytes: `counts`, at least 0, or NULL if the result is too long."""
    too_many = get_max_result_bytes(tokens[0].as_py()) + 1
    count = pc.min_element_wise(pc.max_element_wise(counts, 0, skip_nulls=False), too_many, skip_nulls=False)
    size = pc.multiply(count, sizes)
    return pc.if_else(fits(functions, size, tokens), count.combine_chunks(), None)


@vector_udf("my_replace_fits", ["BIGINT", "BIGINT", "BIGINT", "BIGINT", "BIGINT"], "BOOLEAN")
def replace_fits(
    whole: pa.ChunkedArray, rest: pa.ChunkedArray, old: pa.ChunkedArray, new: pa.ChunkedArray, tokens: pa.ChunkedArray
) -> pa.Array:
    """Apply `fits` to REPLACE, given the sizes of the string, of the string without its matches, and of `old` and
    `new`.
    """
    sizes = [np.asarray(column.combine_chunks().fill_null(0)) for column in (whole, rest, old, new)]
    result_sizes = sizes[0] + (sizes[0] - sizes[1]) // np.maximum(sizes[2], 1) * (sizes[3] - sizes[2])
    return fits(pa.chunked_array([["replace"]]), pa.chunked_array([result_sizes]), tokens)


@vector_udf("my_room", ["BIGINT", "BIGINT"], "BOOLEAN")
def has_memory(sizes: pa.ChunkedArray, tokens: pa.ChunkedArray) -> pa.Array:
    """Return True for each row. Raises 1317 if the statement was killed, 1041 if memory is too short for `sizes`."""
    end_if_killed(tokens[0].as_py())
    if pc.sum(sizes, min_count=0).as_py() > available_bytes() // _MEMORY_DIVISOR:
        raise mysql_error(ER.OUT_OF_RESOURCES)
    return pa.array(np.ones(len(sizes), dtype=bool))


def check_memory(size: int) -> None:
    """Raise 1041 if `size` bytes are not available."""
    if size > min(_MAX_VECTOR_BYTES, available_bytes() // _MEMORY_DIVISOR):
        raise mysql_error(ER.OUT_OF_RESOURCES)
