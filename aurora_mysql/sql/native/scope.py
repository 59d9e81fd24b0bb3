"""Resolves the names of tables and columns. The general planner has already reported the invalid ones."""

from __future__ import annotations

from dataclasses import dataclass, field

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.native.builder import PlanBuilder
from aurora_mysql.sql.native.operands import Data, NotNativeError, Operand, Source, describe_type, require, require_only


def find_table(builder: PlanBuilder, node: exp.Expression) -> Table:
    """Return the base table that `node` names."""
    require(type(node) is exp.Table and isinstance(node.this, exp.Identifier), PythonReason.CLAUSE)
    require_only(node, "this", "db", "alias")
    table = builder.plan_ctx.catalog.table(node.text("db") or builder.plan_ctx.database, node.name)
    if table is None or table.temporary:
        raise NotNativeError(PythonReason.TABLE)
    return table


def make_table_source(builder: PlanBuilder, table: Table, alias: str) -> Source:
    names = [column.name.lower() for column in table.columns]
    types = [describe_type(column.type) for column in table.columns]
    return Source(alias, names, types, builder.allocate_slots(len(names)), table)


def read_column(builder: PlanBuilder, source: Source, position: int) -> Operand:
    if source.table is not None and source.table.columns[position].type.name == "timestamp":
        builder.require_utc()
    source.used_positions.add(position)
    data = {"Slot": source.first_slot + position}
    return Operand(data, source.types[position], frozenset([source]), column=(source, position))


@dataclass(slots=True)
class Scope:
    """Holds the names that one query block can use."""

    builder: PlanBuilder
    outer: Scope | None = None
    sources: list[Source] = field(default_factory=list)
    #: The select list, once the clauses that can refer to it are compiled.
    items: list[tuple[str, Operand]] = field(default_factory=list)
    #: The sources of enclosing blocks that this block reads.
    outer_sources: set[Source] = field(default_factory=set)
    #: None in the clauses that allow no aggregates.
    aggregates: list[Data] | None = None
    #: The row that ON DUPLICATE KEY UPDATE would have inserted.
    proposed: Source | None = None

    def resolve(self, node: exp.Column) -> Operand:
        """Return the column or select item that `node` names."""
        require(isinstance(node.this, exp.Identifier) and not node.args.get("catalog"), PythonReason.CLAUSE)
        name = node.name.lower()
        sources = [source for source in self.find_sources(node.table, node.db) if name in source.names]
        found = [read_column(self.builder, source, source.names.index(name)) for source in sources]
        found += [] if node.table else self.find_items(name)
        if found:
            # Whether an alias hides a column depends on the clause, so only unambiguous names are accepted.
            require(all(other.data == found[0].data for other in found), PythonReason.CLAUSE)
            return found[0]
        if self.outer is None:
            raise NotNativeError(PythonReason.CLAUSE)
        operand = self.outer.resolve(node)
        self.outer_sources |= operand.sources
        return operand

    def find_items(self, name: str) -> list[Operand]:
        return [item for alias, item in self.items if alias == name.lower()]

    def find_sources(self, alias: str, database: str) -> list[Source]:
        """Return the sources that a column's qualifiers admit."""
        if not alias:
            return self.sources
        named = [
            source for source in (*self.sources, self.proposed) if source and source.alias.lower() == alias.lower()
        ]
        for source in named:
            require(
                source.alias == alias and (not database or (source.table and source.table.database == database)),
                PythonReason.CLAUSE,
            )
        return named
