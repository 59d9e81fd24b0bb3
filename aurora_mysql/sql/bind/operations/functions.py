"""Binds the calls of scalar functions: to an opcode for the common ones, and to their Python bodies for the others."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from aurora_mysql.catalog.collations.keys import has_plain_ascii, is_language_collation
from aurora_mysql.sql.bind.operations import conversions, dates
from aurora_mysql.sql.bind.operations.comparisons import compare
from aurora_mysql.sql.bind.operations.conversions import conform, convert, to_double, to_int, to_json, to_text, udf
from aurora_mysql.sql.bind.operations.nodes import (
    call,
    constant,
    get_operand,
    is_null,
    logic,
    make_opcode,
    python,
    relabel,
    require,
    share,
)
from aurora_mysql.sql.bind.operations.operators import bind_branches, bind_modulo, get_signedness, to_operands
from aurora_mysql.sql.bind.operations.site import Site
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.tree import Expr, PythonFunction, Run
from aurora_mysql.sql.functions import parameters
from aurora_mysql.sql.functions.registry import Function, Volatility
from aurora_mysql.sql.functions.scalar.information import store_insert_id
from aurora_mysql.sql.functions.scalar.string_search import (
    find_locate_collation,
    find_search_collation,
    find_set_definition,
    is_sensitive_language,
)
from aurora_mysql.sql.lower.duckdb.comparison_keys import is_ci
from aurora_mysql.sql.lower.duckdb.parameters import warning_token
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.registry import find_udf
from aurora_mysql.sql.udf.size_guard import is_too_long

_CONVERSIONS: dict[parameters.Parameter, Callable[[Expr], Expr]] = {
    parameters.STRING: to_text,
    parameters.BYTES: conversions.to_bytes,
    parameters.SHAPE: conversions.to_bytes,
    parameters.INT: to_int,
    parameters.UNSIGNED: conversions.to_bits,
    parameters.DOUBLE: to_double,
    parameters.DATETIME: conversions.to_datetime,
    parameters.DATE: conversions.to_datetime,
    parameters.DATETIME_OR_ZERO: conversions.to_datetime,
    parameters.TIME: conversions.to_time,
    parameters.JSON_VALUE: to_json,
    parameters.DOCUMENT: conversions.to_document,
}
#: The functions whose opcode takes the same arguments as their Python body.
_OPCODES: dict[str, tree.Opcode] = {
    **{name: {"string": name} for name in ("length", "char_length", "lower", "upper", "left")},
    **{name: {"string": name} for name in ("right", "substring_index", "reverse", "lpad", "rpad", "unhex")},
    **{name: {"math": name} for name in ("sqrt", "pow", "exp", "sin", "cos", "tan", "asin", "acos")},
    **{name: {"math": name} for name in ("degrees", "radians")},
    "substr": {"string": "substring"},
    "json_quote": {"json": "quote"},
}


def bind_call(site: Site, function: Function) -> Expr:
    name = function.names[0]
    if (rule := _RULES.get(name)) is not None:
        return rule(site)
    if name in _OPCODES:
        require(name not in ("lower", "upper") or not is_language_collation(site.type.collation))
        return _call_opcode(site, _OPCODES[name])
    require(function.duckdb_hook is None or function.hook_equals_body or site.result.is_udf_call)
    return _call_python(site)


def _get_function(site: Site) -> Function:
    assert site.function is not None
    return site.function


def _convert_arguments(site: Site) -> list[Expr]:
    function, values = _get_function(site), site.values
    wanted = function.parameters(len(values))
    require(len(wanted) == len(values) and all(parameter in _CONVERSIONS for parameter in wanted))
    # A function of strings works on the bytes of a binary one.
    pairs = list(zip(wanted, values, strict=True))
    require(all(parameter is not parameters.STRING or value.type.kind != "binary" for parameter, value in pairs))
    return [_CONVERSIONS[parameter](value) for parameter, value in pairs]


def _find_body(site: Site) -> PythonFunction | None:
    """Return the function's Python body for converted arguments, if the values of its implicit parameters are known."""
    function = _get_function(site)
    evaluate, handles_null, is_temporal = function.evaluate, function.handles_null, site.type.temporal
    implicit = [parameter.get_value(site.args) for parameter in function.implicit if parameter.get_value is not None]
    if evaluate is None or function.returns is None or len(implicit) < len(function.implicit):
        return None
    more = [*function.list_defaults(len(site.args)), *implicit] if implicit else []

    def call_body(run: Run, *arguments: Any) -> Any:
        if not handles_null and None in arguments:
            return None
        result = evaluate(*arguments, *(warning_token(run.ctx, None) if one is ... else one for one in more))
        if is_temporal and isinstance(result, str):
            raise tree.RestartInDuckDB  # a zero date
        return result

    return PythonFunction(call_body, is_slow=function.slow, is_pure=not function.slow and ... not in more)


