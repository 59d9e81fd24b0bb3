"""Evaluate expressions whose operand types are known only at run time: user variables, and the rows of SHOW.

There is no fallback to DuckDB here, so operators accept values of any type and convert them as MySQL does. A function
call is compiled by the row evaluator, once for each combination of argument types that occurs.
"""

from __future__ import annotations

import datetime as dt
import math
import operator
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from decimal import ROUND_DOWN, ROUND_HALF_UP, Context, Decimal
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import collation_key
from aurora_mysql.catalog.values.json_tags import strip_tags
from aurora_mysql.catalog.values.text_format import format_time
from aurora_mysql.errors import MySQLError, mysql_error, unsupported
from aurora_mysql.sql.context.plan import make_runtime_context
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.calls import compile_call, has_row_form
from aurora_mysql.sql.evaluator.column_resolver import ColumnResolver
from aurora_mysql.sql.evaluator.comparisons import COMPARISONS
from aurora_mysql.sql.evaluator.compiler import RowCompiler
from aurora_mysql.sql.evaluator.members import Member
from aurora_mysql.sql.expressions import types
from aurora_mysql.sql.expressions.arithmetic import quotient_digits
from aurora_mysql.sql.expressions.expression import CONNECTION_COLLATION
from aurora_mysql.sql.expressions.literals import value_type
from aurora_mysql.sql.expressions.types import SqlType
from aurora_mysql.sql.functions.builtins import find_function
from aurora_mysql.sql.functions.compiled import CompiledExpr, FallbackToDuckDB, RowFunction, UnsupportedExpression
from aurora_mysql.sql.functions.registry import FIRST, Function
from aurora_mysql.sql.functions.scalar.regexps import has_match
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.syntax.dialect import ASSIGNS_DOCUMENT
from aurora_mysql.sql.udf.like import like, like_bytes
from aurora_mysql.sql.udf.numeric import double_text, leading_number
from aurora_mysql.sql.udf.size_guard import is_too_long
from aurora_mysql.sql.udf.temporal import date_add_text

#: Computes a value from a row and the session.
Step = Callable[[Sequence[Value], SessionContext], Value]

#: The limit for one REGEXP match, equal to the default of regexp_time_limit.
_REGEXP_TIME_LIMIT = 32
#: A call keeps this many compiled forms. The type of a decimal changes with its number of digits.
_MAX_FORMS = 64
_WIDE = Context(prec=130)
_DATE_SHIFTS = {"date_add": 1, "adddate": 1, "date_sub": -1, "subdate": -1}
_ISO_DATE = re.compile(r"[1-9]\d{3}-\d\d-\d\d( \d\d:\d\d:\d\d(\.\d{1,6})?)?", re.ASCII)
_INTEGER = re.compile(r"-?[0-9]{1,9}")


