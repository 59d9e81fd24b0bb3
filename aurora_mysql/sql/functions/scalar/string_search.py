"""Functions that search and compare strings, and those that report collations."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import get_charset
from aurora_mysql.catalog.collations.keys import (
    collation_key,
    fold_characters,
    has_plain_ascii,
    is_case_sensitive,
    is_language_collation,
)
from aurora_mysql.catalog.collations.sort_keys import text_sort_key
from aurora_mysql.sql.functions.parameters import CASE_SENSITIVE, INT, STRING
from aurora_mysql.sql.functions.registry import (
    ALL,
    FIRST,
    SAME_STRING,
    UNLIMITED,
    builtin,
    in_duckdb,
    special,
    string_like,
    unbounded_length,
)
from aurora_mysql.sql.lower.duckdb import duckdb_forms, operators
from aurora_mysql.sql.lower.duckdb.binary_strings import is_binary_operation, to_byte_text
from aurora_mysql.sql.lower.duckdb.casts import MAX_CAST_LENGTH, cast
from aurora_mysql.sql.lower.duckdb.coercibility import (
    IMPLICIT,
    check_mix,
    coercibility_of,
    combine_collations,
    connection_collation,
)
from aurora_mysql.sql.lower.duckdb.comparison_keys import is_ci
from aurora_mysql.sql.lower.duckdb.expression import (
    CONNECTION_COLLATION,
    TypedSql,
    as_blob,
    as_double,
    as_string,
    evaluate_once,
    text_literal,
)
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.lower.duckdb.size_guard import guard_padding
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.registry import udf

#: LOCATE's start position. An explicit 0 finds nothing, but the UDF takes 0 for an omitted argument.
_START = replace(
    INT, to_sql=lambda arg: evaluate_once(INT.to_sql(arg), lambda n: f"CASE WHEN {n} = 0 THEN -1 ELSE {n} END")
)


def fold_case(value: str, case_sensitive: bool) -> str:
    return value if case_sensitive else collation_key(value, CONNECTION_COLLATION)


@builtin(
    "locate",
    args=(STRING, STRING, _START, CASE_SENSITIVE),
    returns=types.INT,
    compares=slice(2),
    bytewise=slice(1, 2),
    syntax={exp.StrPosition: ("substr", "this")},
)
def locate(needle: str, haystack: str, start: int = 0, case_sensitive: bool = True) -> int:
    """Return the 1-based position of `needle` at or after `start` (0 if the call has none), or 0 if it is absent.

    As in MySQL, a substring that compares equal but has a different length in bytes ('u' and 'ü') does not match.
    """
    return _locate_in(needle, haystack, start, "binary" if case_sensitive else CONNECTION_COLLATION)


@udf("my_locate_in", ["VARCHAR", "VARCHAR", "BIGINT", "VARCHAR"], "BIGINT")
def _locate_in(needle: str, haystack: str, start: int, collation: str) -> int:
    start = start or 1
    if not 1 <= start <= len(haystack) + 1:
        return 0
    folded_haystack, folded_needle = fold_characters(haystack, collation), fold_characters(needle, collation)
    match = folded_haystack.find(folded_needle, start - 1)
    while match >= 0 and not _is_found(needle, haystack[match : match + len(needle)], collation):
        match = folded_haystack.find(folded_needle, match + 1)
    return match + 1


def _is_found(needle: str, candidate: str, collation: str) -> bool:
    """Return True if LOCATE accepts a substring that LIKE would. Only LOCATE can tell hiragana from katakana."""
    if len(candidate.encode()) != len(needle.encode()):
        return False
    return not collation.endswith("_ks") or collation_key(candidate, collation) == collation_key(needle, collation)


def find_search_collation(translator: ExpressionTranslator, args: list[TypedSql]) -> str:
    """Return the collation in which the first two arguments are compared."""
    if any(arg.type.kind == "binary" for arg in args[:2]):
        return "binary"
    return operators.collation_of(args[0], args[1]) or connection_collation(translator.builder)


def find_locate_collation(translator: ExpressionTranslator, args: list[TypedSql]) -> str:
    """Return the collation of LOCATE, which prefers that of the searched string."""
    collation, (needle, haystack) = find_search_collation(translator, args), args[:2]
    if collation != "binary" and not needle.explicit and not haystack.is_literal:
        return haystack.type.collation or collation
    return collation


def is_sensitive_language(collation: str) -> bool:
    """Return True for a language's case-sensitive collation, in which other bytes may be equal, as two kana are."""
    return is_case_sensitive(collation) and is_language_collation(collation)


@locate.duckdb
def _locate_sql(translator: ExpressionTranslator, args: list[TypedSql]) -> str:
    collation = find_locate_collation(translator, args)
    exact = collation == "binary" or not is_ci(collation)
    start = _START.to_sql(args[2]) if len(args) == 3 else "0"
    fallback = f"my_locate_in({as_string(args[0])}, {as_string(args[1])}, {start}, '{collation}')"
    if len(args) == 3 or not has_plain_ascii(collation) or is_sensitive_language(collation):
        return fallback
    if exact and any(arg.collated for arg in args):
        return fallback
    return duckdb_forms.locate(as_string(args[0]), as_string(args[1]), exact=exact, slow=fallback)


