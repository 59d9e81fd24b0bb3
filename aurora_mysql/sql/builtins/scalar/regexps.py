"""REGEXP and the REGEXP_* functions.

Patterns and replacements have ICU's syntax, which `udf/icu` translates for the `regex` package. A search may take
exponential time and holds the GIL. So it first gets a short time slice; if that is not enough, it restarts without the
GIL and runs for as long as regexp_time_limit allows.
"""

from __future__ import annotations

import math
import re
import sys
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial

import regex
from sqlglot import exp

from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.bind.functions.calls import binds_call
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bound_tree.calls import FunctionCall, PythonCall
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.functions import parameters
from aurora_mysql.sql.functions.parameters import INT, STRING, Implicit
from aurora_mysql.sql.functions.registry import FUNCTIONS, SAME_STRING, builtin, first_length, unbounded_length
from aurora_mysql.sql.lower.duckdb.calls import IMPLICIT_SQL, SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.expression import text_literal
from aurora_mysql.sql.lower.duckdb.facts import SESSION
from aurora_mysql.sql.lower.rows.calls import convert_arguments, row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import CONNECTION_COLLATION, as_searched
from aurora_mysql.sql.type_rules.column_rules import Nullable
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.udf.diagnostics import end_if_killed
from aurora_mysql.sql.udf.icu.pattern import translate_pattern
from aurora_mysql.sql.udf.icu.replacement import count_literal_characters, list_inserted_groups, translate_replacement
from aurora_mysql.sql.udf.size_guard import check_memory, get_max_result_bytes
from aurora_mysql.util.memoize import bounded_cache

#: The CPU time of the first attempt.
_TIME_SLICE_S = 0.002
#: The unit of regexp_time_limit, in MySQL ten thousand backtracking steps. Here it is the time of several hundred
#: thousand, because the timeout also counts the CPU time of other threads.
_LIMIT_UNIT_S = 0.003
#: A simple pattern searches a string of this length within the time slice.
_MAX_UNTIMED_CHARS = 2000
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
        raise mysql_error(ER.WRONG_ARGUMENTS, "regexp_like")
    options = regex.VERSION1 | regex.FULLCASE | (regex.IGNORECASE if flags.rfind("i") > flags.rfind("c") else 0)
    modes = frozenset(mode for flag, mode in _ICU_MODES.items() if flag in flags)
    try:
        compiled = regex.compile(translate_pattern(pattern, modes), options, cache_pattern=False)
    except RecursionError:
        raise mysql_error(ER.REGEXP_STACK_OVERFLOW) from None
    except (regex.error, OverflowError):
        raise mysql_error(ER.REGEXP_UNIMPLEMENTED) from None
    return _Pattern(compiled, len(_REPETITION.findall(pattern)) < 2 and not _REPEATED_GROUP.search(pattern))


#: The regular expression syntax that means the same in DuckDB and ICU: characters, sets, groups, quantifiers.
_PORTABLE_REGEX = re.compile(
    r"""\^? (?: [A-Za-z0-9\ _@,:;=/%&#!~<>"'.|-] | \\[.*+?()|/@-] | \[\^?[A-Za-z0-9\ _@.,:;/%&#!+*-]+\] | \((?!\?) | \)
        | (?<![*+?{(|^]) (?:[*+?] | \{[0-9]{1,2}(?:,[0-9]{0,2})?\}) )+ \$?""",
    re.VERBOSE,
)
_LINE_ENDS = r"\n-\r\x{85}\x{2028}\x{2029}"
_COUNTED = re.compile(r"(\)?)\{([0-9]+),?([0-9]*)\}")
#: DuckDB refuses a pattern with more repetitions, and Python's parser one whose groups are nested much deeper.
_MAX_REGEX_COPIES, _MAX_REGEX_GROUPS = 1000, 100


