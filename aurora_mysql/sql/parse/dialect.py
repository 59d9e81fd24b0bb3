"""Read stored text that the grammar rejects, with sqlglot's lenient parser.

The first release stored views and expressions without validating them, so they may have syntax such as ``a == b``.
sqlglot is configured to build the same trees as the grammar: above all, an ordinary call stays ``exp.Anonymous``. The
parser class may be compiled and cannot be subclassed, so importing this module edits its tables in place.
"""

from __future__ import annotations

from sqlglot import exp, parse_one
from sqlglot.dialects.mysql import MySQL
from sqlglot.errors import SqlglotError
from sqlglot.parser import Parser
from sqlglot.tokens import TokenType  # type: ignore[attr-defined]

from aurora_mysql.sql.parse.meta_keys import MetaKey

#: Functions with special syntax, which keep sqlglot's parsers.
_SPECIAL_SYNTAX = {"CAST", "CHAR", "CONVERT", "EXTRACT", "GROUP_CONCAT", "POSITION", "SUBSTR", "SUBSTRING", "TRIM"}
_SPECIAL_SYNTAX |= {"MATCH", "JSON_TABLE", "WEIGHT_STRING"}

#: The key in a Cast node's meta that distinguishes a typed literal from CAST().
TYPED_LITERAL = MetaKey[bool]("typed_literal")
#: The meta key that holds the character set of a string literal from a connection that doesn't use UTF-8.
LITERAL_CHARSET = MetaKey[str]("literal_charset")
#: The meta key that holds the collation of the connection that created the view of a string literal.
LITERAL_COLLATION = MetaKey[str]("literal_collation")
#: The name of the call DEFAULT(column).
DEFAULT_OF = "_DEFAULT_OF"

#: Functions that sqlglot must recognize to parse DISTINCT, OVER and IGNORE NULLS correctly.
_SQLGLOT_FUNCTIONS = {"COUNT"}


def try_parse_leniently(text: str) -> exp.Expression | None:
    """Return the tree of a query, or None if sqlglot rejects it too."""
    try:
        tree = parse_one(text, dialect="mysql")
    except SqlglotError:
        return None
    return tree if isinstance(tree, exp.Select | exp.SetOperation | exp.Subquery | exp.Values) else None


def _typed_literal(_: Parser, literal: exp.Expr, kind: exp.Expr) -> exp.Cast:
    """Build a marked cast for DATE'...', TIME'...' or TIMESTAMP'...', where an invalid value is an error, not NULL."""
    node = exp.Cast(this=literal, to=kind)
    TYPED_LITERAL.set(node, True)
    return node


def _call_or_type(parser: Parser) -> exp.Expr | None:
    """Parse an expression that starts with a type name.

    By default sqlglot tries ``DATE(x)`` as a type and then as a call, which parses ``x`` twice. In MySQL, the type of a
    typed literal never has parentheses, so a parenthesis always means a call. BINARY is an operator, whose operand may
    have parentheses.
    """
    is_call = parser._match(TokenType.L_PAREN, advance=False)
    if is_call and parser._prev.token_type == TokenType.BINARY:
        return exp.Cast(this=parser._parse_column(), to=exp.DataType(this=exp.DataType.Type.BINARY))
    parser._retreat(parser._index - 1)
    return parser._parse_column() if is_call else parser._parse_type()


def _between(parser: Parser, subject: exp.Expr) -> exp.Between:
    """Parse the rest of BETWEEN. Its upper bound may be another predicate, such as ``b IN (...)``."""
    low = parser._parse_range_rhs()
    parser._match(TokenType.AND)
    return parser.expression(exp.Between(this=subject, low=low, high=parser._parse_range()))


def _install() -> None:
    parser = MySQL.Parser
    parser.RANGE_PARSERS[TokenType.BETWEEN] = _between
    # In MySQL, < and = have equal precedence.
    parser.EQUALITY.update(parser.COMPARISON)
    parser.COMPARISON.clear()
    for token in parser.TYPE_TOKENS - {TokenType.INTERVAL}:
        parser.UNARY_PARSERS.setdefault(token, _call_or_type)
    for name in list(parser.FUNCTIONS):
        if name not in _SQLGLOT_FUNCTIONS:
            del parser.FUNCTIONS[name]
    for name in list(parser.FUNCTION_PARSERS):
        if name not in _SPECIAL_SYNTAX:
            del parser.FUNCTION_PARSERS[name]
    parser.NO_PAREN_FUNCTIONS.clear()
    for kind in (exp.DataType.Type.DATE, exp.DataType.Type.TIME, exp.DataType.Type.TIMESTAMPTZ):
        parser.TYPE_LITERAL_PARSERS[kind] = _typed_literal  # type: ignore[assignment]
    # MySQL has no lambdas: the arrow in JSON_LENGTH(j->'$.a') is the JSON path operator.
    parser.LAMBDAS.clear()
    parser.COLUMN_OPERATORS[TokenType.ARROW] = lambda _, this, path: exp.Anonymous(
        this="json_extract", expressions=[this, path]
    )
    parser.COLUMN_OPERATORS[TokenType.DARROW] = lambda _, this, path: exp.Anonymous(
        this="json_unquote", expressions=[exp.Anonymous(this="json_extract", expressions=[this, path])]
    )


_install()