@in_duckdb("instr", arity=2, returns=types.INT, compares=ALL, rest=(STRING,), bytewise=FIRST)
def instr(translator: ExpressionTranslator, args: list[TypedSql]) -> str:
    return _locate_sql(translator, args[::-1])


@builtin("find_in_set", args=(STRING, STRING, CASE_SENSITIVE), returns=types.INT, compares=ALL, bytewise=ALL)
def find_in_set(needle: str, members: str, case_sensitive: bool) -> int:
    return _find_in_set_in(needle, members, "binary" if case_sensitive else CONNECTION_COLLATION)


@udf("my_find_in_set_in", ["VARCHAR", "VARCHAR", "VARCHAR"], "BIGINT")
def _find_in_set_in(needle: str, members: str, collation: str) -> int:
    if not members or "," in needle:
        return 0
    # The comma after each string makes trailing spaces count, as they do here in every collation.
    key, keys = collation_key(f"{needle},", collation), (collation_key(f"{m},", collation) for m in members.split(","))
    return next((position for position, other in enumerate(keys, 1) if other == key), 0)


def find_set_definition(e: TypedSql) -> str | None:
    """Return the members of a stored SET column, among which FIND_IN_SET counts. A merged view gives a plain string."""
    declared, origin = e.type.declared, e.origin
    is_stored = origin is not None and (origin.column is not None or origin.relation.materialized)
    return ",".join(declared.values) if is_stored and declared is not None and declared.name == "set" else None


@find_in_set.duckdb
def _find_in_set_sql(translator: ExpressionTranslator, args: list[TypedSql]) -> str | None:
    if (definition := find_set_definition(args[1])) is not None:
        return f"my_find_set_member({as_string(args[0])}, {as_string(args[1])}, {text_literal(definition)})"
    return f"my_find_in_set_in({as_string(args[0])}, {as_string(args[1])}, '{find_search_collation(translator, args)}')"


@udf("my_find_set_member", ["VARCHAR", "VARCHAR", "VARCHAR"], "BIGINT")
def _find_set_member(needle: str, value: str, definition: str) -> int:
    """Return the position of `needle` in a SET column's `definition` if `value` contains that member, else 0.

    As in MySQL, the case of ASCII letters is ignored whatever the collation. An exact match takes precedence.
    """
    members = definition.split(",")
    if needle not in members:
        folded = needle.encode().lower()
        needle = next((member for member in members if member.encode().lower() == folded), "")
    return members.index(needle) + 1 if needle and needle in value.split(",") else 0


@in_duckdb("field", arity=(2, UNLIMITED), returns=types.INT)
def field(translator: ExpressionTranslator, args: list[TypedSql]) -> str:
    check_mix(translator.builder, args, "field")
    # Dates compare as strings here. If any argument is a number, all arguments are compared as numbers.
    values = (
        [as_double(arg) for arg in args] if any(arg.type.numeric for arg in args) else [as_string(arg) for arg in args]
    )
    if args[0].type.numeric and duckdb_forms.may_repeat(values[0]):
        branches = " ".join(f"WHEN {value} THEN {position}" for position, value in enumerate(values[1:], 1))
        return f"CAST(CASE {values[0]} {branches} ELSE 0 END AS BIGINT)"
    if any(arg.type.numeric for arg in args):
        return f"my_field({', '.join(values)})"
    if is_binary_operation(args):
        values = [to_byte_text(arg).sql for arg in args]
    is_binary = any(arg.type.kind == "binary" for arg in args)
    strings = [arg for arg in args if arg.type.kind == "string"]
    collation = connection_collation(translator.builder)
    collation = "binary" if is_binary else combine_collations(strings, collation)[0] if strings else collation
    return f"my_field_in('{collation}', {', '.join(values)})"


@udf("my_field_in", None, "BIGINT", nulls=True)
def _field_in(*values: str | None) -> int:
    """Evaluate FIELD over strings. The first value is their collation."""
    needle, *candidates = (None if value is None else collation_key(value, values[0]) for value in values[1:])
    return candidates.index(needle) + 1 if needle is not None and needle in candidates else 0


@udf("my_field", None, "BIGINT", nulls=True)
def _field(*values: str | float | None) -> int:
    needle, *candidates = (fold_case(value, False) if isinstance(value, str) else value for value in values)
    return candidates.index(needle) + 1 if needle is not None and needle in candidates else 0


@builtin(
    "elt",
    args=(INT,),
    rest=(STRING,),
    min_args=2,
    returns=string_like(slice(1, None)),
    joins=slice(1, None),
    bytewise=slice(1, None),
    handles_null=True,
    max_length=lambda lengths, counts: max(lengths[1:]),
)
def elt(position: int | None, *values: str | None) -> str | None:
    return values[position - 1] if position is not None and 1 <= position <= len(values) else None


