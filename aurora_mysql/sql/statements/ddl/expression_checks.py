"""MySQL's restrictions on the expressions of generated columns, defaults and CHECK constraints."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, Column
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.functions.aggregates import is_aggregate_name
from aurora_mysql.sql.functions.lookup import is_builtin, volatility_of
from aurora_mysql.sql.functions.registry import FUNCTIONS, Volatility
from aurora_mysql.sql.parse.ddl.stored_expressions import analyze_expression, referenced_columns


def is_virtual(column: Column | None) -> bool:
    return column is not None and column.generated is not None and not column.generated_stored


def check_deterministic(expression: str, column: str) -> None:
    """Reject a non-deterministic expression for the generated `column`.

    Callers check only the columns that a statement defines, so an existing table with such a column can still be
    altered.

    Raises:
        MySQLError: 1111, 3102, 3758, 3763.
    """
    facts = analyze_expression(expression)
    reads_outside = facts.has_subquery or facts.has_variable
    if not reads_outside and any(is_aggregate_name(name) or name == "group_concat" for name, _ in facts.calls):
        raise mysql_error(ER.INVALID_GROUP_FUNC_USE)
    mutable = [FUNCTIONS[call.name] for call in facts.calls if volatility_of(*call) is not Volatility.IMMUTABLE]
    refused = [function for function in mutable if not function.generated_column_exception]
    if (reads_outside or refused) and column.startswith(FUNCTIONAL_PREFIX):
        raise mysql_error(ER.FUNCTIONAL_INDEX_FUNCTION_IS_NOT_ALLOWED, _get_index_name(column))
    if reads_outside:
        raise mysql_error(ER.GENERATED_COLUMN_FUNCTION_IS_NOT_ALLOWED, column)
    if refused:
        raise mysql_error(ER.GENERATED_COLUMN_NAMED_FUNCTION_IS_NOT_ALLOWED, column, refused[0].names[0])


def _get_index_name(hidden_column: str) -> str:
    return hidden_column.removeprefix(FUNCTIONAL_PREFIX).rsplit("!", 2)[0]


def check_generated(columns: Sequence[Column]) -> None:
    """Apply MySQL's restrictions on generated columns and expression defaults.

    Raises:
        MySQLError: 3107, 3109, 3763, 3767, 3768, 3770.
    """
    later = {c.name.lower() for c in columns if c.generated is not None}
    auto_increment = {c.name.lower() for c in columns if c.auto_increment}
    for column in columns:
        if column.generated is not None:
            check_builtin_calls(column.generated, ER.GENERATED_COLUMN_NAMED_FUNCTION_IS_NOT_ALLOWED, column.name)
            names = referenced_columns(column.generated)
            if names & later:
                raise mysql_error(ER.GENERATED_COLUMN_NON_PRIOR)
            if names & auto_increment:
                if column.name.startswith(FUNCTIONAL_PREFIX):
                    raise mysql_error(ER.FUNCTIONAL_INDEX_REF_AUTO_INCREMENT, _get_index_name(column.name))
                raise mysql_error(ER.GENERATED_COLUMN_REF_AUTO_INC, column.name)
            later.discard(column.name.lower())
        elif column.default_is_expr and column.default:
            names = referenced_columns(column.default)
            if names & later:
                raise mysql_error(ER.DEFAULT_VAL_GENERATED_NON_PRIOR, column.name)
            if names & auto_increment:
                raise mysql_error(ER.DEFAULT_VAL_GENERATED_REF_AUTO_INC, column.name)
            check_builtin_calls(column.default, ER.DEFAULT_VAL_GENERATED_NAMED_FUNCTION_IS_NOT_ALLOWED, column.name)


def check_builtin_calls(expression: str, errno: int, name: str) -> None:
    """Raise `errno` for the object `name` if `expression` calls a function that is not built in, or MATCH."""
    for call in analyze_expression(expression).calls:
        if call.name == "match" or not is_builtin(call.name):
            raise mysql_error(errno, name, call.name)