def _call_python(site: Site) -> Expr:
    function, body = _get_function(site), _find_body(site)
    require(body is not None and site.type.kind not in ("decimal", "wide", "float"))
    assert body is not None
    is_volatile = function.volatility_with(len(site.args)) is Volatility.VOLATILE
    return tree.PythonCall(site.type, tuple(_convert_arguments(site)), function=body, is_volatile=is_volatile)


def _call_opcode(site: Site, opcode: tree.Opcode) -> Expr:
    # Only DuckDB's form of these two checks the size of the result before it builds it.
    fallback = None if opcode.get("string") in ("lpad", "rpad") else _find_body(site)
    return call(site.type, opcode, *_convert_arguments(site), fallback=fallback)


def _list_texts(site: Site) -> list[Expr]:
    require(all(value.type.kind not in ("binary", "bit") for value in site.values) and site.type.kind != "binary")
    return [to_text(value) for value in site.values]


# -- strings ----------------------------------------------------------------------------------------------------------


def _bind_concat(site: Site, name: str) -> Expr:
    body = _find_body(site)
    assert body is not None

    def join(run: Run, *arguments: str | None) -> Any:
        sizes = [len(text.encode()) for text in arguments if text is not None]
        if name == "concat_ws" and arguments[0] is not None:
            sizes[0] *= len(sizes) - 2
        return None if is_too_long(name, sum(sizes), warning_token(run.ctx, None)) else body.call(run, *arguments)

    return call(site.type, {"string": name}, *_convert_arguments(site), fallback=PythonFunction(join))


def _bind_trim(site: Site, side: str | None = None) -> Expr:
    value, *removed = _list_texts(site)
    side = side or str(site.node.args.get("position") or "BOTH").upper()
    opcode = make_opcode("string", "trim", side != "TRAILING", side != "LEADING")
    return call(site.type, opcode, value, *(removed or [constant(" ")]))


def _bind_search(site: Site, name: str) -> Expr:
    args = site.args[::-1] if name == "instr" else site.args
    if name == "find_in_set" and (definition := find_set_definition(args[1])) is not None:
        return tree.PythonCall(
            site.type, tuple(map(to_text, site.values)), function=udf("my_find_set_member", definition)
        )
    require(all(e.type.kind not in ("binary", "bit", "json") for e in args[:2]))
    needle, text = (to_text(get_operand(e)) for e in args[:2])
    collation = (find_search_collation if name == "find_in_set" else find_locate_collation)(site.translator, args)
    require(has_plain_ascii(collation))
    if name == "find_in_set":
        opcode, fallback = make_opcode("string", name, is_ci(collation)), udf("my_find_in_set_in", collation)
        if is_sensitive_language(collation):
            return tree.PythonCall(site.type, (needle, text), function=fallback)
        return call(site.type, opcode, needle, text, fallback=fallback)
    search, start = find_udf("my_locate_in"), to_int(site.values[2]) if args[2:] else constant(1)
    fallback = python(lambda part, whole, first: first and search(part, whole, first, collation))
    if is_sensitive_language(collation):
        return tree.PythonCall(site.type, (needle, text, start), function=fallback)
    return call(site.type, make_opcode("string", "locate", is_ci(collation)), needle, text, start, fallback=fallback)


def _bind_week(site: Site, name: str) -> Expr:
    value, *given = site.values
    default = site.translator.builder.plan_ctx.settings.default_week_format if name == "week" else 0
    require(all(mode.type.kind == "int" for mode in given))
    mode = tree.Coalesce(types.INT, (*given, constant(0))) if given else constant(default)
    return tree.PythonCall(site.type, (conversions.to_datetime(value), mode), function=udf(f"my_{name}"))


def _bind_regexp(site: Site) -> Expr:
    require(all(e.type.kind != "json" for e in site.args))
    function, values = _get_function(site), _convert_arguments(site)
    evaluate, variables = function.evaluate, site.translator.builder.plan_ctx.services.variables
    assert evaluate is not None
    defaults: Sequence[Any] = function.list_defaults(len(values))
    case = "" if parameters.is_case_sensitive(site.args) else "i"

    def search(run: Run, *arguments: Any) -> Any:
        if None in arguments:
            return None
        *leading, flags = *arguments, *defaults
        limit = variables.get("regexp_time_limit", run.ctx)
        return evaluate(*leading, case + flags, limit, warning_token(run.ctx, None))

    return tree.PythonCall(site.type, tuple(values), function=PythonFunction(search, is_slow=True))


