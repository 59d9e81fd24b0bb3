"""Collect the Python UDFs that generated SQL calls, and register them with DuckDB.

Built-in functions get their UDF from their entry in `sql/builtins`. This package has the UDFs for conversions and
operators. UDF names appear in redo records and in offloaded reads, so never rename or remove one.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import cache, partial

import duckdb
from duckdb import sqltypes

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.result import Value

#: The parameter types and the result type of its registration say what a function takes and returns.
Udf = Callable[..., Value]

#: (name, function, parameter types or None if variadic, result type, receives NULLs, volatile, vectorized)
FUNCTIONS: list[tuple[str, Udf, list[str] | None, str, bool, bool, bool]] = []


def udf[F: Udf](
    name: str,
    parameters: list[str] | None,
    result: str,
    *,
    nulls: bool = False,
    volatile: bool = False,
    vectorized: bool = False,
) -> Callable[[F], F]:
    """Register the decorated function as a UDF. Without `nulls`, a NULL argument makes the result NULL.

    A `volatile` UDF is called exactly for the rows that need it, even if its arguments are constants. A
    `vectorized` one gets Arrow columns of about 2,000 rows.
    """

    def register(function: F) -> F:
        FUNCTIONS.append((name, function, parameters, result, nulls, volatile, vectorized))
        return function

    return register


@cache
def find_udf(name: str) -> Udf:
    """Return the Python function of a UDF."""
    return next(function for own_name, function, *_ in FUNCTIONS if own_name == name)


#: Registers a vectorized UDF. It receives NULLs.
vector_udf = partial(udf, nulls=True, vectorized=True)


def install(connection: duckdb.DuckDBPyConnection) -> None:
    """Register every function on a new DuckDB instance."""
    for name, function, parameters, result, nulls, volatile, vectorized in FUNCTIONS:
        # DuckDB's default NULL handling rejects a UDF that returns NULL for arguments that are not NULL.
        takes_floats = parameters is None or "DOUBLE" in parameters or "FLOAT" in parameters
        checked = _report_overflow(function) if takes_floats else function
        wrapper = function if nulls else _strict(checked, len(parameters or ()))
        if parameters is None:
            wrapper = _variadic(checked if nulls else _all_present(checked))
        types = None if parameters is None else list(map(_find_type, parameters))
        kind = "arrow" if vectorized else "native"
        connection.create_function(
            name, wrapper, types, _find_type(result), type=kind, null_handling="special", side_effects=volatile
        )


def _find_type(name: str) -> sqltypes.DuckDBPyType | str:
    """Return DuckDB's object for a simple type, or else `name`. Parsing every name would double the time to install."""
    return getattr(sqltypes, name, name)


def _report_overflow(function: Udf) -> Udf:
    """Raise 1690 if `function` fails for an infinite argument. DuckDB computes on after a DOUBLE has overflowed."""

    def call(*arguments: Value) -> Value:
        try:
            return function(*arguments)
        except (ArithmeticError, ValueError) as error:
            if all(math.isfinite(argument) for argument in arguments if isinstance(argument, float)):
                raise
            raise mysql_error(ER.DATA_OUT_OF_RANGE, "DOUBLE", "expression") from error

    return call


def _strict(function: Udf, arity: int) -> Udf:
    """Return NULL if an argument is NULL. DuckDB counts the declared parameters, so each arity needs a wrapper."""
    call = _all_present(function)
    wrappers: dict[int, Udf] = {
        0: lambda: function(),
        1: lambda a: None if a is None else function(a),
        2: lambda a, b: None if a is None or b is None else function(a, b),
        3: lambda a, b, c: call(a, b, c),
        4: lambda a, b, c, d: call(a, b, c, d),
        5: lambda a, b, c, d, e: call(a, b, c, d, e),
        6: lambda a, b, c, d, e, f: call(a, b, c, d, e, f),
        7: lambda a, b, c, d, e, f, g: call(a, b, c, d, e, f, g),
        8: lambda a, b, c, d, e, f, g, h: call(a, b, c, d, e, f, g, h),
    }
    return wrappers[arity]


def _variadic(function: Udf) -> Udf:
    """Hide the annotations of `function`, which DuckDB would take for the parameter types."""
    return lambda *arguments: function(*arguments)


def _all_present(function: Udf) -> Udf:
    return lambda *arguments: None if None in arguments else function(*arguments)
