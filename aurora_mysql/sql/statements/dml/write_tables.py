"""The tables that a write names, and the expressions that read them."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from functools import cached_property

from sqlglot import exp

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.bind.write_names import Names
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.parse.joins import list_joins, list_tables


def filter_stored_relations(tree: exp.Expression, nodes: Iterable[exp.Expression]) -> list[exp.Table]:
    """Return the nodes that name a table or view, excluding derived tables, JSON_TABLE and CTEs."""
    with_ = tree.args.get("with_")
    cte_names = {cte.alias.lower() for cte in with_.expressions} if with_ is not None else set()
    return [
        node
        for node in nodes
        if isinstance(node, exp.Table)
        and not isinstance(node.args.get("this"), exp.JSONTable)
        and (not cte_names or node.db or node.name.lower() not in cte_names)
    ]


def split_insert_target(insert: exp.Expression) -> tuple[exp.Table, list[exp.Expression]]:
    """Return the table of an INSERT, and its list of columns."""
    return (insert.this.this, insert.this.expressions) if isinstance(insert.this, exp.Schema) else (insert.this, [])


class WriteTables:
    """The tables of an UPDATE or DELETE.

    Attributes:
        source: the first table, with the others as its joins.
        nodes: all tables in the order of the text, of which `stored` are base tables and views.
        deleted: the names in the list of targets of a multi-table DELETE.
    """

    def __init__(self, tree: exp.Expression, plan_ctx: PlanContext) -> None:
        self._tree, self._plan_ctx = tree, plan_ctx
        self.source: exp.Expression = tree.this
        self.deleted: list[exp.Expression] = tree.args.get("tables") or []
        if tree.args.get("using") and not self.deleted:
            self.source, self.deleted = tree.args["using"][0], list(list_tables(tree.this))
        self.nodes = list(list_tables(self.source))
        self.stored = filter_stored_relations(tree, self.nodes)

    def list_reads(self) -> list[tuple[exp.Expression, str]]:
        """Return the statement's values, conditions and sort keys, each with the name of its clause."""
        where, order = self._tree.args.get("where"), self._tree.args.get("order")
        reads = [(join.args["on"], "on clause") for join in list_joins(self.source) if join.args.get("on")]
        reads += [(where.this, "where clause")] if where else []
        reads += [(item.expression, "field list") for item in self._tree.expressions]
        return reads + [(term.this, "order clause") for term in (order.expressions if order else ())]

    def list_named(self, name: str) -> list[exp.Expression]:
        """Return the tables that have this alias, in any letter case."""
        return [node for node in self.nodes if node.alias_or_name.lower() == name.lower()]

    def is_stored(self, node: exp.Expression) -> bool:
        return id(node) in map(id, self.stored)

    def get_database(self, node: exp.Expression) -> str:
        return (node.text("db") or self._plan_ctx.database) if self.is_stored(node) else ""

    def find_deleted(self, target: exp.Expression) -> exp.Expression | None:
        """Return the table that one of `deleted` names, unless it is unknown or ambiguous."""
        nodes = self.list_named(target.name)
        if len(nodes) > 1:
            nodes = [node for node in nodes if target.text("db") in ("", self.get_database(node))]
            nodes = [node for node in nodes if node.alias_or_name == target.name] or nodes
            nodes = [node for node in nodes if len(nodes) == 1 or self.get_database(node) == self._plan_ctx.database]
        return nodes[0] if len(nodes) == 1 else None

    def find_owner(self, name: exp.Expression) -> exp.Expression | None:
        """Return the first table or view that has a column, or the only candidate even if it has no such column."""
        candidates = self.list_named(name.text("table")) if name.text("table") else self.stored
        if len(candidates) == 1:
            return candidates[0] if self.is_stored(candidates[0]) else None
        names, owners = self._stored_names
        column = names.look_up(name)
        return None if column is None else owners[id(column.relation)]

    @cached_property
    def _stored_names(self) -> tuple[Names, dict[int, exp.Table]]:
        names, owners = Names(self.source, self._plan_ctx), {}
        for node in self.stored:
            # The planner reports a missing table or an invalid view, once the privileges have been recorded.
            with suppress(MySQLError):
                owners[id(names.add_table(node))] = node
        return names, owners