def _bind_hex(site: Site) -> Expr:
    if site.values[0].type.integral:
        return tree.PythonCall(site.type, (conversions.to_bits(site.values[0]),), function=python("{:X}".format))
    require(site.values[0].type.kind in ("string", "binary"))
    return call(site.type, {"string": "hex"}, conversions.to_bytes(site.values[0]))


def _bind_conv(site: Site) -> Expr:
    (numeral, *bases), body = site.values, _find_body(site)
    require(body is not None and numeral.type.kind not in ("binary", "bit"))
    assert body is not None
    return tree.PythonCall(site.type, (to_text(numeral), *map(to_int, bases)), function=body)


def _bind_inet6_ntoa(site: Site) -> Expr:
    (address,), body = site.values, _find_body(site)
    assert body is not None
    return tree.PythonCall(site.type, (address if address.type.kind == "binary" else constant(None),), function=body)


def _bind_repeat(site: Site) -> Expr:
    require(site.type.kind == "string")
    return call(site.type, {"string": "repeat"}, to_text(site.values[0]), to_int(site.values[1]))


def _bind_field(site: Site) -> Expr:
    subject, *choices = site.args
    require(all(e.type.kind == "string" for e in site.args) or all(e.type.numeric for e in site.args))
    tests = (compare(site.translator.builder, "=", subject, choice) for choice in choices)
    branches = (part for number, test in enumerate(tests, 1) for part in (test, constant(number)))
    return share(site.values[:1], tree.Case(site.type, (*branches, constant(0))))


def _bind_elt(site: Site) -> Expr:
    number = to_int(site.values[0])
    branches = (
        part
        for at, text in enumerate(_list_texts(site)[1:], 1)
        for part in (tree.Comparison(types.BOOL, (number, constant(at)), operator="="), text)
    )
    return share([number], tree.Case(site.type, (*branches, constant(None))))


def _bind_strcmp(site: Site) -> Expr:
    require(all(e.type.kind == "string" for e in site.args))
    greater, less = (compare(site.translator.builder, operator, *site.args) for operator in "><")
    return share(site.values, call(site.type, make_opcode("arithmetic", "subtract", "signed"), greater, less))


# -- numbers and control flow -----------------------------------------------------------------------------------------


def _bind_rounding(site: Site, rounding: str) -> Expr:
    (value,), t = to_operands(site.values[:1], site.type), site.type
    require(t.kind == "double" or value.type.kind != "double")
    decimals = to_int(site.values[1]) if len(site.values) > 1 else constant(0)
    opcode = make_opcode("arithmetic", "round", rounding, get_signedness(value.type))
    return conform(call(value.type, opcode, value, decimals), t)


def _bind_abs(site: Site) -> Expr:
    return call(
        site.type, make_opcode("arithmetic", "abs", get_signedness(site.type)), *to_operands(site.values, site.type)
    )


def _bind_math(site: Site, name: str) -> Expr:
    require(len(site.values) == 1 or name == "atan")
    return call(site.type, {"math": name}, *map(to_double, site.values))


def _bind_rand(site: Site) -> Expr:
    require(not site.operands)
    return tree.Random(site.type)


def _bind_extreme(site: Site, operator: str) -> Expr:
    t = site.type
    is_uniform = t.kind in ("string", "date", "datetime", "time") and all(e.type.kind == t.kind for e in site.args)
    require(is_uniform or (t.kind != "wide" and all(e.type.numeric for e in site.args)))
    result, *others = (relabel(convert(value, t), t) for value in site.values)
    for other in others:
        collation = (
            (t.collation or site.translator.builder.plan_ctx.settings.collation_connection) if t.textual else None
        )
        wins = tree.Comparison(types.BOOL, (other, result), operator=operator, collation=collation)
        result = share([result, other], tree.Case(t, (wins, other, logic("not", wins), result, constant(None))))
    return result


def _bind_nullif(site: Site) -> Expr:
    value, is_equal = site.values[0], compare(site.translator.builder, "=", *site.args)
    return share([value], tree.Case(site.type, (is_equal, constant(None), convert(value, site.type))))


def _bind_coalesce(site: Site) -> Expr:
    return bind_branches(site, lambda t, convert: tree.Coalesce(t, tuple(map(convert, site.values))))


