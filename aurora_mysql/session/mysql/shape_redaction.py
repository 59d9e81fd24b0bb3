"""Turns a client's command into a sample that may be stored, which has fillers for the strings that no plan needs."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.catalog.engine_versions import EngineVersion
from aurora_mysql.session.mysql.native_lookup import FLAGS_OFFSET, PARAMETERS_OFFSET
from aurora_mysql.session.mysql.protocol import constants
from aurora_mysql.session.mysql.protocol.binary_encoding import read_parameters
from aurora_mysql.session.mysql.protocol.wire import Reader, lenenc_bytes
from aurora_mysql.sql.context.shape_list import Sample, Shape, hash_pattern, hash_value
from aurora_mysql.sql.native.folded_statements import ClientCommand
from aurora_mysql.sql.parse.mode_rewrite import normalize_names
from aurora_mysql.sql.parse.tokens.fillers import Fillers, fill_statement
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.warm_up.needed_strings import NeededStrings

#: A zero date of these types is read as a string, but is not sent as one.
_DATE_TYPES = (constants.TYPE_DATE, constants.TYPE_NEWDATE, constants.TYPE_DATETIME, constants.TYPE_TIMESTAMP)
#: A bitmap without NULL, and the flag that no types follow.
_BEFORE_ONE_VALUE = b"\0\0"


def redact_shape(shape: Shape, needed: NeededStrings, mode: SqlMode, version: EngineVersion, codec: str) -> Shape:
    """Return the shape with fillers. Its hashes are computed again, so that they can't confirm a guessed string."""
    fillers, original = Fillers(), shape.sample
    sample = original._replace(
        sql=fill_statement(original.sql, mode, version, fillers, needed.has),
        execution=_fill_execution(original, fillers, needed, codec),
    )
    if sample == original:
        return replace(shape, is_redacted=True)
    sql = normalize_names(sample.sql, mode)
    folded = make_command(sample._replace(sql=sql)).fold(None) if sample.is_folded else None
    pattern = hash_pattern(sample.session.database, sql if folded is None else folded.sample)
    values = (sample.types, _get_null_bitmap(sample)) if folded is None else ()
    shape_id = hash_value((tuple(sample.session), pattern, bool(sample.execution), values, needed.variant))
    return replace(shape, id=shape_id, pattern=pattern, sample=sample, is_redacted=True)


def make_command(sample: Sample) -> ClientCommand:
    types = b"".join([code.to_bytes(2, "little") for code in sample.types])
    execution = (sample.execution[FLAGS_OFFSET:], types) if sample.execution else None
    return ClientCommand(sample.sql.encode(errors="surrogateescape"), execution)


def _get_null_bitmap(sample: Sample) -> bytes:
    return sample.execution[PARAMETERS_OFFSET : PARAMETERS_OFFSET + (len(sample.types) + 7) // 8]


def _fill_execution(sample: Sample, fillers: Fillers, needed: NeededStrings, codec: str) -> bytes:
    """Return a COM_STMT_EXECUTE packet with fillers, and without any bytes after its last value."""
    if not sample.types:
        return sample.execution[:PARAMETERS_OFFSET]
    bitmap = _get_null_bitmap(sample)
    nulls = int.from_bytes(bitmap, "little")
    offset = PARAMETERS_OFFSET + len(bitmap)
    offset += 1 + (2 * len(sample.types) if sample.execution[offset] else 0)
    parts = [sample.execution[:offset]]
    for code in [code for at, code in enumerate(sample.types) if not nulls >> at & 1]:
        reader = Reader(_BEFORE_ONE_VALUE + sample.execution[offset:])
        (value,), _ = read_parameters(reader, 1, (code,), {}, codec)
        encoded = reader.data[len(_BEFORE_ONE_VALUE) : reader.pos]
        offset += len(encoded)
        if isinstance(value, str | bytes) and code & 0xFF not in _DATE_TYPES and not needed.has(value):
            encoded = lenenc_bytes(
                fillers.fill_text(value).encode() if isinstance(value, str) else fillers.fill_bytes(value)
            )
        parts.append(encoded)
    return b"".join(parts)
