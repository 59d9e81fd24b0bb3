"""Resolves the names of the columns that a write inserts or assigns."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from sqlglot import exp

from aurora_mysql.catalog.model import HIDDEN_KEY, Column, Table
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.scope import split_name


def bind_written_column(table: Table, name: str) -> Column:
    """Return a column of the only table that a statement writes. Raises 1054."""
    if (column := table.column(name)) is None or column.name == HIDDEN_KEY:
        raise mysql_error(ER.BAD_FIELD_ERROR, name, "field list")
    return column


def bind_inserted_columns(table: Table, names: Sequence[str]) -> list[Column]:
    """Return the columns of an INSERT's list, or all visible ones if the list is empty. Raises 1054, 1110."""
    columns: list[Column] = []
    for name in names:
        if (column := bind_written_column(table, name)) in columns:
            raise mysql_error(ER.FIELD_SPECIFIED_TWICE, name)
        columns.append(column)
    return columns or list(table.visible_columns)


def list_matches(name: exp.Expression, tables: Mapping[str, Table]) -> list[tuple[str, Column]]:
    """Return the columns that `name` can refer to among `tables`, each with the alias of its table."""
    written, qualifier, _ = split_name(name)
    matches = []
    for alias, table in tables.items():
        column = table.column(written) if qualifier.lower() in ("", alias.lower()) else None
        if column is not None and column.name != HIDDEN_KEY:
            matches.append((alias, column))
    return matches


def bind_assigned_column(name: exp.Expression, tables: Mapping[str, Table]) -> tuple[str, Column]:
    """Return the only match of `list_matches`. Raises 1052, 1054."""
    if len(matches := list_matches(name, tables)) != 1:
        written = name.sql(dialect="mysql").replace("`", "")
        raise mysql_error(ER.NON_UNIQ_ERROR if matches else ER.BAD_FIELD_ERROR, written, "field list")
    return matches[0]
