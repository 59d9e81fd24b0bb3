"""Lowers the functions that encode bytes and format numbers."""

from __future__ import annotations

from aurora_mysql.sql.functions.scalar.encoding import ENCRYPTION_MODE
from aurora_mysql.sql.functions.scalar.formatting import NUMERAL
from aurora_mysql.sql.functions.scalar.network import PACKED_ADDRESS
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_blob,
    as_double,
    as_integer,
    as_number,
    as_string,
    as_unsigned,
    evaluate_once,
)
from aurora_mysql.sql.lower.duckdb.facts import WARN
from aurora_mysql.sql.lower.duckdb.functions.calls import COERCIONS, IMPLICIT_SQL, SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.size_guard import guard_packet_size
from aurora_mysql.sql.type_rules import types

COERCIONS[PACKED_ADDRESS] = lambda arg: arg.sql if arg.type.kind == "binary" else "CAST(NULL AS BLOB)"
COERCIONS[NUMERAL] = lambda arg: as_string(as_number(arg) if _is_bits(arg) else arg)
IMPLICIT_SQL[ENCRYPTION_MODE] = lambda call: (
    f"CAST({call.builder.param(lambda ctx, tx: ctx.settings.block_encryption_mode)} AS VARCHAR)"
)


def _is_bits(arg: TypedSql) -> bool:
    return arg.type.kind == "bit" or (arg.type.kind == "binary" and not arg.is_binary_string)


@lowers_call("aes_encrypt", "aes_decrypt")
def _lower_aes(call: SqlCall) -> str | None:
    # ECB ignores the vector, even if it is NULL.
    is_ecb = call.builder.settings.block_encryption_mode.endswith("-ecb")
    return call.udf_call(call.coerce(call.args[:2])) if is_ecb else None


@lowers_call("hex")
def _lower_hex(call: SqlCall) -> str:
    if call.args[0].type.numeric:
        number = call.args[0] if call.args[0].type.integral else TypedSql(as_integer(call.args[0]), types.INT)
        return f"hex({as_unsigned(number)})"

    def guarded(data: str) -> str:
        size = f"octet_length({data}) * 2"
        return guard_packet_size("hex", size, size, f"hex({data})")

    return evaluate_once(as_blob(call.args[0]), guarded)


@lowers_call("conv")
def _lower_conv(call: SqlCall) -> str | None:
    if not _is_bits(call.args[0]):
        return None
    # Bits have no digits to read, so the first base only has to be valid.
    numeral, from_base, to_base = call.coerce()
    return f"my_conv({numeral}, CASE WHEN abs(CAST({from_base} AS HUGEINT)) BETWEEN 2 AND 36 THEN 10 END, {to_base})"


lowers_call("bin")(lambda call: f"bin({as_unsigned(call.args[0])})" if call.args[0].type.integral else None)


@lowers_call("format")
def _lower_format(call: SqlCall) -> str:
    args = call.args
    value = as_number(args[0])
    if value.type.kind in ("double", "float"):
        # A DOUBLE is rounded half to even first: 0.25 becomes 0.2.
        value = TypedSql(f"my_round_double({as_double(value)}, greatest({as_integer(args[1])}, 0), TRUE)", types.DOUBLE)
    value = TypedSql(value.sql, value.type.with_all_digits(), facts=value.facts)
    locales = [TypedSql(f"my_known_locale(COALESCE({as_string(a)}, 'NULL'), {WARN})", types.STRING) for a in args[2:]]
    return call.udf_call(call.coerce([value, args[1], *locales]))
