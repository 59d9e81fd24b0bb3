"""Name resolution for ON DUPLICATE KEY UPDATE, whose expressions can read more than the existing row."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.model import HIDDEN_KEY, Column, Table
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.parse.default_keyword import is_default
from aurora_mysql.sql.result import ResultColumn
from aurora_mysql.sql.result_types import column_type_of
from aurora_mysql.sql.statements.dml.view_definition import Namespace, iter_outer_columns

_VALUES_PREFIX = "values$"
_SELECT_PREFIX = "select$"


class ProposedRow:
    """Resolves references to the row that was to be inserted: ``VALUES(c)`` and ``alias.c`` become `values$c`.

    In INSERT ... SELECT, references to source columns become extra select items. `alias_columns` rename `targets`. Call
    :meth:`rewrite` for each expression, then :meth:`add_select_items` and :meth:`set_extra_types` if there is a query,
    then :meth:`build_input_table`.
    """

    def __init__(
        self,
        table: Table,
        name: str,
        targets: Sequence[Column],
        alias: str | None,
        alias_columns: Sequence[str] | None,
    ) -> None:
        self._table, self._name, self._alias = table, name, alias
        self._columns = [c for c in table.columns if c.name != HIDDEN_KEY]
        self._alias_columns = {
            column_alias.lower(): column.name
            for column_alias, column in zip(alias_columns or (), targets, strict=False)
        }
        self._extra_items: dict[str, exp.Expression] = {}
        self._extra_columns: list[Column] = []

    @property
    def extra_count(self) -> int:
        """The number of items that :meth:`add_select_items` added."""
        return len(self._extra_items)

    def rewrite(self, node: exp.Expression, namespace: Namespace) -> exp.Expression:
        """Return `node` rewritten over the columns of :meth:`build_input_table`. Raises 1054."""
        copy = node.copy()
        for inner in copy.find_all(exp.Anonymous):
            table = inner.expressions[0].text("table") if str(inner.this).upper() == "VALUES" else ""
            if table and table != self._name:
                raise mysql_error(1054, f"{table}.{inner.expressions[0].name}", "field list")
        outer = {id(column) for column in iter_outer_columns(copy, namespace)}
        return copy.transform(lambda part: self._rename(part, is_outer=id(part) in outer), copy=False)

    def _rename(self, node: exp.Expression, *, is_outer: bool) -> exp.Expression:
        name = None
        if isinstance(node, exp.Anonymous) and str(node.this).upper() == "VALUES" and len(node.expressions) == 1:
            name = node.expressions[0].name
        elif isinstance(node, exp.Values) and len(node.expressions) == 1:
            inner = node.expressions[0]
            name = (inner.expressions[0] if isinstance(inner, exp.Tuple) else inner).name
        elif is_outer and isinstance(node, exp.Column) and isinstance(node.this, exp.Identifier):
            if self._alias and node.table.lower() == self._alias.lower():
                name = self._alias_columns.get(node.name.lower(), node.name)
            elif not node.table and self._table.column(node.name) is None:
                name = self._alias_columns.get(node.name.lower())
        if name is None:
            return node
        if self._table.column(name) is None:
            raise mysql_error(1054, name, "field list")
        return exp.column(_VALUES_PREFIX + name, quoted=True)

    def add_select_items(
        self, query: exp.Expression, values: Sequence[exp.Expression], namespace: Namespace
    ) -> exp.Expression:
        """Return `query` with an extra item for each source column in `values`, which are rewritten in place."""
        if not isinstance(query, exp.Select) or query.args.get("group") or query.args.get("distinct"):
            return query
        extended = query.copy()
        for value in values:
            for node in list(iter_outer_columns(value, namespace)):
                if not isinstance(node.this, exp.Identifier):
                    continue
                if node.name.startswith(_VALUES_PREFIX) or is_default(node):
                    continue
                is_target_column = (
                    node.table.lower() == self._name.lower() if node.table else bool(self._table.column(node.name))
                )
                if is_target_column and node.db in ("", self._table.database):
                    continue
                name = self._name_extra_item(node)
                if name not in self._extra_items:
                    self._extra_items[name] = node.copy()
                    extended.append("expressions", exp.alias_(node.copy(), name, quoted=True))
                node.set("this", exp.to_identifier(name, quoted=True))
                node.set("table", None)
                node.set("db", None)
        return extended

    def _name_extra_item(self, node: exp.Column) -> str:
        same = next((name for name, known in self._extra_items.items() if known == node), None)
        return same or f"{_SELECT_PREFIX}{len(self._extra_items)}"

    def set_extra_types(self, columns: Sequence[ResultColumn]) -> None:
        """Take the types of the added items from the query's columns."""
        for name, column in zip(self._extra_items, columns[len(columns) - len(self._extra_items) :], strict=True):
            self._extra_columns.append(Column(name, column_type_of(column)))

    def build_input_table(self) -> Table:
        """Return a table with the existing row's columns, then the proposed row's, then the extra items."""
        proposed = (dataclasses.replace(c, name=_VALUES_PREFIX + c.name, auto_increment=False) for c in self._columns)
        columns = (*self._columns, *proposed, *self._extra_columns)
        return dataclasses.replace(self._table, columns=columns, indexes=())
