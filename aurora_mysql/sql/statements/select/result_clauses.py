"""The clauses of a query that apply to its rows outside DuckDB: INTO, SQL_CALC_FOUND_ROWS, and sometimes LIMIT."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from sqlglot import exp

from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.meta_keys import INTO_NAMES, PARAM
from aurora_mysql.sql.result import Ok, ResultColumn, Value
from aurora_mysql.sql.type_rules.result_coercion import to_user_variables


def counts_all_rows(ast: exp.Expression) -> bool:
    """Return True if the query, or the first SELECT in its parentheses and set operations, has SQL_CALC_FOUND_ROWS."""
    while isinstance(ast, exp.SetOperation | exp.Subquery):
        ast = ast.this
    return "SQL_CALC_FOUND_ROWS" in map(str.upper, map(str, ast.args.get("operation_modifiers") or ()))


def check_into(names: Sequence[str], width: int) -> None:
    """Raise 1222 if INTO names another number of variables than the query has columns."""
    if names and len(names) != width:
        raise mysql_error(ER.WRONG_NUMBER_OF_COLUMNS_IN_SELECT)


def store_into(
    names: Sequence[str], rows: Sequence[Sequence[Value]], columns: Sequence[ResultColumn], ctx: SessionContext
) -> Ok:
    """Assign the first row to the user variables `names`, and then raise 1172 if there are several rows."""
    for name, value in zip(names, to_user_variables(rows[0], columns) if rows else (), strict=False):
        ctx.user_variables[name.lower()] = value
    if len(rows) > 1:
        raise mysql_error(ER.TOO_MANY_ROWS)
    if not rows:
        ctx.warn("Warning", ER.SP_FETCH_NO_DATA, "No data - zero rows fetched, selected, or processed")
    return Ok(affected_rows=len(rows), warnings=0 if rows else 1)


def take_into_names(ast: exp.Expression) -> list[str]:
    """Remove ``INTO @a, @b`` from the query, and return the names."""
    names = list(INTO_NAMES.pop(ast) or [])
    into = ast.args.get("into")
    if into is None:
        return names
    first = into.this.this if into.this is not None else None
    if not isinstance(first, exp.Parameter):
        raise unsupported("SELECT ... INTO OUTFILE")
    names.append(first.name)
    ast.set("into", None)
    return names


def read_count(clause: exp.Expression | None) -> Callable[[Sequence[Value]], int | None]:
    """Return the function that gives the number of a LIMIT or OFFSET clause, or None without one."""
    if clause is None:
        return lambda params: None
    value = clause.args.get("expression")
    if not isinstance(value, exp.Literal) or value.is_string or not str(value.this).isdigit():
        raise mysql_error(ER.PARSE_ERROR, "LIMIT", 1)
    index, number = PARAM.get(value), int(value.this)
    return (lambda params: number) if index is None else (lambda params: int(params[index]))


def take_offset_and_limit(ast: exp.Expression) -> Callable[[Sequence[Value]], tuple[int, int | None]]:
    """Remove LIMIT and OFFSET from the statement, and return a function that gives (offset, limit)."""
    limit, offset = read_count(ast.args.pop("limit", None)), read_count(ast.args.pop("offset", None))
    return lambda params: (offset(params) or 0, limit(params))
