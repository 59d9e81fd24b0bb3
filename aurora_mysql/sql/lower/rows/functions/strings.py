"""Spells the functions that build, trim and encode strings."""

from __future__ import annotations

from aurora_mysql.catalog.collations.charsets import WIDE_CHARSETS
from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bound_tree.calls import FunctionCall, PythonCall
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr, make_constant, share
from aurora_mysql.sql.bound_tree.operators import Case, Coalesce
from aurora_mysql.sql.bound_tree.predicates import Comparison
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, RestartInDuckDB, Run
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.functions.scalar.formatting import NUMERAL
from aurora_mysql.sql.functions.scalar.network import PACKED_ADDRESS
from aurora_mysql.sql.functions.scalar.strings import MAX_UNGUARDED_PADDING
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.functions.calls import (
    CONVERSIONS,
    build_declared,
    call_python,
    convert_arguments,
    find_body,
    row_rule,
)
from aurora_mysql.sql.lower.rows.nodes import call, require
from aurora_mysql.sql.lower.rows.operations import conversions
from aurora_mysql.sql.lower.rows.operations.casts import convert_charset
from aurora_mysql.sql.lower.rows.operations.conversions import (
    call_udf,
    compute,
    drop_branch_text,
    to_int,
    to_number,
    to_text,
)
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.registry import find_udf
from aurora_mysql.sql.udf.size_guard import is_too_long

CONVERSIONS[PACKED_ADDRESS] = lambda value: value if value.type.kind == "binary" else make_constant(None)


_QUOTED = str.maketrans({"\\": "\\\\", "'": "\\'", "\0": "\\0", "\x1a": "\\Z"})


def _to_numeral(value: Expr) -> Expr:
    is_bits = value.type.kind == "bit" or (value.type.kind == "binary" and isinstance(value, Constant))
    return to_text(to_number(value) if is_bits else value)


CONVERSIONS[NUMERAL] = _to_numeral


row_rule("bin")(lambda _, e: call_udf(e.type, "my_conv", *convert_arguments(e), 10, 2))


row_rule("oct")(lambda _, e: call_udf(e.type, "my_conv", *convert_arguments(e), 10, 8))


row_rule("space")(lambda _, e: call(e.type, opcodes.String.REPEAT, make_constant(" "), to_int(e.args[0])))


def _list_texts(e: FunctionCall) -> list[Expr]:
    require(e.type.kind != "binary")
    return [to_text(value) for value in e.args]


@row_rule("concat", "concat_ws")
def _build_concat(context: RowContext, e: FunctionCall) -> Expr:
    name, body = e.operation, find_body(e)
    assert body is not None

    def join(run: Run, *arguments: str | None) -> object:
        sizes = [len(text.encode()) for text in arguments if text is not None]
        if name == "concat_ws" and arguments[0] is not None:
            sizes[0] *= len(sizes) - 2
        return None if is_too_long(name, sum(sizes), warning_token(run.ctx, None)) else body.call(run, *arguments)

    opcode = opcodes.String.CONCAT if name == "concat" else opcodes.String.CONCAT_WS
    return call(e.type, opcode, *convert_arguments(e), fallback=PythonFunction(join))


@row_rule("upper", "lower")
def _build_case_change(_: RowContext, e: FunctionCall) -> Expr:
    (value,) = e.args
    if (value.type.collation or "").endswith("_turkish_ci"):
        letters = str.maketrans("i", "İ") if e.operation == "upper" else str.maketrans("I", "\u0131")
        text = conversions.compute(e.type, lambda given: given.translate(letters), value)
        return call_udf(e.type, f"my_{e.operation}", text)
    return value if value.type.kind == "binary" else build_declared(e)


@row_rule("conv")
def _build_conv(_: RowContext, e: FunctionCall) -> Expr:
    numeral, source, target = convert_arguments(e)
    if e.args[0].type.kind == "bit" or e.args[0].is_hex_number:
        # Bits have no digits to read, so the first base only has to be valid.
        source = conversions.compute(source.type, lambda base: 10 if 2 <= abs(base) <= 36 else None, source)
    return call_udf(e.type, "my_conv", numeral, source, target)


# The server reads no file for a client.
row_rule("load_file")(lambda _, e: conversions.compute(e.type, lambda _: None, *e.args))


@row_rule("lpad", "rpad")
def _build_padding(context: RowContext, e: FunctionCall) -> Expr:
    body = conversions.udf(f"my_{e.operation}", warns=True)

    def pad(run: Run, text: str, length: int, padding: str) -> object:
        if padding and length > MAX_UNGUARDED_PADDING:
            raise RestartInDuckDB  # only DuckDB's form checks the size of the result before building it
        return body.call(run, text, length, padding)

    opcode = opcodes.String.LPAD if e.operation == "lpad" else opcodes.String.RPAD
    return call(e.type, opcode, *convert_arguments(e), fallback=PythonFunction(pad))


