"""REGEXP and the REGEXP_* functions.

Patterns and replacements have ICU's syntax, which `udf/icu` translates for the `regex` package. A search may take
exponential time and holds the GIL. So it first gets a short time slice; if that is not enough, it restarts without the
GIL and runs for as long as regexp_time_limit allows.
"""

from __future__ import annotations

import re
import sys
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, TypeVar

import regex
from sqlglot import exp

from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.sql.functions.parameters import INT, STRING, Implicit, Parameter, is_case_sensitive
from aurora_mysql.sql.functions.registry import SAME_STRING, Function, builtin, first_length, unbounded_length
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.expression import CONNECTION_COLLATION, SESSION, TypedSql, text_literal
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.diagnostics import end_if_killed
from aurora_mysql.sql.udf.icu.pattern import translate_pattern
from aurora_mysql.sql.udf.icu.replacement import count_literal_characters, list_inserted_groups, translate_replacement
from aurora_mysql.sql.udf.size_guard import check_memory, get_max_result_bytes
from aurora_mysql.util.memoize import bounded_cache

_T = TypeVar("_T")

#: The CPU time of the first attempt.
_TIME_SLICE_S = 0.002
#: The unit of regexp_time_limit, in MySQL ten thousand backtracking steps. Here it is the time of several hundred
#: thousand, because the timeout also counts the CPU time of other threads.
_LIMIT_UNIT_S = 0.003
#: A simple pattern searches a string of this length within the time slice.
_MAX_UNTIMED_CHARS = 2000
_NO_SUCH_GROUP = 3686
_REPETITION = re.compile(r"(?<!\\)[*+?{]")
_REPEATED_GROUP = re.compile(r"\)[*+?{]")
#: The letters of a match type, with ICU's letters for the same modes.
_ICU_MODES = {"m": "m", "n": "s", "u": "d"}
#: A pattern that starts with this comment has the syntax of `regex`, as in earlier releases, if ICU's rules refuse it.
_OLD_SYNTAX_MARK = "(?#aurora:stored)"


@dataclass(frozen=True, slots=True)
class _Pattern:
    compiled: regex.Pattern[str]
    #: It has at most one repetition, and not of a group, so it can't backtrack exponentially.
    is_simple: bool
    has_old_syntax: bool = False


@bounded_cache(calls=1024, items=100_000, count_items=lambda pattern: sys.getsizeof(pattern.compiled) >> 10)
def _compile(pattern: str, flags: str) -> _Pattern:
    """Compile `pattern` with the letters of MySQL's match type, of which the last `c` or `i` counts."""
    if not pattern.startswith(_OLD_SYNTAX_MARK):
        return _compile_icu(pattern, flags)
    pattern = pattern.removeprefix(_OLD_SYNTAX_MARK)
    try:
        return _compile_icu(pattern, flags)
    except MySQLError as icu_error:
        options = regex.IGNORECASE if flags.rfind("i") > flags.rfind("c") else 0
        options |= (regex.MULTILINE if "m" in flags else 0) | (regex.DOTALL if "n" in flags else 0)
        try:
            return _Pattern(regex.compile(pattern, options, cache_pattern=False), is_simple=False, has_old_syntax=True)
        except (regex.error, RecursionError, OverflowError):
            raise icu_error from None


def _compile_icu(pattern: str, flags: str) -> _Pattern:
    if not set(flags) <= set("cimnu"):
        raise mysql_error(1210, "regexp_like")
    options = regex.VERSION1 | regex.FULLCASE | (regex.IGNORECASE if flags.rfind("i") > flags.rfind("c") else 0)
    modes = frozenset(mode for flag, mode in _ICU_MODES.items() if flag in flags)
    try:
        compiled = regex.compile(translate_pattern(pattern, modes), options, cache_pattern=False)
    except RecursionError:
        raise mysql_error(3698) from None
    except (regex.error, OverflowError):
        raise mysql_error(3690) from None
    return _Pattern(compiled, len(_REPETITION.findall(pattern)) < 2 and not _REPEATED_GROUP.search(pattern))


def allow_old_syntax(tree: exp.Expr) -> None:
    """Mark the patterns in a table's stored expression, so that a table of an earlier release stays writable."""
    for call in list(tree.find_all(exp.RegexpLike, exp.Anonymous)):
        if isinstance(call, exp.RegexpLike):
            pattern = call.expression
            if pattern.is_string and duckdb_forms.try_native_regex(pattern.name) and _is_icu_pattern(pattern.name):
                continue  # DuckDB's own search is faster, and takes no mark.
        elif call.name.lower().startswith("regexp_") and len(call.expressions) > 1:
            pattern = call.expressions[1]
        else:
            continue
        marked = exp.Anonymous(this="CONCAT", expressions=[exp.Literal.string(_OLD_SYNTAX_MARK)])
        pattern.replace(marked)
        marked.append("expressions", pattern)


