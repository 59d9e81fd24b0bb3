"""Format expressions as MySQL 8.0 prints definitions: ``UCASE(a) = 'X'`` becomes ``(upper(`a`) = 'X')``."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.mariadb import find_nearest
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.builtins.scalar.clock import READS_UTC
from aurora_mysql.sql.functions.lookup import find_function, is_builtin, printed_name
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.parse.ddl.stored_expressions import (
    parenthesize,
    unquote_keywords,
)
from aurora_mysql.sql.parse.dialect import TYPED_LITERAL
from aurora_mysql.sql.parse.grammar.json_value import WITH_CLAUSES, WRITTEN
from aurora_mysql.sql.parse.grammar.operators import NODES, NUMERIC_OPERATORS
from aurora_mysql.sql.parse.grammar.statements import check_expression
from aurora_mysql.sql.parse.parentheses import unwrap_scalar
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.parse.tokens.keywords import BARE_FUNCTIONS
from aurora_mysql.sql.type_rules import types


class Unprintable(Exception):
    """Raised for an unsupported node. The caller then shows the original SQL text."""


_OPERATORS: dict[type[exp.Expression], str] = {
    **{NODES[symbol]: symbol for symbol in NUMERIC_OPERATORS - {"MOD"}},
    exp.EQ: "=", exp.NEQ: "<>", exp.GT: ">", exp.GTE: ">=", exp.LT: "<", exp.LTE: "<=", exp.NullSafeEQ: "<=>",
}  # fmt: skip
_OPPOSITES: dict[type[exp.Expression], str] = {
    exp.EQ: "<>", exp.NEQ: "=", exp.GT: "<=", exp.GTE: "<", exp.LT: ">=", exp.LTE: ">",
}  # fmt: skip
_CONDITIONS = (
    exp.Predicate,
    exp.Connector,
    exp.Xor,
    exp.Not,
    exp.Boolean,
    exp.Escape,
    exp.RegexpLike,
    exp.MatchAgainst,
)
_CAST_TYPES = {
    "BIGINT": "signed", "INT": "signed", "UBIGINT": "unsigned", "UINT": "unsigned", "DECIMAL": "decimal",
    "DATE": "date", "DATETIME": "datetime", "TIMESTAMP": "datetime", "TIME": "time", "JSON": "json", "DOUBLE": "double",
    "FLOAT": "float", "YEAR": "year",
}  # fmt: skip
#: The functions of the current time that take a precision.
_CLOCKS = {name for name in READS_UTC if FUNCTIONS[name].accepts(1)}
_ESCAPES = str.maketrans({"\\": "\\\\", "'": "\\'", "\0": "\\0", "\n": "\\n", "\r": "\\r", "\x1a": "\\Z"})


class Printer:
    """Formats the expressions of a table definition. A subclass adds the tables and subqueries of views."""

    #: The character set that precedes each string literal, or ''.
    introducer = "_utf8mb4"

    def __init__(self, *, for_mariadb: bool = False) -> None:
        #: Omit what MariaDB could not load: the default type of JSON_VALUE, and the introducer of an escaped string.
        self.for_mariadb = for_mariadb

    def column(self, node: exp.Column) -> str:
        if node.name.upper() in BARE_FUNCTIONS and not (node.table or node.this.args.get("quoted")):
            return f"{printed_name(node.name.lower())}()"
        return backtick(node.name)

    def query(self, node: exp.Expression) -> str:
        raise Unprintable

    def order(self, order: exp.Expression) -> str:
        raise Unprintable

    def expr(self, node: Any) -> str:
        """Format a node. Raises :class:`Unprintable` if its type is unsupported."""
        if printer := _PRINTERS.get(type(node)):
            return printer(self, node)
        if word := _OPERATORS.get(type(node)):
            if isinstance(node.expression, exp.All | exp.Any):
                word = f"{word} {node.expression.key}"
                word = {"= any": "in", "<> all": "not in"}.get(word, word)
                return f"{self.expr(node.this)} {word} ({self.query(node.expression.this)})"
            if isinstance(node.this, exp.Interval):
                return f"({self.expr(node.expression)} {word} {self.expr(node.this)})"
            return f"({self.expr(node.this)} {word} {self.expr(node.expression)})"
        raise Unprintable

    def filter(self, node: exp.Expression) -> str:
        """Format the condition of WHERE, ON or HAVING, in which NULL has the effect of false."""
        node = unwrap_scalar(node)
        if isinstance(node, exp.And):
            return "(" + " and ".join(map(self.filter, _flatten(node, exp.And))) + ")"
        if isinstance(node, exp.Not) and _tests_subquery(node.this):
            return f"{self.expr(unwrap_scalar(node.this))} is false"
        return _condition(self, node)

    def list(self, nodes: Sequence[exp.Expression]) -> str:
        return ",".join(map(self.expr, nodes))


def _quote(p: Printer, text: str) -> str:
    escaped = text.translate(_ESCAPES)
    return f"{'' if p.for_mariadb and escaped != text else p.introducer}'{escaped}'"


def _bare(p: Printer, node: exp.Expression) -> str:
    """Format a node, without the character set if it is a string literal."""
    return f"'{str(node.this).translate(_ESCAPES)}'" if node.is_string else p.expr(node)


def _introduced(p: Printer, node: exp.Introducer) -> str:
    """Format a literal with its character set. Without a space, ``_binary 0x41`` would be read as a name."""
    return f"{str(node.this).lower()}{'' if node.expression.is_string else ' '}{_bare(p, node.expression)}"


def _is_condition(node: exp.Expression) -> bool:
    function = find_function(node)
    return isinstance(node, _CONDITIONS) or (function is not None and function.returns is types.BOOL)


def _condition(p: Printer, node: exp.Expression) -> str:
    """Format the operand of a logical operator. MySQL turns any other value into a comparison with 0."""
    return p.expr(node) if _is_condition(unwrap_scalar(node)) else f"(0 <> {p.expr(node)})"


def _tests_subquery(node: exp.Expression) -> bool:
    node = unwrap_scalar(node)
    return isinstance(node, exp.Exists) or (isinstance(node, exp.In) and node.args.get("query") is not None)


def _paren(p: Printer, node: exp.Paren) -> str:
    """Format the content. A comparison with a subquery has no parentheses of its own, which an operator may need."""
    inner = unwrap_scalar(node.this.this) if isinstance(node.this, exp.Not) else node.this
    is_open = inner.args.get("query") is not None or isinstance(inner.args.get("expression"), exp.All | exp.Any)
    is_operand = isinstance(node.parent, exp.Binary | exp.Predicate | exp.Paren) and not isinstance(
        node.parent, exp.Connector
    )
    return f"({p.expr(node.this)})" if is_open and is_operand else p.expr(node.this)


def _is(p: Printer, node: exp.Is, word: str = "is") -> str:
    if not isinstance(node.expression, exp.Null | exp.Boolean):
        raise Unprintable
    is_truth = isinstance(node.expression, exp.Boolean)
    text = f"{_condition(p, node.this) if is_truth else p.expr(node.this)} {word} {p.expr(node.expression).lower()}"
    is_filter = isinstance(node.parent, exp.Where | exp.Having | exp.Join | exp.And)
    return text if is_truth and is_filter and _tests_subquery(node.this) else f"({text})"


def _connector(p: Printer, node: exp.And | exp.Or) -> str:
    return "(" + f" {node.key} ".join(_condition(p, n) for n in _flatten(node, type(node))) + ")"


def _flatten(node: exp.Expression, kind: type[exp.Expression]) -> Iterator[exp.Expression]:
    for side in (node.this, node.expression):
        unwrapped = unwrap_scalar(side)
        if isinstance(unwrapped, kind):
            yield from _flatten(unwrapped, kind)
        else:
            yield side


def _negation(p: Printer, node: exp.Expression) -> str:
    """Format ``NOT node``, which MySQL rewrites without the NOT where it can."""
    inner = unwrap_scalar(node)
    if not _is_condition(inner):
        return f"(0 = {p.expr(inner)})"
    if isinstance(inner, exp.Not):
        return _condition(p, inner.this)
    if isinstance(inner, exp.And | exp.Or):
        word = " or " if isinstance(inner, exp.And) else " and "
        return "(" + word.join(_negation(p, operand) for operand in _flatten(inner, type(inner))) + ")"
    if type(inner) in _OPPOSITES and not isinstance(inner.expression, exp.All | exp.Any):
        return f"({p.expr(inner.this)} {_OPPOSITES[type(inner)]} {p.expr(inner.expression)})"
    if isinstance(inner, exp.Is):
        return _is(p, inner, "is not")
    if isinstance(inner, exp.In):
        return _in(p, inner, "not in")
    if isinstance(inner, exp.Between):
        return _between(p, inner, "not between")
    return f"(not({p.expr(inner)}))"


def _between(p: Printer, node: exp.Between, word: str = "between") -> str:
    return f"({p.expr(node.this)} {word} {p.expr(node.args['low'])} and {p.expr(node.args['high'])})"


def _in(p: Printer, node: exp.In, word: str = "in") -> str:
    """Format IN or NOT IN. MySQL prints a list with one value as a comparison."""
    if (query := node.args.get("query")) is not None:
        return f"{p.expr(node.this)} {word} {p.expr(query)}"
    if len(node.expressions) == 1:
        return f"({p.expr(node.this)} {'=' if word == 'in' else '<>'} {p.expr(node.expressions[0])})"
    return f"({p.expr(node.this)} {word} ({p.list(node.expressions)}))"


def _like(p: Printer, node: exp.Like, escape: str = "") -> str:
    text = f"({p.expr(node.this)} like {p.expr(node.expression)}{escape})"
    return f"(not({text}))" if node.args.get("negate") else text


def _escape(p: Printer, node: exp.Escape) -> str:
    if not isinstance(node.this, exp.Like):
        raise Unprintable
    return _like(p, node.this, f" escape {p.expr(node.expression)}")


def _cast(p: Printer, node: exp.Cast) -> str:
    inner = p.expr(node.this)
    to = node.args["to"]
    kind = str(to.this.value if hasattr(to.this, "value") else to.this)
    sizes = ",".join(p.expr(x.this) for x in to.expressions)
    size = f"({sizes})" if sizes else ""
    if TYPED_LITERAL.get(node):
        return f"{'TIMESTAMP' if kind == 'TIMESTAMPTZ' else kind}{_bare(p, node.this)}"
    if kind == "CHARACTER_SET":
        charset = str(to.args["kind"].this).lower()
        # This argument is the only difference between CAST AS CHAR CHARACTER SET and CONVERT ... USING.
        cast = "nested" in to.args
        return f"cast({inner} as char{size} charset {charset})" if cast else f"convert({inner} using {charset})"
    if kind in ("CHAR", "VARCHAR", "NCHAR"):
        return f"cast({inner} as char{size} charset utf8mb4)"
    if kind == "BINARY":
        return f"cast({inner} as char{size} charset binary)"
    name = str(to.args["kind"]).lower() if kind == "USER-DEFINED" else _CAST_TYPES.get(kind)
    if name is None:
        raise Unprintable
    if name == "decimal" and "," not in size:
        size = f"({sizes or 10},0)"
    elif name == "float" and sizes.isdigit():
        name, size = "double" if int(sizes) > 24 else name, ""
    return f"cast({inner} as {name}{'' if sizes == '0' else size})"


def _case(p: Printer, node: exp.Case) -> str:
    text = "(case"
    if node.this is not None:
        text += f" {p.expr(node.this)}"
    for branch in node.args.get("ifs") or []:
        text += f" when {p.expr(branch.this)} then {p.expr(branch.args['true'])}"
    default = node.args.get("default")
    return text + (f" else {p.expr(default)}" if default is not None else "") + " end)"


def _interval(p: Printer, node: exp.Interval) -> str:
    amount, unit = node.this, node.args.get("unit")
    if unit is None:
        raise Unprintable
    # The parser stores the amount as a string, even if it was written as a number.
    is_integer = isinstance(amount, exp.Literal) and amount.this.lstrip("-").isdigit()
    return f"interval {amount.this if is_integer else p.expr(amount)} {str(unit.name).lower()}"


def _call(p: Printer, node: exp.Anonymous) -> str:
    name = node.name.lower()
    arguments = node.expressions
    if name in ("date_add", "adddate", "date_sub", "subdate") and len(arguments) == 2:
        sign = "+" if name in ("date_add", "adddate") else "-"
        step = arguments[1]
        text = p.expr(step) if isinstance(step, exp.Interval) else f"interval {p.expr(step)} day"
        return f"({p.expr(arguments[0])} {sign} {text})"
    if name in ("json_value", WITH_CLAUSES) and len(arguments) in (2, 5):
        return _json_value(p, *arguments)
    if name == "date" and len(arguments) == 1:
        return f"cast({p.expr(arguments[0])} as date)"
    if name == "mod" and len(arguments) == 2:
        return f"({p.expr(arguments[0])} % {p.expr(arguments[1])})"
    if name in ("timestampdiff", "timestampadd") and len(arguments) == 3:
        unit, first, second = arguments[0].name.upper(), p.expr(arguments[1]), p.expr(arguments[2])
        if name == "timestampadd":
            return f"({second} + interval {first} {unit.lower()})"
        return f"timestampdiff({unit},{first},{second})"
    if name == "get_format" and len(arguments) == 2:
        return f"get_format({arguments[0].name.upper()}, {p.expr(arguments[1])})"
    if name == "isnull" and len(arguments) == 1:
        return f"({p.expr(arguments[0])} is null)"
    name = printed_name(name) if is_builtin(name) else backtick(node.name)
    text = p.list(arguments)
    return f"{name}({'' if text == '0' and name in _CLOCKS else text})"


def _json_value(p: Printer, document: exp.Expression, path: exp.Expression, *clauses: exp.Expression) -> str:
    text = f"json_value({p.expr(document)}, {p.expr(path)}"
    if clauses and isinstance(clauses[0], exp.Cast):
        cast = p.expr(clauses[0]).removeprefix("cast(NULL as ").removesuffix(")")
        if not clauses[0].to.args.get("kind"):  # Naming the character set would change the collation.
            cast = cast.removesuffix(" charset utf8mb4")
        returning = cast.replace(",", ", ").replace(" charset ", " character set ")
        text += f" returning {returning}"
    elif not p.for_mariadb:
        text += " returning char(512)"
    for action, event in zip(clauses[1:], ("empty", "error"), strict=False):
        if isinstance(action, exp.Var):
            text += f" error on {event}"
        elif not isinstance(action, exp.Null):
            # A default must be a literal, so a negative number has no parentheses.
            default = f"-{p.expr(action.this)}" if isinstance(action, exp.Neg) else p.expr(action)
            text += f" default {default} on {event}"
        elif WRITTEN.is_on(action):
            text += f" null on {event}"
    return text + ")"


def _group_concat(p: Printer, node: exp.GroupConcat) -> str:
    inner, order = node.this, ""
    if isinstance(inner, exp.Order):
        parts = [
            f"{p.expr(o.this)} {'DESC' if o.args.get('desc') else 'ASC'}" if isinstance(o, exp.Ordered) else p.expr(o)
            for o in inner.expressions
        ]
        order, inner = f" order by {','.join(parts)}", inner.this
    separator = node.args.get("separator")
    divider = "','" if separator is None else p.expr(separator)
    return f"group_concat({p.expr(inner)}{order} separator {divider})"


def window_text(p: Printer, node: exp.Window) -> str:
    """Format what follows OVER, or AS in a WINDOW clause."""
    base = node.args.get("alias")
    if base is not None and "partition_by" not in node.args:
        return backtick(base.name)
    text = "" if base is None else f"{backtick(base.name)} "
    partition = node.args.get("partition_by") or []
    if partition:
        text += f"PARTITION BY {p.list(partition)} "
    order = node.args.get("order")
    if order is not None:
        text += f"ORDER BY {p.order(order)} "
    spec = node.args.get("spec")
    if spec is not None:
        text += f"{str(spec.args['kind']).upper()} "
        text += f"BETWEEN {_bound(p, spec, 'start')} AND {_bound(p, spec, 'end')}"
    return f"({text}) "


def _window(p: Printer, node: exp.Window) -> str:
    inner = node.this
    call = f"{inner.name.lower()}({p.list(inner.expressions)})" if isinstance(inner, exp.Anonymous) else p.expr(inner)
    return f"{call} OVER {window_text(p, node)}"


def _bound(p: Printer, spec: exp.Expression, side: str) -> str:
    value = spec.args.get(side)
    if value is None:
        return "CURRENT ROW"
    text = p.expr(value) if isinstance(value, exp.Expression) else str(value).upper()
    if isinstance(value, exp.Interval):
        text = f"INTERVAL{text.removeprefix('interval')} "
    return f"{text} {str(spec.args.get(f'{side}_side') or '').upper()}".strip()


def _substring(p: Printer, node: exp.Substring) -> str:
    return f"substr({p.list([n for n in (node.this, node.args.get('start'), node.args.get('length')) if n])})"


def _trim(p: Printer, node: exp.Trim) -> str:
    inner, removed = p.expr(node.this), node.expression
    position = str(node.args.get("position") or "").lower()
    if not position and not removed:
        return f"trim({inner})"
    trim_spec = f"{position or 'both'} {p.expr(removed)}" if removed else position
    return f"trim({trim_spec} from {inner})"


def _chr(p: Printer, node: exp.Chr) -> str:
    charset = node.args.get("charset")
    return f"char({p.list(node.expressions)}{'' if charset is None else f' using {charset.name}'})"


def _adjacent_strings(p: Printer, node: exp.Concat) -> str:
    if not all(isinstance(n, exp.Literal) and n.is_string for n in node.expressions):
        raise Unprintable
    return _quote(p, "".join(str(n.this) for n in node.expressions))


def _match(p: Printer, node: exp.MatchAgainst) -> str:
    modifier = f" {str(node.args['modifier']).lower()}" if node.args.get("modifier") else ""
    return f"(match {p.list(node.expressions)} against ({p.expr(node.this)}{modifier}))"


def _qualified_call(p: Printer, node: exp.Dot) -> str:
    call = node.expression
    if not isinstance(call, exp.Anonymous):
        raise Unprintable
    return f"{backtick(node.this.name)}.{backtick(call.name)}({p.list(call.expressions)})"


_PRINTERS: dict[type[exp.Expression], Callable[[Printer, Any], str]] = {
    exp.Paren: _paren,
    exp.Alias: lambda p, n: p.expr(n.this),
    exp.Column: lambda p, n: p.column(n),
    exp.Literal: lambda p, n: _quote(p, str(n.this)) if n.is_string else str(n.this),
    exp.Null: lambda p, n: "NULL",
    exp.Boolean: lambda p, n: "true" if n.this else "false",
    exp.HexString: lambda p, n: f"0x{n.this.lower()}" if n.this else "X''",
    exp.BitString: lambda p, n: f"0x{int(n.this, 2).to_bytes((len(n.this) + 7) // 8).hex()}" if n.this else "b''",
    exp.Introducer: _introduced,
    exp.And: _connector,
    exp.Or: _connector,
    exp.Not: lambda p, n: _negation(p, n.this),
    exp.Xor: lambda p, n: f"({_condition(p, n.this)} xor {_condition(p, n.expression)})",
    exp.Is: _is,
    exp.Between: _between,
    exp.In: _in,
    exp.Like: _like,
    exp.Escape: _escape,
    exp.RegexpLike: lambda p, n: f"regexp_like({p.expr(n.this)},{p.expr(n.expression)})",
    exp.Neg: lambda p, n: f"-({p.expr(n.this)})",
    exp.BitwiseNot: lambda p, n: f"~({p.expr(n.this)})",
    exp.Cast: _cast,
    exp.Collate: lambda p, n: f"({p.expr(n.this)} collate {find_nearest(n.expression.name) or n.expression.name})",
    exp.Case: _case,
    exp.If: lambda p, n: f"if({p.list((n.this, n.args['true'], n.args['false']))})",
    exp.Interval: _interval,
    exp.Anonymous: _call,
    exp.Count: lambda p, n: f"count({'0' if isinstance(n.this, exp.Star) else p.expr(n.this)})",
    exp.Distinct: lambda p, n: f"distinct {p.list(n.expressions)}",
    exp.GroupConcat: _group_concat,
    exp.Window: _window,
    exp.Substring: _substring,
    exp.Trim: _trim,
    exp.Extract: lambda p, n: f"extract({str(n.name).lower()} from {p.expr(n.expression)})",
    exp.StrPosition: lambda p, n: f"locate({p.expr(n.args['substr'])},{p.expr(n.this)})",
    exp.Chr: _chr,
    exp.Concat: _adjacent_strings,
    exp.DPipe: lambda p, n: f"concat({p.expr(n.this)},{p.expr(n.expression)})",
    exp.MatchAgainst: _match,
    exp.JSONArrayContains: lambda p, n: f"{p.expr(n.this)} member of ({p.expr(n.expression)})",
    exp.AtTimeZone: lambda p, n: f"{p.expr(n.this)} at time zone {_bare(p, n.args['zone'].find(exp.Literal))}",
    exp.Tuple: lambda p, n: f"({p.list(n.expressions)})",
    exp.Subquery: lambda p, n: f"({p.query(n.this)})",
    exp.Exists: lambda p, n: f"exists({p.query(n.this)})",
    exp.Dot: _qualified_call,
}


@lru_cache(maxsize=1024)
def expression_text(expression: str, *, for_mariadb: bool = False) -> str:
    """Format an expression of a generated column, check, default or key, without the clause's own parentheses.

    Fall back to the stored text if CREATE TABLE would reject the formatted text, because dumps must load.
    """
    expression = unquote_keywords(expression)
    try:
        text = Printer(for_mariadb=for_mariadb).expr(parse_one_mysql(f"SELECT {expression}").expressions[0])
        check_expression(text)
    except (Unprintable, MySQLError):
        return parenthesize(expression)
    return text
