"""Encode single values and DuckDB's results as the server does."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.session.mysql.protocol.results import Buffer, ResultEncoder
from aurora_mysql.sql.result import ResultColumn, make_batch_encoder

UTF8 = "utf8mb4_0900_ai_ci"


def column_encoder(column: ResultColumn, collation: str = UTF8, *, binary: bool = False) -> Callable[[Any], bytes]:
    """Return a function that encodes one value, without the packet header and the NULL bitmap."""
    encoder = ResultEncoder([column], collation)
    return lambda value: encoder.encode_rows([(value,)], 0, binary=binary)[0][6 if binary else 4 :]


def encode_both_ways(duck: Any, sql: str, columns: list[ResultColumn], *, binary: bool = False) -> tuple[bytes, bytes]:
    """Return a query's row packets, numbered from 254, as encoded from Arrow batches and from Python values."""
    encoder, encode_batch = ResultEncoder(columns, UTF8), make_batch_encoder(columns, is_binary=binary)
    packets: list[Buffer] = []
    sequence = 254
    for batch in duck.sql(sql).to_arrow_reader(700):
        for part in (batch[:1], batch[1:]):  # The arrays of the second part have an offset.
            sequence = encoder.encoded_rows(encode_batch(part), sequence, packets)
    from_values, following = encoder.encode_rows(fetch_all(duck.execute(sql)), 254, binary=binary)
    assert following == sequence
    return b"".join(packets), from_values