def try_native_regex(pattern: str) -> str | None:
    """Return `pattern` for DuckDB's regexp_matches, or None if it could match differently than in ICU."""
    if not _PORTABLE_REGEX.fullmatch(pattern) or any(set_syntax in pattern for set_syntax in ("&&", "--", "[:")):
        return None
    counts = [(group, max(int(low), int(high or 0), 1)) for group, low, high in _COUNTED.findall(pattern)]
    copies = math.prod(count for group, count in counts if group) * (sum(n for group, n in counts if not group) or 1)
    if copies > _MAX_REGEX_COPIES or pattern.count("(") > _MAX_REGEX_GROUPS:
        return None
    try:
        re.compile(pattern)
    except re.error:
        return None
    # In ICU '.' matches no line end, and '$' also matches before a final one.
    forms = {".": f"[^{_LINE_ENDS}]", "$": rf"(?:\r\n|[{_LINE_ENDS}])?\z"}
    return re.sub(r"\\.|\[[^\]]*\]|[.$]", lambda term: forms.get(term[0], term[0]), pattern)


def allow_old_syntax(tree: exp.Expr) -> None:
    """Mark the patterns in a table's stored expression, so that a table of an earlier release stays writable."""
    for call in list(tree.find_all(exp.RegexpLike, exp.Anonymous)):
        if isinstance(call, exp.RegexpLike):
            pattern = call.expression
            if pattern.is_string and try_native_regex(pattern.name) and _is_icu_pattern(pattern.name):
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
            if error.errno == ER.REGEXP_INDEX_OUTOFBOUNDS_ERROR or not pattern.startswith(_OLD_SYNTAX_MARK):
                raise
    return re.sub(r"\$(\d)", r"\\\1", replacement.replace("\\", "\\\\"))


def _run_with_limit[T](pattern: _Pattern, value: str, limit: int, session: int, search: Callable[..., T]) -> T:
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
        raise mysql_error(ER.REGEXP_TIME_OUT) from None
    except MemoryError:
        raise mysql_error(ER.REGEXP_STACK_OVERFLOW) from None


def _check_start(name: str, value: str, start: int) -> None:
    if start < 1:
        raise mysql_error(ER.WRONG_PARAMETERS_TO_NATIVE_FCT, name)
    if start > len(value) + 1:
        raise mysql_error(ER.REGEXP_INDEX_OUTOFBOUNDS_ERROR)


def _find_match(
    value: str, pattern: str, start: int, occurrence: int, flags: str, limit: int, session: int
) -> regex.Match[str] | None:
    """Return the `occurrence`-th match at or after the 1-based position `start`."""
    compiled = _compile(pattern, flags)

    def search(**options: object) -> regex.Match[str] | None:
        matches = enumerate(compiled.compiled.finditer(value, start - 1, **options), 1)
        return next((match for count, match in matches if count >= occurrence), None)

    return _run_with_limit(compiled, value, limit, session, search)


#: The value of regexp_time_limit, and the session whose statement may be killed.
TIME_LIMIT, SESSION_TOKEN = Implicit("BIGINT"), Implicit("BIGINT")


#: Registers a function of a string, a pattern, further arguments, and last the flags that override the collation.
_regexp = partial(builtin, implicit=(TIME_LIMIT, SESSION_TOKEN), compares=slice(2))
_regexp_string = partial(_regexp, returns=SAME_STRING, folds=True)


def _list_pattern_pins(args: Sequence[Typed]) -> Sequence[Typed]:
    return args[1:] if len(args) == 2 and isinstance(args[1].value, str) and try_native_regex(args[1].value) else ()


@_regexp(
    "regexp_like",
    args=(STRING, STRING, STRING),
    returns=types.BOOL,
    udf="my_regexp",
    pins=_list_pattern_pins,
    syntax={exp.RegexpLike: ("this", "expression")},
    nullable=Nullable.IF_ANY,
)
def regexp_like(value: str, pattern: str, flags: str = "", limit: int = 0, session: int = 0) -> bool:
    compiled = _compile(pattern, flags)
    return _run_with_limit(compiled, value, limit, session, partial(compiled.compiled.search, value)) is not None


