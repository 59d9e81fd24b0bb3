"""The DuckDB function through which a query has the mirror compute an expression, a vector of rows at a time."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import duckdb
import pyarrow as pa

from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.translate.context import CALL_FUNCTION, Call, Translation

#: The most input for one result, which for an aggregate is the whole group.
MAX_INPUT_CHARS = 64 << 20
_REQUEST_CHARS = 1 << 20
#: Where the size and the value are in a DataRow with one column. Only NULL has a negative size.
_SIZE_OFFSET, _VALUE_OFFSET = 7, 11

#: The translations whose queries are running, by id.
RUNNING: dict[int, Translation] = {}


class MirrorCallError(Exception):
    """A call has failed. The cause is in `Translation.failure`."""


def bootstrap(connection: duckdb.DuckDBPyConnection) -> None:
    parameters = ["BIGINT", "INTEGER", "VARCHAR"]
    connection.create_function(CALL_FUNCTION, _call_mirror, parameters, "BLOB", type="arrow", null_handling="special")


def _call_mirror(translation_ids: pa.Array, call_numbers: pa.Array, inputs: pa.Array) -> pa.Array:
    if not len(inputs):
        return pa.array([], pa.binary())
    translation = RUNNING[translation_ids[0].as_py()]
    call = list(translation.calls)[call_numbers[0].as_py()]
    distinct = inputs.combine_chunks().dictionary_encode()
    try:
        requests = split_requests(distinct.dictionary.to_pylist())
        results = [result for request in requests for result in _compute(translation, call, request)]
    except (PgError, MySQLError) as error:
        translation.failure = error
        raise MirrorCallError from None
    return pa.array(results, pa.large_binary()).take(distinct.indices)


def split_requests(inputs: Sequence[str]) -> Iterator[str]:
    """Join JSON values to arrays of a bounded size."""
    start = chars = 0
    for end, text in enumerate(inputs, 1):
        if len(text) > MAX_INPUT_CHARS:
            message = f"the input of a function or aggregate exceeds {MAX_INPUT_CHARS >> 20} MiB"
            raise PgError("54000", message, hint="Use smaller groups. To sum quotients, round them first.")
        chars += len(text)
        if chars >= _REQUEST_CHARS or end == len(inputs):
            yield f"[{','.join(inputs[start:end])}]"
            start, chars = end, 0


def _compute(translation: Translation, call: Call, request: str) -> list[bytes | None]:
    if translation.ctx.kill_query or translation.id not in RUNNING:
        raise mysql_error(ER.QUERY_INTERRUPTED)
    with translation.scan_lock:
        translation.mirror.is_in_scan = True
        try:
            rows = translation.mirror.query_blocking(call.sql, [request], [types.JSONB], [call.result_format]).data_rows
        finally:
            translation.mirror.is_in_scan = False
    values = [None if row[_SIZE_OFFSET] == 0xFF else row[_VALUE_OFFSET:] for row in rows]
    return values if call.finish is None else [None if value is None else call.finish(value) for value in values]
