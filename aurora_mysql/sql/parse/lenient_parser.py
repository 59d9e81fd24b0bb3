"""Read stored text that the grammar rejects, with a subclass of sqlglot's lenient parser.

The first release stored views and expressions without validating them, so they may have syntax such as ``a == b``.
The subclass builds the same trees as the grammar: above all, an ordinary call stays ``exp.Anonymous``.

The compiled build of sqlglot forbids subclasses, so the base class comes from a private copy of the parser's Python
source. Loading it takes time and memory, so import this module only when there is such text.
"""

from __future__ import annotations

import builtins
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import TYPE_CHECKING, Any, ClassVar

import sqlglot
from sqlglot import exp
from sqlglot.dialects.mysql import MySQL
from sqlglot.errors import SqlglotError
from sqlglot.tokens import TokenType  # type: ignore[attr-defined]

from aurora_mysql.sql.parse.dialect import TYPED_LITERAL

#: Functions with special syntax, which keep sqlglot's parsers.
_SPECIAL_SYNTAX = {"CAST", "CHAR", "CONVERT", "EXTRACT", "GROUP_CONCAT", "POSITION", "SUBSTR", "SUBSTRING", "TRIM"}
_SPECIAL_SYNTAX |= {"MATCH", "JSON_TABLE", "WEIGHT_STRING"}


def _copy_module(name: str, replacements: dict[str, object]) -> ModuleType:
    """Run the source of a module of sqlglot in a new module, whose imports find `replacements` first."""

    def import_module(imported: str, *arguments: Any) -> object:
        return replacements.get(imported) or __import__(imported, *arguments)

    module = ModuleType(name)
    vars(module)["__builtins__"] = {**vars(builtins), "__import__": import_module}
    path = Path(sqlglot.__file__).parent.parent.joinpath(*name.split(".")).with_suffix(".py")
    SourceFileLoader(name, str(path)).exec_module(module)
    return module


def _copy_mysql_parser() -> Any:
    """Return an uncompiled copy of sqlglot's parser class for MySQL, with a copy of its base class."""
    base = _copy_module("sqlglot.parser", {})
    package = SimpleNamespace(**{**vars(sqlglot), "parser": base})
    return _copy_module("sqlglot.parsers.mysql", {"sqlglot": package, "sqlglot.parser": base}).MySQLParser


if TYPE_CHECKING:
    from sqlglot.parser import Parser
    from sqlglot.parsers.mysql import MySQLParser
else:
    MySQLParser = _copy_mysql_parser()


def try_parse_leniently(text: str) -> exp.Expression | None:
    """Return the tree of a query, or None if sqlglot rejects it too."""
    try:
        trees = parse_leniently(text)
    except SqlglotError:
        return None
    tree = trees[0] if len(trees) == 1 else None
    return tree if isinstance(tree, exp.Select | exp.SetOperation | exp.Subquery | exp.Values) else None


def parse_leniently(text: str) -> list[exp.Expr | None]:
    """Return the tree of each statement. Raises `SqlglotError`."""
    dialect = MySQL()
    # The parser asks its dialect for another parser to read an optimizer hint.
    dialect.parser_class = _LenientParser  # type: ignore[assignment]
    return dialect.parse(text)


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


def _extract_json(_: Parser, document: exp.Expr, path: exp.Expr) -> exp.Anonymous:
    return exp.Anonymous(this="json_extract", expressions=[document, path])


def _extract_json_text(parser: Parser, document: exp.Expr, path: exp.Expr) -> exp.Anonymous:
    return exp.Anonymous(this="json_unquote", expressions=[_extract_json(parser, document, path)])


class _LenientParser(MySQLParser):
    RANGE_PARSERS: ClassVar = {**MySQLParser.RANGE_PARSERS, TokenType.BETWEEN: _between}
    # In MySQL, < and = have equal precedence.
    EQUALITY: ClassVar = {**MySQLParser.EQUALITY, **MySQLParser.COMPARISON}
    COMPARISON: ClassVar = {}
    UNARY_PARSERS: ClassVar = {
        **dict.fromkeys(MySQLParser.TYPE_TOKENS - {TokenType.INTERVAL}, _call_or_type),
        **MySQLParser.UNARY_PARSERS,
    }
    # sqlglot must recognize COUNT to parse DISTINCT, OVER and IGNORE NULLS correctly.
    FUNCTIONS: ClassVar = {"COUNT": MySQLParser.FUNCTIONS["COUNT"]}
    FUNCTION_PARSERS: ClassVar = {
        name: parse for name, parse in MySQLParser.FUNCTION_PARSERS.items() if name in _SPECIAL_SYNTAX
    }
    NO_PAREN_FUNCTIONS: ClassVar = {}
    TYPE_LITERAL_PARSERS: ClassVar[dict[exp.DType, Any]] = {
        **MySQLParser.TYPE_LITERAL_PARSERS,
        exp.DType.DATE: _typed_literal,
        exp.DType.TIME: _typed_literal,
        exp.DType.TIMESTAMPTZ: _typed_literal,
    }
    # MySQL has no lambdas: the arrow in JSON_LENGTH(j->'$.a') is the JSON path operator.
    LAMBDAS: ClassVar = {}
    COLUMN_OPERATORS: ClassVar = {
        **MySQLParser.COLUMN_OPERATORS,
        TokenType.ARROW: _extract_json,
        TokenType.DARROW: _extract_json_text,
    }