row_rule("replace")(lambda context, e: call(e.type, opcodes.String.REPLACE, *_list_texts(e)))


row_rule("ascii")(lambda context, e: call(e.type, opcodes.String.ASCII, conversions.to_bytes(e.args[0])))


@row_rule("ord")
def _build_ord(_: RowContext, e: FunctionCall) -> Expr:
    (value,) = e.args
    if (codec := value.type.byte_codec) is not None:
        return call_udf(e.type, "my_first_code", value, codec)
    return call(e.type, opcodes.String.ASCII, value) if value.type.kind == "binary" else call_python(e)


@row_rule("char")
def _build_char(context: RowContext, e: FunctionCall) -> Expr:
    (charset,), join = e.keywords, find_udf("my_char")
    function = PythonFunction(lambda _, *codes: join(*codes), is_pure=True)
    if str(charset).lower() in WIDE_CHARSETS:  # each code is a character
        units = (PythonCall(types.BINARY, (to_int(value),), function=function) for value in e.args)
        texts = (Coalesce(e.type, (convert_charset(context, unit, charset), make_constant(""))) for unit in units)
        return call(e.type, opcodes.String.CONCAT, *texts)
    data = PythonCall(types.BINARY, tuple(map(to_int, e.args)), function=function)
    return data if e.type.kind == "binary" else convert_charset(context, data, charset)


@row_rule("quote")
def _build_quote(_: RowContext, e: FunctionCall) -> Expr:
    escaped, mark = compute(e.type, lambda text: text.translate(_QUOTED), *_list_texts(e)), make_constant("'")
    return Coalesce(e.type, (call(e.type, opcodes.String.CONCAT, mark, escaped, mark), make_constant("NULL")))


@row_rule("format")
def _build_format(_: RowContext, e: FunctionCall) -> Expr:
    value, decimals = e.args[0], to_int(e.args[1])
    number = drop_branch_text(value) if value.type.kind == "wide" else to_number(value)
    if number.type.kind == "double":  # it is rounded half to even first
        number = call_udf(
            types.DOUBLE, "my_round_double", number, compute(types.INT, max, decimals, make_constant(0)), 1
        )
    names = (Coalesce(types.STRING, (to_text(one), make_constant("NULL"))) for one in e.args[2:])
    locales = (call_udf(types.STRING, "my_known_locale", name, warns=True) for name in names)
    return share([decimals], call_udf(e.type, "my_format", conversions.to_stored_text(number), decimals, *locales))


@row_rule("st_geohash")
def _build_geohash(_: RowContext, e: FunctionCall) -> Expr:
    *point, length = e.args
    coordinates = map(conversions.to_bytes if len(point) == 1 else conversions.to_double, point)
    return call_udf(e.type, "my_spatial_varchar", e.operation, *coordinates, to_int(length))


@row_rule("trim", "ltrim", "rtrim")
def _build_trim(context: RowContext, e: FunctionCall) -> Expr:
    value, *removed = _list_texts(e)
    side = {"ltrim": "LEADING", "rtrim": "TRAILING"}.get(e.operation) or e.keywords[0]
    opcode = opcodes.String.trim(side != "TRAILING", side != "LEADING")
    return call(e.type, opcode, value, *(removed or [make_constant(" ")]))


@row_rule("elt")
def _build_elt(context: RowContext, e: FunctionCall) -> Expr:
    number = to_int(e.args[0])
    branches = (
        part
        for at, text in enumerate(_list_texts(e)[1:], 1)
        for part in (Comparison(types.BOOL, (number, make_constant(at)), operator="="), text)
    )
    return share([number], Case(e.type, (*branches, make_constant(None))))


@row_rule("hex")
def _build_hex(context: RowContext, e: FunctionCall) -> Expr:
    if (value := e.args[0]).type.numeric:
        return compute(e.type, "{:X}".format, conversions.to_bits(value if value.type.integral else to_int(value)))
    return call(e.type, opcodes.String.HEX, conversions.to_bytes(e.args[0]))


@row_rule("aes_encrypt", "aes_decrypt")
def _build_aes(context: RowContext, e: FunctionCall) -> Expr:
    mode, (data, key, *vector) = context.settings.block_encryption_mode, convert_arguments(e)
    # ECB ignores the vector, even if it is NULL.
    return call_udf(e.type, f"my_{e.operation}", data, key, "" if mode.endswith("-ecb") else vector[0], mode)