def compile_dynamic(
    node: exp.Expression, operand: Callable[[exp.Expression], Step | None], services: InstanceServices
) -> Step:
    """Compile `node`. `operand` is asked first for each subexpression, and supplies columns and literals.

    Raises:
        MySQLError: 1235 for an operator or function that has no Python implementation.
    """
    if (step := operand(node)) is not None:
        return step
    compile_: Callable[[Any], Step] = partial(compile_dynamic, operand=operand, services=services)
    if isinstance(node, exp.Paren):
        return compile_(node.this)
    if isinstance(node, exp.Parameter):
        name = node.name.lower()
        return lambda row, ctx: ctx.user_variables.get(name)
    if isinstance(node, exp.PropertyEQ):
        if not isinstance(node.this, exp.Parameter):
            raise mysql_error(1064, ":=", 1)
        is_document = bool(node.meta.get(ASSIGNS_DOCUMENT))
        return partial(_assign, node.this.name.lower(), is_document, compile_(node.expression))
    if isinstance(node, exp.And | exp.Or):
        return partial(_connect, isinstance(node, exp.Or), [compile_(term) for term in node.flatten(unnest=False)])
    if isinstance(node, exp.If | exp.Case):
        branches = [(compile_(b.this), compile_(b.args["true"])) for b in node.args.get("ifs") or [node]]
        subject = compile_(node.this) if isinstance(node, exp.Case) and node.this else None
        default = node.args.get("default") or node.args.get("false")
        return partial(_choose, subject, branches, default and compile_(default))
    if isinstance(node, exp.Div):
        left, right = compile_(node.this), compile_(node.expression)
        return lambda row, ctx: _arithmetic("/", left(row, ctx), right(row, ctx), ctx.settings.div_precision_increment)
    if (shift := _date_shift(node)) is not None:
        start, amount, unit, sign = shift
        return partial(_add_interval, compile_(start), compile_(amount), unit, sign)
    is_plain = not node.args.get("query") and not (
        isinstance(node, exp.Is) and not isinstance(node.expression, exp.Null)
    )
    if is_plain and type(node) in _OPERATORS:
        apply, keys = (
            _OPERATORS[type(node)],
            ("this",) if isinstance(node, exp.Is) else ("this", "expression", "low", "high"),
        )
        steps = [compile_(arg) for arg in (*(node.args[key] for key in keys if key in node.args), *node.expressions)]
        if node.args.get("negate"):
            return lambda row, ctx: _not(apply(*[step(row, ctx) for step in steps]))
        return lambda row, ctx: apply(*[step(row, ctx) for step in steps])
    function = find_function(node)
    if function is None or not has_row_form(function):
        raise unsupported(f"{node.sql(dialect='mysql')[:64]} in a user variable assignment or a SHOW filter")
    return _Call(function, node, compile_, services)


def _date_shift(node: exp.Expression) -> tuple[exp.Expression, exp.Expression, str, int] | None:
    """Return the start, amount, unit and sign if `node` adds or subtracts an interval."""
    if isinstance(node, exp.Add | exp.Sub) and isinstance(node.expression, exp.Interval):
        start, step, sign = node.this, node.expression, -1 if isinstance(node, exp.Sub) else 1
    elif isinstance(node, exp.Anonymous) and node.name.lower() in _DATE_SHIFTS and len(node.expressions) == 2:
        (start, step), sign = node.expressions, _DATE_SHIFTS[node.name.lower()]
    else:
        return None
    if not isinstance(step, exp.Interval):
        return start, step, "DAY", sign
    return (start, step.this, step.text("unit").upper(), sign) if step.args.get("unit") else None


def _add_interval(start: Step, amount: Step, unit: str, sign: int, row: Sequence[Value], ctx: SessionContext) -> Value:
    """Shift a date, or a string that is one, by a whole number of units. The result has the type of the start."""
    value, count = start(row, ctx), amount(row, ctx)
    if value is None or count is None:
        return None
    count_text = _to_string(count)
    if isinstance(value, str | dt.date) and _ISO_DATE.fullmatch(str(value)) and _INTEGER.fullmatch(count_text):
        text = date_add_text(str(value), count_text, unit, sign, 0)
        if text is not None and (isinstance(value, str) or text > "0001"):
            kind = dt.datetime if " " in text else dt.date
            return text if isinstance(value, str) else kind.fromisoformat(text)
    raise unsupported("date arithmetic on these values in a SHOW filter")


class _ArgumentCompiler(RowCompiler):
    """Compiles one call over a row that consists of its arguments, which are given by the id() of their nodes."""

    keeps_decimals = True

    arguments: dict[int, CompiledExpr]

    def compile(self, node: exp.Expression) -> CompiledExpr:
        return self.arguments.get(id(node)) or super().compile(node)

    def require_fallback(self) -> None:
        """Accept the expression: `_Call` turns a fallback into an error."""


