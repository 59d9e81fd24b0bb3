"""Name resolution: the relations, select aliases, grouping and CTEs that are visible to an expression."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from sqlglot import exp

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.engine.rows.case_stats import SingleCase
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.sql.bound_tree.query_tree import UNSUPPORTED_QUERY, CurrentRow, DerivedSource, Join
from aurora_mysql.sql.bound_tree.tree import Aggregate, Block, OrderTerm, Query, Source, WindowCall
from aurora_mysql.sql.context.required_privileges import Privilege, SecurityContext
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.parse.bare_calls import is_bare_call
from aurora_mysql.sql.parse.parentheses import unwrap_scalar
from aurora_mysql.sql.result import ResultColumn
from aurora_mysql.sql.type_rules.types import SqlType

if TYPE_CHECKING:
    from aurora_mysql.sql.context.plan import PlanContext

#: The limit per FROM clause, as in MySQL.
MAX_TABLES = 61
#: The length of the longest possible string.
UNBOUNDED_CHARS = 2**32 - 1
#: The clauses in which the select list decides between columns of the same name.
_SEE_SELECT_LIST = ("group statement", "having clause")


#: Takes positions of a query's output columns, and those of the columns known not to be NULL. Returns the positions
#: that the former determine (see `functional_dependencies`).
DeterminedOutputs = Callable[[frozenset[int], frozenset[int]], frozenset[int]]


def unbounded_chars() -> int:
    return UNBOUNDED_CHARS


@dataclass(slots=True)
class RelationColumn:
    """A column of a relation."""

    name: str
    #: The qualified DuckDB reference.
    sql: str
    type: SqlType
    collated: bool = False
    key_sql: str = ""
    column: Column | None = None
    relation: Relation | None = None
    invisible: bool = False
    #: For a view's column, its metadata as clients see it.
    result_column: ResultColumn | None = None
    one_case: SingleCase | None = None
    #: Returns the maximum length of the values in characters.
    max_chars: Callable[[], int] = unbounded_chars
    #: Its position in the relation.
    position: int = 0
    #: The table column that it selects unchanged, if MySQL merges its view or derived table.
    merged_from: tuple[Column, Table] | None = None
    #: The position of the hidden column that has its `BranchText`, if there is one.
    text_position: int | None = None

    def find_stored(self) -> tuple[Column, Table] | None:
        """Return the stored column and its table, also through a view or derived table that MySQL merges."""
        if self.relation is not None and self.relation.table is not None and self.column is not None:
            return self.column, self.relation.table
        return self.merged_from


@dataclass(slots=True)
class Relation:
    """A table, view, derived table or CTE under its alias in one FROM clause."""

    alias: str
    database: str
    sql_alias: str
    columns: list[RelationColumn]
    table: Table | None = None
    #: The security context and the privilege to check for each column read. None if no check is needed.
    column_privilege: tuple[SecurityContext, Privilege] | None = None
    #: The relation is on the nullable side of an outer join.
    nullable: bool = False
    #: The recursion depth, if this is the recursive CTE that is being defined.
    level_sql: str = ""
    #: The relation has exactly one row.
    is_single_row: bool = False
    #: MySQL would fill a temporary table from its SELECT instead of merging it into the outer query.
    materialized: bool = False
    #: ORDER BY terms over its output that restore the order of its rows (see `derived_order`).
    order: Sequence[str] = ()
    determined_outputs: DeterminedOutputs | None = None
    #: The columns of earlier tables that a LATERAL table reads.
    lateral_inputs: frozenset[str] = frozenset()
    #: The relation in the bound tree.
    source: Source = field(default_factory=lambda: Source(""))

    def break_cycles(self) -> None:
        """Break the reference cycles between the relation and its columns."""
        self.columns = []
        self.determined_outputs = None

    def find(self, name: str) -> RelationColumn | None:
        lowered = name.lower()
        for column in self.columns:
            if column.name.lower() == lowered:
                return column
        return None


@dataclass(frozen=True, slots=True)
class JoinCondition:
    """The condition of one join. `scope` resolves the names in `on`; `optional` is the side that may be all NULL."""

    scope: Scope
    on: exp.Expression | None
    using: Sequence[tuple[RelationColumn, RelationColumn]]
    optional: Sequence[Relation]


@dataclass(slots=True)
class ResolvedNames:
    """The results of name resolution, keyed by the id() of the syntax node."""

    #: The column that a column reference resolves to.
    columns: dict[int, RelationColumn] = field(default_factory=dict)
    #: A SELECT's items with stars expanded: (expression, name, None) or (None, name, column).
    entries: dict[int, list[tuple[exp.Expression | None, str, RelationColumn | None]]] = field(default_factory=dict)
    #: The names that are visible in a SELECT.
    scopes: dict[int, Scope] = field(default_factory=dict)
    #: The column pairs that USING or NATURAL equates.
    merged: dict[int, list[tuple[RelationColumn, RelationColumn]]] = field(default_factory=dict)


@dataclass(slots=True)
class Grouping:
    """The GROUP BY state of one SELECT."""

    #: The grouping expressions (see `normalize_names`) and their translations.
    nodes: list[tuple[exp.Expression, TypedSql]]
    #: The grouped columns, by their SQL.
    columns: dict[str, TypedSql] = field(default_factory=dict)
    #: The columns that are functionally dependent on the grouped ones.
    determined: set[str] = field(default_factory=set)
    #: GROUP BY columns that DuckDB need not group by, because the others determine them.
    redundant: set[str] = field(default_factory=set)
    #: The query has aggregates but no GROUP BY.
    implicit: bool = False
    #: ONLY_FULL_GROUP_BY applies.
    strict: bool = True
    rollup: bool = False
    #: The value of each of `nodes` in a row, as opposed to a group.
    values: list[TypedSql] = field(default_factory=list)
    #: The DuckDB grouping key for each of `nodes`.
    keys: list[str] = field(default_factory=list)
    #: Returns further determined columns, by more expensive rules (see `functional_dependencies`).
    dependent_columns: Callable[[], set[str]] = set

    def has(self, column: RelationColumn) -> bool:
        """Return True if GROUP BY lists this column."""
        return any(isinstance(node, exp.Column) and node.name == column.sql for node, _ in self.nodes)

    def find_expression(self, node: exp.Expression, scope: Scope) -> TypedSql | None:
        """Return the translation of `node` if it is a grouping expression other than a bare column."""
        if isinstance(node, exp.Column):
            return None
        candidates = [(grouped, ex) for grouped, ex in self.nodes if type(grouped) is type(node)]
        if not candidates:
            return None
        normalized = normalize_names(node, scope)
        return next((ex for grouped, ex in candidates if grouped == normalized), None)


@dataclass(slots=True)
class Cte:
    """A CTE's DuckDB name and its columns as (name, type, collated)."""

    sql_name: str
    columns: list[tuple[str, SqlType, bool]]
    has_level: bool = False
    max_chars: Sequence[Callable[[], int]] = ()
    materialized: bool = False
    order: Sequence[str] = ()
    determined_outputs: DeterminedOutputs | None = None
    #: Its bound query, or while a recursive CTE is being defined, its current row.
    bound: Query | CurrentRow = UNSUPPORTED_QUERY
    readers: list[DerivedSource] = field(default_factory=list)
    #: Returns another bound tree, which a further reader can merge, or None if the readers must share one.
    bind_again: Callable[[], Query | None] | None = None
    #: `RelationColumn.text_position`, by the position of the column.
    text_positions: dict[int, int] = field(default_factory=dict)