@elt.duckdb
def _elt_sql(_: ExpressionTranslator, args: list[TypedSql]) -> str | None:
    position, *values = elt.coerce(args)
    if not duckdb_forms.may_repeat(position):
        return None
    return f"CASE {position} {' '.join(f'WHEN {n} THEN {value}' for n, value in enumerate(values, 1))} END"


@builtin("strcmp", args=(STRING, STRING, CASE_SENSITIVE), returns=types.INT, compares=ALL)
def strcmp(left: str, right: str, case_sensitive: bool) -> int:
    key: Callable[[str], Any] = str if case_sensitive else partial(text_sort_key, collation=CONNECTION_COLLATION)
    x, y = key(left), key(right)
    return int(x > y) - int(x < y)


@strcmp.duckdb
def _strcmp_sql(translator: ExpressionTranslator, args: list[TypedSql]) -> str | None:
    if is_binary_operation(args):
        # Hexadecimal digits sort as their bytes do.
        return f"my_strcmp(hex({as_blob(args[0])}), hex({as_blob(args[1])}), TRUE)"
    if any(arg.type.kind == "binary" for arg in args):
        return None
    first, second = (arg if arg.type.kind == "string" else TypedSql(as_string(arg), types.STRING) for arg in args)
    left, right = operators.string_operands(translator.builder, first, second, "<")
    return f"CASE WHEN {left} < {right} THEN -1 WHEN {left} > {right} THEN 1 WHEN {left} = {right} THEN 0 END"


_SOUNDEX_CODES = dict(zip("ABCDEFGHIJKLMNOPQRSTUVWXYZ", "01230120022455012623010202", strict=True))


@builtin("soundex", args=(STRING,), returns=SAME_STRING, syntax={exp.Soundex: ("this",)})
def soundex(value: str) -> str:
    letters = [character for character in value.upper() if character.isalpha()]
    if not letters:
        return ""
    result, previous = letters[0], _SOUNDEX_CODES.get(letters[0], "0")
    for letter in letters[1:]:
        code = _SOUNDEX_CODES.get(letter, "0")
        # Unlike in other databases, a vowel doesn't separate equal codes.
        if code not in ("0", previous):
            result += code
            previous = code
    return result.ljust(4, "0")


#: The longest weight of the space, with which WEIGHT_STRING pads.
_MAX_WEIGHT_BYTES = 3


@special("weight_string", syntax={exp.WeightString: ("this",)}, max_length=unbounded_length)
def weight_string(translator: ExpressionTranslator, node: exp.WeightString, scope: Scope) -> TypedSql:
    value = translator.expr(node.this, scope)
    length = 0
    if target := node.args.get("to"):
        translator.builder.pin_literals(node)
        if value.type.kind == "string" and target.is_type("char") and target.expressions:
            length = min(int(target.expressions[0].name), MAX_CAST_LENGTH)
        else:
            value = cast(translator, value, target)
    if value.type.kind == "binary" or not value.type.textual:
        return TypedSql(value.sql if value.type.textual else "CAST(NULL AS BLOB)", types.BINARY)
    collation = value.type.collation or connection_collation(translator.builder)
    sql = guard_padding(
        "weight_string",
        as_string(value),
        length,
        lambda text, n: f"my_weight_string({text}, '{collation}', {n})",
        unit_bytes=_MAX_WEIGHT_BYTES,
    )
    return TypedSql(sql, types.BINARY)


@in_duckdb("charset", arity=1, returns=types.STRING)
def charset(translator: ExpressionTranslator, args: list[TypedSql]) -> str:
    if args[0].type.kind == "string":
        return f"'{args[0].type.charset or translator.builder.plan_ctx.settings.character_set_connection}'"
    return "'utf8mb4'" if args[0].type.kind == "json" else "'binary'"


@in_duckdb("collation", arity=1, returns=types.STRING)
def collation(translator: ExpressionTranslator, args: list[TypedSql]) -> str:
    t, settings = args[0].type, translator.builder.plan_ctx.settings
    if t.kind != "string":
        return "'utf8mb4_bin'" if t.kind == "json" else "'binary'"
    if t.collation is None and t.literal_charset not in (None, settings.character_set_connection):
        return f"'{get_charset(str(t.literal_charset)).default_collation}'"
    return f"'{t.collation or settings.collation_connection}'"


@in_duckdb("coercibility", arity=1, returns=types.INT)
def coercibility(_: ExpressionTranslator, args: list[TypedSql]) -> str:
    value = args[0]
    if value.type.kind == "null":
        level = 6
    elif value.type.kind == "json" or (value.type.kind == "binary" and value.origin is not None):
        level = IMPLICIT
    else:
        level = coercibility_of(value) if value.type.textual else 5
    return f"CAST({level} AS BIGINT)"
