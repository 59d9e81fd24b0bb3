"""Look up built-in functions. Importing this module fills the registry."""

from __future__ import annotations

from collections.abc import Callable

from sqlglot import exp

from aurora_mysql.sql.functions import documents, scalar, spatial  # noqa: F401
from aurora_mysql.sql.functions.aggregates import AGGREGATE_SYNONYMS, is_aggregate_name
from aurora_mysql.sql.functions.registry import FUNCTIONS, SYNTAX_FUNCTIONS, ByName, Function, Volatility

__all__ = [
    "FOLDABLE_NAMES",
    "FUNCTIONS",
    "SYNTAX_FUNCTIONS",
    "find_function",
    "is_builtin",
    "is_lazy",
    "is_volatile_call",
    "printed_name",
    "select_names",
    "volatility_of",
]

#: Operators and clauses that are written like calls. The parser gives them node types of their own.
_CALL_LIKE_KEYWORDS = frozenset(("cast", "convert", "exists", "group_concat", "if", "json_table", "position", "row"))


def select_names(read: Callable[[Function], ByName]) -> frozenset[str]:
    """Return the names, including aliases, under which a function has the property that `read` returns."""
    names: set[str] = set()
    for function in FUNCTIONS.values():
        selected = read(function)
        names.update(function.names if selected is True else selected or ())
    return frozenset(names)


#: The names under which deeply nested calls of a function are folded.
FOLDABLE_NAMES = select_names(lambda function: function.folds)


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


def is_lazy(name: str) -> bool:
    """Return True if `name` (lower case) is a function that evaluates only some of its arguments."""
    return name in FUNCTIONS and FUNCTIONS[name].is_lazy


def printed_name(name: str) -> str:
    """Return the name under which MySQL prints the built-in function `name` (lower case) in a view definition."""
    function = FUNCTIONS.get(name)
    return AGGREGATE_SYNONYMS.get(name, name) if function is None else function.names[0]


def is_volatile_call(node: exp.Expression) -> bool:
    """Return True if `node` is a call that may have a side effect or another value each time."""
    function = find_function(node)
    return function is not None and function.volatility_with(len(node.expressions)) is Volatility.VOLATILE


def volatility_of(name: str, argument_count: int) -> Volatility:
    """Return the volatility of a call. It is IMMUTABLE if `name` is not a built-in scalar function."""
    function = FUNCTIONS.get(name.lower())
    return Volatility.IMMUTABLE if function is None else function.volatility_with(argument_count)