def _is_icu_pattern(pattern: str) -> bool:
    try:
        _compile(pattern, "")
    except MySQLError:
        return False
    return True


def _to_template(replacement: str, pattern: str, compiled: _Pattern) -> str:
    """Translate a replacement. In the old syntax, only a dollar sign before a digit is special."""
    if not compiled.has_old_syntax:
        try:
            return translate_replacement(replacement, compiled.compiled)
        except MySQLError as error:
            if error.errno == _NO_SUCH_GROUP or not pattern.startswith(_OLD_SYNTAX_MARK):
                raise
    return re.sub(r"\$(\d)", r"\\\1", replacement.replace("\\", "\\\\"))


def _run_with_limit(pattern: _Pattern, value: str, limit: int, session: int, search: Callable[..., _T]) -> _T:
    """Call `search` with `regex`'s timeout options. `limit` is regexp_time_limit, 0 for none.

    Raises:
        MySQLError: 3699, 3698; 1317 if the statement of `session` is killed.
    """
    if pattern.is_simple and len(value) <= _MAX_UNTIMED_CHARS:
        return search()
    try:
        return search(timeout=_TIME_SLICE_S)
    except TimeoutError:
        end_if_killed(session)
    try:
        return search(concurrent=True, timeout=limit * _LIMIT_UNIT_S if limit else None)
    except TimeoutError:
        raise mysql_error(3699) from None
    except MemoryError:
        raise mysql_error(3698) from None


def _check_start(name: str, value: str, start: int) -> None:
    if start < 1:
        raise mysql_error(1583, name)
    if start > len(value) + 1:
        raise mysql_error(3686)


def _find_match(
    value: str, pattern: str, start: int, occurrence: int, flags: str, limit: int, session: int
) -> regex.Match[str] | None:
    """Return the `occurrence`-th match at or after the 1-based position `start`."""
    compiled = _compile(pattern, flags)

    def search(**options: Any) -> regex.Match[str] | None:
        matches = enumerate(compiled.compiled.finditer(value, start - 1, **options), 1)
        return next((match for count, match in matches if count >= occurrence), None)

    return _run_with_limit(compiled, value, limit, session, search)


@dataclass(frozen=True, slots=True)
class _TimeLimit:
    """The parameter source for regexp_time_limit."""

    variables: Any

    def __call__(self, ctx: Any, _: Any) -> int:
        limit: int = self.variables.get("regexp_time_limit", ctx)
        return limit


def _time_limit_sql(translator: ExpressionTranslator, _: Sequence[TypedSql]) -> str:
    """Bind the limit once per statement, so that equal expressions have equal SQL."""
    source, sources = _TimeLimit(translator.builder.plan_ctx.services.variables), translator.builder.sources
    limit = f"\x01{sources.index(source)}\x01" if source in sources else translator.builder.param(source)
    return f"CAST({limit} AS BIGINT)"


_LIMITS = (Implicit("BIGINT", _time_limit_sql), Implicit("BIGINT", lambda translator, args: SESSION))


def _regexp_function(name: str, *parameters: Parameter, **properties: Any) -> Callable[[Callable[..., Any]], Function]:
    """Register a function of a string, a pattern, `parameters` and flags that override the collation."""

    def decorate(evaluate: Callable[..., Any]) -> Function:
        args: tuple[Parameter | Implicit, ...] = (STRING, STRING, *parameters, STRING, *_LIMITS)
        function = builtin(name, args=args, compares=slice(2), **properties)(evaluate)
        function.duckdb(partial(_call_sql, function))
        return function

    return decorate


def _warn_about_binary_mix(translator: ExpressionTranslator, function: Function, args: list[TypedSql]) -> None:
    """Warn where MySQL fails with 3995. Earlier versions ran `REGEXP BINARY`, so it stays a case-sensitive search."""
    operands = [arg.type for arg in args[:2]]
    if {t.kind for t in operands} == {"string", "binary"}:
        names = ["binary" if t.kind == "binary" else t.collation or CONNECTION_COLLATION for t in operands]
        translator.builder.cacheable = False
        translator.builder.plan_ctx.ctx.warn("Warning", 3995, mysql_error(3995, *names, function.names[0]).message)