class _Call:
    """The step for a call of a built-in function."""

    def __init__(
        self, function: Function, node: exp.Expression, compile_: Callable[[Any], Step], services: InstanceServices
    ) -> None:
        self._function, self._services, self._node = function, services, node.copy()
        if not function.accepts(len(function.argument_nodes(node))):
            raise mysql_error(1582, function.names[0].upper())
        self._steps = [compile_(arg) for arg in self._operands(node)]
        for part in self._node.walk():
            part.meta.pop("param", None)
            part.parent = None  # Reference cycles would outlive the plan.
        self._forms: dict[tuple[SqlType, ...], RowFunction | None] = {}

    def _operands(self, node: exp.Expression) -> list[exp.Expression]:
        """Return the arguments that are evaluated for each row. A syntax hook reads literals and units itself."""
        args = self._function.argument_nodes(node)
        if self._function.row_syntax_hook is None:
            return args
        args = [arg.this if isinstance(arg, exp.Interval) else arg for arg in args]
        return [arg for arg in args[self._function.names[0] == "timestampadd" :] if not isinstance(arg, exp.Literal)]

    def __call__(self, row: Sequence[Value], ctx: SessionContext) -> Value:
        values, name = [step(row, ctx) for step in self._steps], self._function.names[0]
        if None in values and not (self._function.handles_null or self._function.passes_argument or name == "replace"):
            return None
        function = self._function
        edits_first = function.keeps_characters or (function.bytewise == FIRST and callable(function.returns))
        if edits_first and isinstance(values[0], bytes):
            # Latin-1 has one character for each byte.
            texts = [_to_bytes(v).decode("latin-1") if isinstance(v, str | bytes) else v for v in values]
            result = self._evaluate(name, texts, ctx)
            return result.encode("latin-1") if isinstance(result, str) else result
        return self._evaluate(name, values, ctx)

    def _evaluate(self, name: str, values: list[Value], ctx: SessionContext) -> Value:
        for arguments in self._conversions(values):
            arg_types = tuple(map(value_type, arguments))
            if arg_types not in self._forms:
                if len(self._forms) >= _MAX_FORMS:
                    self._forms.clear()
                self._forms[arg_types] = self._compile(arg_types, ctx)
            try:
                if (form := self._forms[arg_types]) is not None:
                    result = form(tuple(arguments), (), ctx)
                    return None if isinstance(result, str | bytes) and is_too_long(name, len(result), 0) else result
            except FallbackToDuckDB as fallback:
                if isinstance(fallback.__cause__, MySQLError):
                    raise fallback.__cause__ from None
        raise unsupported(f"{name.upper()} of these values in a user variable assignment or a SHOW filter")

    def _conversions(self, values: list[Value]) -> Iterator[list[Value]]:
        """Yield the arguments as they are, then with the conversions that the row evaluator leaves to DuckDB."""
        yield values
        function = self._function
        default = _to_string if function.joins or function.passes_argument else _to_number
        converters = [_CONVERTERS.get(p.duckdb_type, lambda value: value) for p in function.parameters(len(values))]
        converters += [default] * (len(values) - len(converters))
        yield [None if value is None else convert(value) for convert, value in zip(converters, values, strict=True)]

    def _compile(self, arg_types: Sequence[SqlType], ctx: SessionContext) -> RowFunction | None:
        plan_ctx = make_runtime_context(self._services, ctx)
        compiler = _ArgumentCompiler(ColumnResolver([], plan_ctx), plan_ctx, no_fallback=self._function.infallible)
        compiler.arguments = {
            id(arg): CompiledExpr(t, partial(_read_column, position), literal=t is types.NULL, column=position)
            for position, (arg, t) in enumerate(zip(self._operands(self._node), arg_types, strict=True))
        }
        with suppress(UnsupportedExpression):
            return compile_call(compiler, self._function, self._node).run
        return None


def _read_column(position: int, row: Sequence[Value], _: Sequence[Value], __: SessionContext) -> Value:
    return row[position]


def _assign(name: str, is_document: bool, step: Step, row: Sequence[Value], ctx: SessionContext) -> Value:
    value = step(row, ctx)
    if is_document and isinstance(value, str):
        value = strip_tags(value)
    ctx.user_variables[name] = value = int(value) if isinstance(value, bool) else value
    return value


