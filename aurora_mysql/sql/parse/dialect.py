"""Configure sqlglot's MySQL parser to leave function calls as they are written.

sqlglot maps many MySQL functions to nodes shared by all dialects and loses the differences: ``CHAR(65,66)`` drops
arguments, ``ISNULL(a)`` becomes bare parentheses, and ``UTC_TIMESTAMP()`` becomes local time. Here every ordinary call
stays ``exp.Anonymous(name, arguments)``, and only calls with special syntax keep their nodes. The parser class is
compiled and cannot be subclassed, so importing this module edits its tables in place.
"""

from __future__ import annotations

from typing import Any

from sqlglot import exp
from sqlglot.dialects.mysql import MySQL
from sqlglot.tokens import TokenType  # type: ignore[attr-defined]
from sqlglot.trie import new_trie

from aurora_mysql.sql.parse.grammar.json_table import parse_json_table
from aurora_mysql.sql.parse.grammar.json_value import parse_json_value
from aurora_mysql.sql.parse.grammar.match import try_parse_match

#: Functions with special syntax, which keep sqlglot's parsers.
_SPECIAL_SYNTAX = {"CAST", "CHAR", "CONVERT", "EXTRACT", "GROUP_CONCAT", "POSITION", "SUBSTR", "SUBSTRING", "TRIM"}
_SPECIAL_SYNTAX |= {"VALUES", "MATCH", "JSON_TABLE", "WEIGHT_STRING"}

#: The key in a Cast node's meta that distinguishes a typed literal from CAST().
TYPED_LITERAL = "typed_literal"
#: The meta key that holds the character set of a string literal from a connection that doesn't use UTF-8.
LITERAL_CHARSET = "literal_charset"


#: Replaces the name in DEFAULT(column) where the parser would read DEFAULT as a value.
DEFAULT_OF = "_DEFAULT_OF"

#: Functions that sqlglot must recognize to parse DISTINCT, OVER and IGNORE NULLS correctly.
_SQLGLOT_FUNCTIONS = {"COUNT"}


def _typed_literal(_: Any, literal: Any, kind: Any) -> Any:
    """Build a marked cast for DATE'...', TIME'...' or TIMESTAMP'...', where an invalid value is an error, not NULL."""
    node = exp.Cast(this=literal, to=kind)
    node.meta[TYPED_LITERAL] = True
    return node


def _call_or_type(parser: Any) -> Any:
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


def _variable(parser: Any) -> Any:
    """Parse ``@v`` or ``@v := expression``, which is valid wherever an operand is."""
    variable = parser._parse_parameter()
    if parser._match(TokenType.COLON_EQ):
        return exp.PropertyEQ(this=variable, expression=parser._parse_assignment())
    return parser._parse_column_ops(variable)


def _like(parser: Any, subject: Any) -> Any:
    """Parse the rest of LIKE. sqlglot accepts only a literal after ESCAPE."""
    like = exp.Like(this=subject, expression=parser._parse_range_rhs())
    return exp.Escape(this=like, expression=parser._parse_unary()) if parser._match(TokenType.ESCAPE) else like


def _between(parser: Any, subject: Any) -> Any:
    """Parse the rest of BETWEEN. Its upper bound may be another predicate, such as ``b IN (...)``."""
    low = parser._parse_range_rhs()
    parser._match(TokenType.AND)
    return parser.expression(exp.Between(this=subject, low=low, high=parser._parse_range()))


def _install() -> None:
    parser = MySQL.Parser
    parser.UNARY_PARSERS[TokenType.PARAMETER] = _variable
    parser.RANGE_PARSERS[TokenType.LIKE] = _like
    parser.RANGE_PARSERS[TokenType.BETWEEN] = _between
    # SET is reserved. sqlglot would take it for an alias in ``UPDATE (SELECT ...) x, t SET ...``.
    parser.TABLE_ALIAS_TOKENS = parser.TABLE_ALIAS_TOKENS - {TokenType.SET}
    parser.UPDATE_ALIAS_TOKENS = parser.UPDATE_ALIAS_TOKENS - {TokenType.STRAIGHT_JOIN}
    # In MySQL, < and = have equal precedence. Merge them into the EQUALITY level: assignment targets are parsed at the
    # COMPARISON level, which must not consume =.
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
    # sqlglot knows these cast types only with the word INTEGER.
    integer_types = {"SIGNED INT": TokenType.BIGINT, "UNSIGNED INT": TokenType.UBIGINT}
    MySQL.Tokenizer.KEYWORDS.update(integer_types)
    new_trie(integer_types, MySQL.Tokenizer._KEYWORD_TRIE)
    # sqlglot has no MySQL geometry types for CAST. The grammar has already refused every other unknown type.
    MySQL.SUPPORTS_USER_DEFINED_TYPES = True
    parser.FUNC_TOKENS.add(TokenType.DEFAULT)
    parser.FUNCTION_PARSERS["JSON_TABLE"] = parse_json_table  # type: ignore[assignment]
    parser.NO_PAREN_FUNCTION_PARSERS["MATCH"] = try_parse_match
    parser.FUNCTION_PARSERS["JSON_VALUE"] = parse_json_value  # type: ignore[assignment]
    parser.FUNCTION_PARSERS["VALUES"] = lambda self: exp.Anonymous(this="VALUES", expressions=[self._parse_column()])
    for kind in (exp.DataType.Type.DATE, exp.DataType.Type.TIME, exp.DataType.Type.TIMESTAMPTZ):
        parser.TYPE_LITERAL_PARSERS[kind] = _typed_literal  # type: ignore[assignment]
    # Give the stand-in for || as concatenation (sql_mode.CONCATENATION) the precedence that it has in MySQL.
    parser.EXPONENT[TokenType.AMP_GT] = exp.DPipe
    # MySQL has no lambdas: the arrow in JSON_LENGTH(j->'$.a') is the JSON path operator.
    parser.LAMBDAS.clear()
    parser.COLUMN_OPERATORS[TokenType.ARROW] = lambda _, this, path: exp.Anonymous(
        this="json_extract", expressions=[this, path]
    )
    parser.COLUMN_OPERATORS[TokenType.DARROW] = lambda _, this, path: exp.Anonymous(
        this="json_unquote", expressions=[exp.Anonymous(this="json_extract", expressions=[this, path])]
    )


_install()
