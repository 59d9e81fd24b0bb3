"""The built-in functions, each with its declaration and all its implementations. Importing this registers them."""

from collections.abc import Callable

from aurora_mysql.sql.builtins import documents, scalar, spatial  # noqa: F401
from aurora_mysql.sql.functions.registry import FUNCTIONS, ByName, Function


def select_names(read: Callable[[Function], ByName]) -> frozenset[str]:
    """Return the names, including aliases, under which a function has the property that `read` returns."""
    names: set[str] = set()
    for function in FUNCTIONS.values():
        selected = read(function)
        names.update(function.names if selected is True else selected or ())
    return frozenset(names)