@dataclass
class Scope:
    """The names that are visible in one SELECT."""

    #: The scope of the enclosing query.
    parent: Scope | None = None
    database: str = ""
    relations: list[Relation] = field(default_factory=list)
    #: The columns that ``*`` expands to.
    star: list[RelationColumn] = field(default_factory=list)
    #: The common columns of USING and NATURAL joins, by name.
    merged: dict[str, RelationColumn] = field(default_factory=dict)
    ctes: dict[str, Cte] = field(default_factory=dict)
    #: The clause being translated, as MySQL names it in error messages.
    clause: str = "field list"
    #: Returns the DuckDB terms that sort the rows as the access plan reads them, once WHERE and GROUP BY are known.
    list_read_order: Callable[[], Sequence[str]] = tuple
    #: The translated select items, by alias.
    aliases: dict[str, TypedSql] = field(default_factory=dict)
    #: The select items with stars expanded: (expression, name, None) or (None, name, column).
    entries: Sequence[tuple[exp.Expression | None, str, RelationColumn | None]] = ()
    #: The select items so far, by name.
    items: dict[str, exp.Expression] = field(default_factory=dict)
    #: Select aliases take precedence over columns.
    alias_first: bool = False
    group: Grouping | None = None
    #: Above zero while the arguments of an aggregate are translated.
    aggregate_depth: int = 0
    aggregates_allowed: bool = False
    #: The alias of an extra one-row table, or ''. An aggregate of this query that has only outer columns also reads
    #: that table, because DuckDB would otherwise compute the aggregate in the outer query.
    local_row: str = ""
    #: The position of the current item, for error messages.
    item_number: int = 0
    windows: dict[str, exp.Window] = field(default_factory=dict)
    #: Columns of enclosing queries are not visible from here.
    barrier: bool = False
    #: The sort keys of the last ordered window, which order the result if there is no ORDER BY.
    window_order: list[str] = field(default_factory=list)
    #: The first MATCH in WHERE, by which the rows are sorted unless the query says otherwise.
    relevance: TypedSql | None = None
    joins: list[JoinCondition] = field(default_factory=list)
    #: The parts of the SELECT's bound tree that its clauses have produced so far.
    block: Block = field(default_factory=Block)
    sources: Join | Source | None = None
    aggregates: list[Aggregate] = field(default_factory=list)
    window_calls: list[WindowCall] = field(default_factory=list)
    window_terms: tuple[OrderTerm, ...] = ()

    def find_cte(self, name: str) -> Cte | None:
        scope: Scope | None = self
        while scope is not None:
            cte = scope.ctes.get(name.lower())
            if cte is not None:
                return cte
            scope = scope.parent
        return None

    def list_row_identity(self) -> list[str]:
        """Return the SQL of the values that identify the row, or the group, that is being translated."""
        if self.group is not None and not self.aggregate_depth:
            return [grouped.sql for _, grouped in self.group.nodes]
        values = []
        for relation in self.relations:
            key = relation.table.key_columns if relation.table is not None else ()
            values += [column.sql for column in relation.columns if not key or column.name in key]
        return values

    def add(self, relation: Relation) -> None:
        """Add a relation. Raises 1066 for a duplicate alias, 1116 for too many tables (DuckDB plans them slowly)."""
        for other in self.relations:
            if other.alias.lower() == relation.alias.lower() and other.database == relation.database:
                raise mysql_error(1066, relation.alias)
        for position, column in enumerate(relation.columns):
            column.relation, column.position = relation, position
        if len(self.relations) == MAX_TABLES:
            raise mysql_error(1116, MAX_TABLES)
        self.relations.append(relation)

    def find(self, name: str, table: str, database: str) -> RelationColumn | None:
        """Look up a column in this scope only, not in its parents. Raises 1052 if it is ambiguous."""
        lowered = name.lower()
        if not table:
            merged = self.merged.get(lowered)
            if merged is not None:
                if sum(column.name.lower() == lowered for column in self.star) > 1:  # also in a table outside USING
                    raise mysql_error(1052, name, self.clause)
                return merged
        matches = []
        for relation in self.relations:
            if table and relation.alias.lower() != table.lower():
                continue
            if database and relation.database != database:
                continue
            if table and relation.alias != table and self._has_exact_alias(table, name):
                continue
            column = relation.find(name)
            if column is not None:
                matches.append(column)
        if len(matches) > 1 and not table and not self.aggregate_depth and self.clause in _SEE_SELECT_LIST:
            return self._choose_column(name, matches)
        if len(matches) > 1:
            raise mysql_error(1052, f"{table}.{name}" if table else name, self.clause)
        return matches[0] if matches else None

    def _has_exact_alias(self, table: str, name: str) -> bool:
        """Return True if a visible table that is spelled exactly like `table` has the column `name`.

        Aliases are case-sensitive in MySQL. Here another spelling is accepted too, but must not hide the exact one.
        """
        if any(one.alias == table and one.find(name) for one in self.relations):
            return True
        return self.parent is not None and not self.barrier and self.parent._has_exact_alias(table, name)

    def _choose_column(self, name: str, matches: list[RelationColumn]) -> RelationColumn | None:
        """Resolve a name in GROUP BY or HAVING that several tables have. Return None if it is a select alias."""
        chosen = [column for column in matches if self.group is not None and self.group.has(column)]
        if not chosen and self.alias_first and name.lower() in self.aliases:
            return None
        if not chosen:
            selected = [
                self.find(item.name, item.table, item.db) if isinstance(item, exp.Column) and item.table else column
                for item, _, column in self.entries
            ]
            chosen = [column for column in matches if any(column is other for other in selected)]
        if len(chosen) != 1:
            raise mysql_error(1052, name, self.clause)
        return chosen[0]