def _call_sql(function: Function, translator: ExpressionTranslator, args: list[TypedSql]) -> str:
    _warn_about_binary_mix(translator, function, args)
    *values, flags = function.coerce(args)
    if not is_case_sensitive(args):
        flags = f"'i' || {flags}" if len(args) == len(function.args) else "'i'"
    literal = args[1].value if function is regexp_like and len(args) == 2 else None
    if isinstance(literal, str) and (pattern := duckdb_forms.try_native_regex(literal)) is not None:
        translator.constant(args[1])
        return f"regexp_matches({values[0]}, {text_literal(pattern)}, {flags})"
    return f"{function.udf}({', '.join([*values, flags, *(limit.to_sql(translator, args) for limit in _LIMITS)])})"


def has_match(value: str, pattern: str, flags: str = "", limit: int = 0, session: int = 0) -> bool:
    compiled = _compile(pattern, flags)
    return _run_with_limit(compiled, value, limit, session, partial(compiled.compiled.search, value)) is not None


regexp_like = _regexp_function(
    "regexp_like", returns=types.BOOL, udf="my_regexp", syntax={exp.RegexpLike: ("this", "expression")}
)(has_match)


@_regexp_function("regexp_instr", INT, INT, INT, returns=types.INT)
def regexp_instr(
    value: str,
    pattern: str,
    start: int = 1,
    occurrence: int = 1,
    end: int = 0,
    flags: str = "",
    limit: int = 0,
    session: int = 0,
) -> int:
    if end not in (0, 1):
        raise mysql_error(1210, "regexp_instr: return_option must be 1 or 0.")
    if not 1 <= start <= max(len(value), 1):
        raise mysql_error(3686)
    # Unlike in the other functions, `^` matches at `start`.
    match = _find_match(value[start - 1 :], pattern, 1, occurrence, flags, limit, session)
    return 0 if match is None else int(match.end() if end else match.start()) + start


@_regexp_function("regexp_substr", INT, INT, returns=SAME_STRING, max_length=first_length)
def regexp_substr(
    value: str, pattern: str, start: int = 1, occurrence: int = 1, flags: str = "", limit: int = 0, session: int = 0
) -> str | None:
    _check_start("regexp_substr", value, start)
    match = _find_match(value, pattern, start, occurrence, flags, limit, session)
    return None if match is None else str(match.group(0))


@_regexp_function("regexp_replace", STRING, INT, INT, returns=SAME_STRING, max_length=unbounded_length)
def regexp_replace(
    value: str,
    pattern: str,
    new: str,
    start: int = 1,
    occurrence: int = 0,
    flags: str = "",
    limit: int = 0,
    session: int = 0,
) -> str:
    compiled = _compile(pattern, flags)
    _check_start("regexp_replace", value, start)
    if not value:
        return value
    try:
        template = _to_template(new, pattern, compiled)
    except MySQLError:
        # ICU reads the replacement only when it has found a match.
        if _find_match(value, pattern, start, occurrence, flags, limit, session) is None:
            return value
        raise
    if occurrence == 0:
        if _may_grow_long(value, template, 2 * len(value) + 1, session):
            matches = partial(compiled.compiled.finditer, value, start - 1)
            _run_with_limit(
                compiled, value, limit, session, lambda **more: _check_size(value, template, matches(**more), session)
            )
        replace_all = partial(compiled.compiled.sub, template, value, pos=start - 1)
        return str(_run_with_limit(compiled, value, limit, session, replace_all))
    if (match := _find_match(value, pattern, start, occurrence, flags, limit, session)) is None:
        return value
    if _may_grow_long(value, template, 1, session):
        _check_size(value, template, [match], session)
    return f"{value[: match.start()]}{match.expand(template)}{value[match.end() :]}"


def _may_grow_long(value: str, template: str, match_count: int, session: int) -> bool:
    """Return False if that many matches can't make the result too long, even if each group has all of `value`."""
    inserted = len(template) + template.count("\\") * len(value)
    return len(value) + match_count * inserted > get_max_result_bytes(session)


def _check_size(value: str, template: str, matches: Iterable[regex.Match[str]], session: int) -> None:
    """Raise 3684 if replacing `matches` makes `value` longer than max_allowed_packet, or 1041 for lack of memory."""
    groups = Counter(list_inserted_groups(template))
    size, literal_size, max_size = len(value), count_literal_characters(template), get_max_result_bytes(session)
    for match in matches:
        size += literal_size - len(match[0]) + sum(times * len(match[group] or "") for group, times in groups.items())
        if size - (len(value) - match.end()) > max_size:  # later matches may remove the rest of `value`
            break
    if size > max_size:
        raise mysql_error(3684)
    check_memory(size)