def _bind_last_insert_id(site: Site) -> Expr:
    def store(run: Run, value: int | None) -> int | None:
        return store_insert_id(run.ctx, value)

    (value,) = site.values
    return tree.PythonCall(
        site.type, (value if value.type.integral else to_int(value),), function=PythonFunction(store), is_stateful=True
    )


# -- JSON -------------------------------------------------------------------------------------------------------------


def _bind_json(site: Site, name: str, count: int) -> Expr:
    """Bind a function of a document. The opcode needs one that is normalized, and takes `count` arguments."""
    is_usual = len(site.values) == count and site.values[0].type.kind == "json"
    return _call_opcode(site, {"json": name}) if is_usual else _call_python(site)


def _bind_json_set(site: Site) -> Expr:
    if len(site.values) != 3 or site.values[0].type.kind != "json":
        return _call_python(site)
    document, path, value = _convert_arguments(site)
    return call(site.type, {"json": "set"}, document, path, _or_null(value), fallback=_find_body(site))


def _or_null(value: Expr) -> Expr:
    return tree.Coalesce(types.JSON, (value, constant("null")))


def _bind_json_array(site: Site) -> Expr:
    return call(
        site.type, {"json": "array"}, *(_or_null(to_json(value)) for value in site.values), fallback=_find_body(site)
    )


def _bind_json_object(site: Site) -> Expr:
    keys, values = site.args[::2], site.values
    if not all(e.is_literal and e.type.kind == "string" for e in keys):
        return _call_python(site)
    operands: Sequence[Expr] = [
        _or_null(to_json(value)) if at % 2 else to_json(value) for at, value in enumerate(values)
    ]
    body = _find_body(site)
    assert body is not None

    def unquote_keys(run: Run, *arguments: str) -> Any:
        return body.call(run, *(one if at % 2 else json.loads(one) for at, one in enumerate(arguments)))

    return call(site.type, {"json": "object"}, *operands, fallback=PythonFunction(unquote_keys))


_RULES: dict[str, Callable[[Site], Expr]] = {
    **dates.RULES,
    **{name: partial(_bind_search, name=name) for name in ("locate", "instr", "find_in_set")},
    **{name: partial(_bind_math, name=name) for name in ("ln", "log2", "log10", "atan")},
    "log": partial(_bind_math, name="ln"),
    **{name: partial(_bind_concat, name=name) for name in ("concat", "concat_ws")},
    "trim": _bind_trim,
    "ltrim": partial(_bind_trim, side="LEADING"),
    "rtrim": partial(_bind_trim, side="TRAILING"),
    "replace": lambda site: call(site.type, {"string": "replace"}, *_list_texts(site)),
    "repeat": _bind_repeat,
    "conv": _bind_conv,
    "inet6_ntoa": _bind_inet6_ntoa,
    "hex": _bind_hex,
    **dict.fromkeys(("regexp_like", "regexp_instr", "regexp_substr", "regexp_replace"), _bind_regexp),
    "ascii": lambda site: call(site.type, {"string": "ascii"}, conversions.to_bytes(site.values[0])),
    **{name: partial(_bind_week, name=name) for name in ("week", "yearweek")},
    "field": _bind_field,
    "elt": _bind_elt,
    "strcmp": _bind_strcmp,
    "round": partial(_bind_rounding, rounding="nearest"),
    "truncate": partial(_bind_rounding, rounding="truncate"),
    "floor": partial(_bind_rounding, rounding="floor"),
    "ceiling": partial(_bind_rounding, rounding="ceiling"),
    "abs": _bind_abs,
    "sign": lambda site: call(site.type, {"arithmetic": "sign"}, conversions.to_number(site.values[0])),
    "mod": bind_modulo,
    "rand": _bind_rand,
    "last_insert_id": _bind_last_insert_id,
    "greatest": partial(_bind_extreme, operator=">"),
    "least": partial(_bind_extreme, operator="<"),
    "coalesce": _bind_coalesce,
    "ifnull": _bind_coalesce,
    "nullif": _bind_nullif,
    "isnull": lambda site: is_null(site.values[0]),
    "any_value": lambda site: site.values[0],
    "json_extract": partial(_bind_json, name="extract", count=2),
    "json_unquote": partial(_bind_json, name="unquote", count=1),
    "json_length": partial(_bind_json, name="length", count=1),
    "json_contains": partial(_bind_json, name="contains", count=2),
    "json_set": _bind_json_set,
    "json_array": _bind_json_array,
    "json_object": _bind_json_object,
}