def normalize_names(node: exp.Expression, scope: Scope) -> exp.Expression:
    """Return a copy of `node` with canonical column names, so that ``a`` and ``t.a`` compare equal.

    A name that ORDER BY or HAVING may resolve to a select alias is left unchanged.
    """
    copy = unwrap_scalar(node).copy()
    for column in list(copy.find_all(exp.Column)):
        if not isinstance(column.this, exp.Identifier) or column.find_ancestor(exp.Query) is not None:
            continue
        if is_bare_call(column) or (not column.table and scope.alias_first and column.name.lower() in scope.aliases):
            continue
        try:
            resolved = scope.find(column.name, column.table, column.db)
        except MySQLError:
            continue  # ambiguous: translation reports the error
        if resolved is not None:
            column.set("this", exp.to_identifier(resolved.sql, quoted=True))
            column.set("table", None)
            column.set("db", None)
    return copy


def record_column_read(plan_ctx: PlanContext, relation: Relation | None, *names: str, clause: str = "") -> None:
    """Record that `clause` reads these columns of `relation`, for the check of column-level privileges."""
    if relation is not None and relation.column_privilege is not None:
        actor, privilege = relation.column_privilege
        if clause != "field list":
            privilege = ("SELECT", *privilege[1:])
        plan_ctx.needs.add_columns(privilege, names, actor)


def display_name(node: exp.Column) -> str:
    parts: list[Any] = [node.args.get("db"), node.args.get("table"), node.this]
    return ".".join(p.name for p in parts if p is not None)
