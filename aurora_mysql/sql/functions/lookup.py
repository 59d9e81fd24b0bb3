"""Looks up the functions that `builtins` has registered."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.functions.aggregates import AGGREGATE_SYNONYMS, is_aggregate_name
from aurora_mysql.sql.functions.registry import FUNCTIONS, SYNTAX_FUNCTIONS, Function, Volatility

#: Operators and clauses that are written like calls. The parser gives them node types of their own.
_CALL_LIKE_KEYWORDS = frozenset(("cast", "convert", "exists", "group_concat", "if", "json_table", "position", "row"))


def find_function(node: exp.Expression) -> Function | None:
    """Return the built-in scalar function that `node` calls, if any."""
    if isinstance(node, exp.Anonymous):
        function = FUNCTIONS.get(str(node.this).lower())
        # A rule for a node type can't read a plain call, which is then one of a stored function with a quoted name.
        return None if function is not None and function.syntax and function.is_special else function
    return SYNTAX_FUNCTIONS.get(type(node))


def is_builtin(name: str) -> bool:
    """Return True if a call of `name` is not a call of a stored function."""
    name = name.lower()
    return name in FUNCTIONS or name in _CALL_LIKE_KEYWORDS or is_aggregate_name(name)


_UNKNOWN = Function("")


def get_properties(name: str) -> Function:
    """Return the function with a lower-case name. Any other name, such as an operator's, has the default properties."""
    return FUNCTIONS.get(name, _UNKNOWN)


def printed_name(name: str) -> str:
    """Return the name under which MySQL prints the built-in function `name` (lower case) in a view definition."""
    function = FUNCTIONS.get(name)
    return AGGREGATE_SYNONYMS.get(name, name) if function is None else function.name


def is_volatile_call(node: exp.Expression) -> bool:
    """Return True if `node` is a call that may have a side effect or another value each time."""
    function = find_function(node)
    return function is not None and function.volatility_with(len(node.expressions)) is Volatility.VOLATILE


def volatility_of(name: str, argument_count: int) -> Volatility:
    """Return the volatility of a call. It is IMMUTABLE if `name` is not a built-in scalar function."""
    return get_properties(name.lower()).volatility_with(argument_count)