def _connect(decisive: bool, terms: list[Step], row: Sequence[Value], ctx: SessionContext) -> Value:
    """Evaluate OR (`decisive` is True) or AND from left to right, until a term decides."""
    result: Value = int(not decisive)
    for term in terms:
        if (value := term(row, ctx)) is None:
            result = None
        elif is_true(value) == decisive:
            return int(decisive)
    return result


def _choose(
    subject: Step | None,
    branches: list[tuple[Step, Step]],
    default: Step | None,
    row: Sequence[Value],
    ctx: SessionContext,
) -> Value:
    value = None if subject is None else subject(row, ctx)
    for condition, result in branches:
        if is_true(condition(row, ctx) if subject is None else _compare(operator.eq, value, condition(row, ctx))):
            return result(row, ctx)
    return None if default is None else default(row, ctx)


def is_true(value: Value) -> bool:
    return value is not None and _to_number(value) != 0


def _not(value: Value) -> Value:
    return None if value is None else int(not is_true(value))


def _to_number(value: Value) -> int | float | Decimal:
    if isinstance(value, int | float | Decimal):
        return value
    if isinstance(value, dt.date):
        return int(value.strftime("%Y%m%d%H%M%S" if isinstance(value, dt.datetime) else "%Y%m%d"))
    if isinstance(value, dt.timedelta):
        seconds = int(abs(value).total_seconds())
        number = seconds // 3600 * 10000 + seconds // 60 % 60 * 100 + seconds % 60
        return -number if value < dt.timedelta(0) else number
    return leading_number(_to_string(value))[0]


def _to_bytes(value: Value) -> bytes:
    return value if isinstance(value, bytes) else _to_string(value).encode()


def _to_string(value: Value) -> str:
    if isinstance(value, bytes):
        return value.decode("utf-8", "replace")
    if isinstance(value, float):
        return double_text(value)
    if isinstance(value, dt.timedelta):
        return format_time(value, 6 if value.microseconds else 0)
    return format(value, "f") if isinstance(value, Decimal) else str(int(value) if isinstance(value, bool) else value)


def _to_decimal(value: Value) -> Decimal:
    return Decimal(_to_string(_to_number(value)))


def _to_integer(value: Value) -> int:
    number = _to_number(value)
    if isinstance(number, float):
        rounded = int(number) if isinstance(value, str) else round(number)
    else:
        rounded = int(Decimal(number).to_integral_value(ROUND_HALF_UP))
    return max(-(2**63), min(rounded, 2**63 - 1))


#: The converter for each DuckDB type that a parameter can have.
_CONVERTERS: dict[str, Callable[[Value], Value]] = {
    "VARCHAR": _to_string,
    "BIGINT": _to_integer,
    "UBIGINT": _to_integer,
    "DOUBLE": lambda value: float(_to_number(value)),
}


def converter_to(t: SqlType, *, rounds: bool) -> Callable[[Value], Value]:
    """Return a function that converts a value of any type for a result column of type `t`.

    With `rounds`, a decimal gets the scale of `t`. Otherwise it keeps its own, which may grow from row to row.
    """
    if rounds and t.kind == "decimal":
        unit = Decimal(1).scaleb(-t.scale)
        return lambda value: None if value is None else _to_decimal(value).quantize(unit, ROUND_HALF_UP, _WIDE)
    kinds, convert = _RESULT_CONVERTERS.get(t.kind, (object, _to_string))
    return lambda value: value if value is None or isinstance(value, kinds) else convert(value)


#: For each kind of type, the classes of its values and the conversion of other values.
_RESULT_CONVERTERS: dict[str, tuple[type | tuple[type, ...], Callable[[Value], Value]]] = {
    "string": (str, _to_string),
    "binary": (bytes, _to_bytes),
    "int": (int, _to_integer),
    "uint": (int, _to_integer),
    "double": (float, _CONVERTERS["DOUBLE"]),
    "decimal": (Decimal, _to_decimal),
}