@_regexp("regexp_instr", args=(STRING, STRING, INT, INT, INT, STRING), returns=types.INT, nullable=Nullable.IF_ANY)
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
        raise mysql_error(ER.WRONG_ARGUMENTS, "regexp_instr: return_option must be 1 or 0.")
    if not 1 <= start <= max(len(value), 1):
        raise mysql_error(ER.REGEXP_INDEX_OUTOFBOUNDS_ERROR)
    # Unlike in the other functions, `^` matches at `start`.
    match = _find_match(value[start - 1 :], pattern, 1, occurrence, flags, limit, session)
    return 0 if match is None else int(match.end() if end else match.start()) + start


@_regexp_string("regexp_substr", args=(STRING, STRING, INT, INT, STRING), max_length=first_length)
def regexp_substr(
    value: str, pattern: str, start: int = 1, occurrence: int = 1, flags: str = "", limit: int = 0, session: int = 0
) -> str | None:
    _check_start("regexp_substr", value, start)
    match = _find_match(value, pattern, start, occurrence, flags, limit, session)
    return None if match is None else str(match.group(0))


@_regexp_string("regexp_replace", args=(STRING, STRING, STRING, INT, INT, STRING), max_length=unbounded_length)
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


@binds_call("regexp_like", "regexp_instr", "regexp_substr", "regexp_replace")
def _warn_about_binary_mix(binder: Binder, e: FunctionCall) -> None:
    """Warn where MySQL fails with 3995. Earlier versions ran `REGEXP BINARY`, so it stays a case-sensitive search."""
    operands = [as_searched(arg).type for arg in e.args[:2]]
    if {t.kind for t in operands} == {"string", "binary"}:
        names = ["binary" if t.kind == "binary" else t.collation or CONNECTION_COLLATION for t in operands]
        binder.context.warn_extension(mysql_error(ER.CHARACTER_SET_MISMATCH, *names, e.operation))


@row_rule("regexp_like", "regexp_instr", "regexp_substr", "regexp_replace")
def _build_regexp(context: RowContext, e: FunctionCall) -> Expr:
    function, values = FUNCTIONS[e.operation], convert_arguments(e)
    evaluate, variables = function.evaluate, context.services.variables
    assert evaluate is not None
    defaults: Sequence[Value] = function.list_defaults(len(values))
    case = "" if parameters.is_case_sensitive(list(map(as_searched, e.args))) else "i"

    def search(run: Run, *arguments: Value) -> Value:
        if None in arguments:
            return None
        *leading, flags = *arguments, *defaults
        limit = variables.get("regexp_time_limit", run.ctx)
        return evaluate(*leading, case + flags, limit, warning_token(run.ctx, None))

    return PythonCall(e.type, tuple(values), function=PythonFunction(search, is_slow=True))


@dataclass(frozen=True, slots=True)
class _TimeLimit:
    """The parameter source for regexp_time_limit."""

    variables: SystemVariables

    def __call__(self, ctx: SessionContext, _: object) -> int:
        limit: int = self.variables.get("regexp_time_limit", ctx)
        return limit


def _time_limit_sql(call: SqlCall) -> str:
    """Bind the limit once per statement, so that equal expressions have equal SQL."""
    source, sources = _TimeLimit(call.builder.services.variables), call.builder.sources
    limit = f"\x01{sources.index(source)}\x01" if source in sources else call.builder.param(source)
    return f"CAST({limit} AS BIGINT)"


IMPLICIT_SQL.update({TIME_LIMIT: _time_limit_sql, SESSION_TOKEN: lambda call: SESSION})


@lowers_call("regexp_like", "regexp_instr", "regexp_substr", "regexp_replace")
def _lower_regexp(call: SqlCall) -> str:
    *values, flags = call.coerce()
    if not parameters.is_case_sensitive(call.args):
        flags = f"'i' || {flags}" if len(call.args) == len(call.function.args) else "'i'"
    literal = call.args[1].constant if call.name == "regexp_like" and len(call.args) == 2 else None
    if isinstance(literal, str) and (pattern := try_native_regex(literal)) is not None:
        return f"regexp_matches({values[0]}, {text_literal(pattern)}, {flags})"
    return call.udf_call([*values, flags])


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
        raise mysql_error(ER.REGEXP_BUFFER_OVERFLOW)
    check_memory(size)
