"""Rewrite the values of ON DUPLICATE KEY UPDATE, which can read more than the existing row, over one input row."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.model import HIDDEN_KEY, Column, Table
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.write_names import Names, Relation, find_values_argument, is_column_name, is_default_call
from aurora_mysql.sql.bind.written_columns import bind_assigned_column, bind_written_column
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.parse.meta_keys import ROW_ALIAS, ROW_COLUMNS
from aurora_mysql.sql.parse.parentheses import unwrap
from aurora_mysql.sql.result import ResultColumn
from aurora_mysql.sql.result_types import column_type_of
from aurora_mysql.sql.statements.dml.table_aliases import use_table_name
from aurora_mysql.sql.statements.dml.write_tables import split_insert_target

_VALUES_PREFIX = "values$"
_SELECT_PREFIX = "select$"


def add_row_alias(names: Names, insert: exp.Expression, inserted: Sequence[str]) -> Relation | None:
    """Add the table of ``VALUES ... AS alias (columns)``, whose columns rename those that are `inserted`."""
    if not (alias := ROW_ALIAS.get(insert)):
        return None
    target, _ = split_insert_target(insert)
    row = names.add_table(target, dict(zip(ROW_COLUMNS.read(insert), inserted, strict=False)))
    row.alias, row.column_privilege = alias, None
    return row


def add_source_tables(names: Names, insert: exp.Expression) -> None:
    """Add the tables of INSERT ... SELECT, if the values can read them."""
    if (select := _find_readable_source(insert)) is not None:
        parts = {key: part for key, part in select.copy().args.items() if key in ("with_", "from_", "joins")}
        names.add_query(exp.Select(expressions=[exp.Null()], **parts))


def _find_readable_source(insert: exp.Expression) -> exp.Select | None:
    query = insert.expression and unwrap(insert.expression)
    return query if isinstance(query, exp.Select) and not query.args.get("group") else None


def _keeps_distinct_rows(select: exp.Select, name: exp.Column) -> bool:
    """Return True if one more select item for `name` can't change which rows DISTINCT removes."""
    return not select.args.get("distinct") or any(
        isinstance(item, exp.Star | exp.Column)
        and item.name.lower() in ("*", name.name.lower())
        and (item.text("table") in ("", name.table) or not (name.table or (item.is_star and select.args.get("joins"))))
        for item in (one.unalias() for one in select.expressions)
    )


class ProposedRow:
    """Rewrites the values of `insert` in place, over the columns of :meth:`build_input_table`.

    ``VALUES(c)`` and ``alias.c`` become `values$c`. In INSERT ... SELECT, source columns become `extra_items` of
    the query, which must therefore be planned afterwards.
    """

    def __init__(
        self, insert: exp.Expression, target: exp.Table, table: Table, inserted: Sequence[Column], plan_ctx: PlanContext
    ) -> None:
        self._table = table
        self._columns = [c for c in table.columns if c.name != HIDDEN_KEY]
        self.extra_items: list[exp.Expression] = []
        conflict, alias = insert.args["conflict"], target.alias_or_name
        if ROW_ALIAS.get(insert) == alias:
            plan_ctx.warn_extension(mysql_error(ER.NONUNIQ_TABLE, alias))
        nodes = [
            node
            for item in conflict.expressions
            # The compiled build of sqlglot accepts only a bool from `prune`.
            for node in item.expression.walk(prune=lambda part: find_values_argument(part) is not None)
        ]
        columns = [node for node in nodes if isinstance(node, exp.Column) and is_column_name(node)]
        if columns and (ROW_ALIAS.get(insert) or _find_readable_source(insert)):
            self._rewrite_columns(insert, columns, [column.name for column in inserted], plan_ctx)
        for node in nodes:
            if (argument := find_values_argument(node)) is not None:
                self._read_proposed(node, bind_assigned_column(argument, {alias: table})[1].name)
        use_table_name(conflict, alias, table.name)
        for number, item in enumerate(self.extra_items):
            unwrap(insert.expression).append("expressions", exp.alias_(item, f"{_SELECT_PREFIX}{number}", quoted=True))

    def _rewrite_columns(
        self, insert: exp.Expression, nodes: list[exp.Column], inserted: list[str], plan_ctx: PlanContext
    ) -> None:
        names = Names(insert.args["conflict"], plan_ctx)
        existing = names.add_table(split_insert_target(insert)[0])
        row = add_row_alias(names, insert, inserted)
        select, has_subquery = _find_readable_source(insert), any(node.find_ancestor(exp.Query) for node in nodes)
        if has_subquery or any(not node.table and existing.find(node.name) for node in nodes):
            add_source_tables(names, insert)
        sources = [one for one in names.relations if one is not existing and one is not row]
        if has_subquery:
            for item in insert.args["conflict"].expressions:
                names.bind(item.expression)
        for node, column in [(node, names.find(node)) for node in nodes]:
            relation = None if column is None else column.relation
            if node.find_ancestor(exp.Query) and not any(relation is own for own in names.relations):
                continue
            if row is not None and (relation is row or node.table.lower() == row.alias.lower()):
                found = row.find(node.name)
                self._read_proposed(node, found.column.name if found and found.column else node.name)
            elif relation is existing:
                if not node.table and any(source.find(node.name) for source in sources):
                    plan_ctx.warn_extension(mysql_error(ER.NON_UNIQ_ERROR, node.name, "field list"))
            elif select is not None and _keeps_distinct_rows(select, node):
                self._read_selected(node.parent if is_default_call(node.parent) else node)

    def _read_selected(self, node: exp.Expression) -> None:
        if node not in self.extra_items:
            self.extra_items.append(node)
        node.replace(exp.column(f"{_SELECT_PREFIX}{self.extra_items.index(node)}", quoted=True))

    def _read_proposed(self, node: exp.Expression, name: str) -> None:
        node.replace(exp.column(_VALUES_PREFIX + bind_written_column(self._table, name).name, quoted=True))

    def build_input_table(self, selected: Sequence[ResultColumn]) -> Table:
        """Return a table with the existing row's columns, then the proposed row's, then the extra items.

        `selected` are the columns of the query, from which those items get their types.
        """
        proposed = (dataclasses.replace(c, name=_VALUES_PREFIX + c.name, auto_increment=False) for c in self._columns)
        added = selected[len(selected) - len(self.extra_items) :]
        extra = (Column(f"{_SELECT_PREFIX}{number}", column_type_of(one)) for number, one in enumerate(added))
        return dataclasses.replace(self._table, columns=(*self._columns, *proposed, *extra), indexes=())