def _compare(test: Callable[[Any, Any], bool], left: Value, right: Value) -> Value:
    if left is None or right is None:
        return None
    if isinstance(left, str) and isinstance(right, str):
        return int(test(collation_key(left, CONNECTION_COLLATION), collation_key(right, CONNECTION_COLLATION)))
    if type(left) is type(right):
        return int(test(left, right))
    if isinstance(left, str | bytes | dt.date) and isinstance(right, str | bytes | dt.date):
        return int(test(_to_string(left), _to_string(right)))
    return int(test(*(side.number if isinstance(side, Member) else _to_number(side) for side in (left, right))))


def _is_in(value: Value, *items: Value) -> Value:
    matches = [_compare(operator.eq, value, item) for item in items]
    return 1 if 1 in matches else None if None in matches else 0


def _is_between(value: Value, low: Value, high: Value) -> Value:
    bounds = _compare(operator.ge, value, low), _compare(operator.le, value, high)
    return 0 if 0 in bounds else None if None in bounds else 1


def _match(matches: Callable[[str, str], bool], value: Value, pattern: Value) -> Value:
    return None if value is None or pattern is None else int(matches(_to_string(value), _to_string(pattern)))


def _like(value: Value, pattern: Value) -> Value:
    if isinstance(value, bytes) and pattern is not None:
        return int(like_bytes(value, _to_bytes(pattern), "\\"))
    return _match(partial(like, escape="\\", sensitive=False), value, pattern)


def _arithmetic(symbol: str, left: Value, right: Value, increment: int = 0) -> Value:
    """Apply an arithmetic operator. `increment` is div_precision_increment."""
    if left is None or right is None:
        return None
    x, y = _to_number(left), _to_number(right)
    if symbol in ("/", "DIV", "%") and not y:
        return None
    if symbol == "DIV":
        return int(_WIDE.divide(Decimal(_to_string(x)), Decimal(_to_string(y))))
    if isinstance(x, float) or isinstance(y, float):
        result: Value = _PYTHON_OPERATORS[symbol](float(x), float(y))
        return result
    if isinstance(x, int) and isinstance(y, int) and symbol != "/":
        integer = int(_WIDE.remainder(x, y) if symbol == "%" else _PYTHON_OPERATORS[symbol](x, y))
        if not -(2**63) <= integer < 2**64:
            raise mysql_error(1690, "BIGINT", f"({x} {symbol} {y})")
        return integer
    exact = _DECIMAL_OPERATORS[symbol](Decimal(x), Decimal(y))
    if symbol == "/":
        scale1, scale2 = (max(0, -int(Decimal(number).as_tuple().exponent)) for number in (x, y))
        scale = min(quotient_digits(scale1, scale2, increment), types.MAX_SCALE)
        return exact.quantize(Decimal(1).scaleb(-scale), ROUND_DOWN, _WIDE)
    return exact


_PYTHON_OPERATORS: dict[str, Callable[[float, float], float]] = {
    "+": operator.add, "-": operator.sub, "*": operator.mul, "/": operator.truediv, "%": math.fmod,
}  # fmt: skip
_DECIMAL_OPERATORS = {"+": _WIDE.add, "-": _WIDE.subtract, "*": _WIDE.multiply, "/": _WIDE.divide, "%": _WIDE.remainder}
_SYMBOLS = {exp.Add: "+", exp.Sub: "-", exp.Mul: "*", exp.IntDiv: "DIV", exp.Mod: "%"}
_OPERATORS: dict[type, Callable[..., Value]] = {
    **{kind: partial(_arithmetic, symbol) for kind, symbol in _SYMBOLS.items()},
    **{kind: partial(_compare, test) for kind, test in COMPARISONS.items()},
    exp.NullSafeEQ: lambda left, right: (
        int(left is right) if None in (left, right) else _compare(operator.eq, left, right)
    ),
    exp.Neg: partial(_arithmetic, "-", 0),
    exp.Not: _not,
    exp.Is: lambda value: int(value is None),
    exp.In: _is_in,
    exp.Between: _is_between,
    exp.Like: _like,
    exp.RegexpLike: partial(_match, lambda value, pattern: has_match(value, pattern, "i", _REGEXP_TIME_LIMIT)),
}
