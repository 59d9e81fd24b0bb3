"""Translate the FROM clause: tables, views, derived tables, CTEs and joins."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import NamedTuple

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import is_language_collation, pads_space
from aurora_mysql.catalog.duckdb_schema import collation_key_columns, duckdb_collation, quote
from aurora_mysql.catalog.model import COLLATION_KEY_PREFIX, Column, Table, View
from aurora_mysql.catalog.values.wide_decimal import is_wide
from aurora_mysql.engine.rows.irregular_values import Irregular
from aurora_mysql.errors import MySQLError, mysql_error, unsupported
from aurora_mysql.sql.bind.clauses.json_table import json_table
from aurora_mysql.sql.bind.column_names import ColumnNames
from aurora_mysql.sql.bind.index_hints import list_ignored_indexes
from aurora_mysql.sql.bind.operations.comparisons import compare
from aurora_mysql.sql.bind.operations.nodes import NoRowFormError
from aurora_mysql.sql.bind.output import check_column_names
from aurora_mysql.sql.bind.protocols import QueryTranslator
from aurora_mysql.sql.bind.system_table_filters import make_loader
from aurora_mysql.sql.bound_tree.query_tree import CurrentRow, DerivedSource, Join, Select, SuppliedSource
from aurora_mysql.sql.bound_tree.tree import Expr, Source, TableSource, Unsupported
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import get_security_context, is_target, read_privilege
from aurora_mysql.sql.context.services import SystemTable
from aurora_mysql.sql.lower.duckdb import operators
from aurora_mysql.sql.lower.duckdb.builder import SystemTableUse
from aurora_mysql.sql.lower.duckdb.comparison_keys import is_implicit_collation
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.scope import JoinCondition, Relation, RelationColumn, Scope, record_column_read
from aurora_mysql.sql.parse.bare_calls import parse_stored_view
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.type_rules import types
from aurora_mysql.util.memoize import identity_cache

#: Views nested deeper than this are treated as a cycle.
MAX_VIEW_DEPTH = 32
_GRANT_TABLES = frozenset(
    ("user", "db", "tables_priv", "columns_priv", "procs_priv", "proxies_priv", "global_grants", "role_edges",
     "default_roles")
)  # fmt: skip


@dataclass
class JoinTree:
    """A table or join: its SQL and the relations and columns that it exposes."""

    sql: str
    relations: list[Relation]
    star: list[RelationColumn]
    merged: dict[str, RelationColumn] = field(default_factory=dict)
    bound: Join | Source = field(kw_only=True)


def resolve_table(node: exp.Table, plan_ctx: PlanContext) -> Table:
    """Return the base table that a write targets, without recording privileges.

    Raises:
        MySQLError: 1046, 1146; 1347 for a view or a system table.
    """
    source = lookup_relation(node, plan_ctx.database, plan_ctx)
    if isinstance(source, Table):
        return source
    database = node.db or plan_ctx.database
    if isinstance(source, View):
        raise mysql_error(1347, database, node.name, "BASE TABLE")
    message = f"The system table '{database}.{node.name}' is read-only"
    if database.lower() == "mysql" and node.name.lower() in _GRANT_TABLES:
        message += "; change accounts and privileges with GRANT, REVOKE, and CREATE, ALTER, RENAME or DROP USER"
    raise MySQLError(1347, "HY000", message)


def lookup_for_read(node: exp.Table, current: str, plan_ctx: PlanContext) -> Table | View | SystemTable:
    """Look up a table that a query reads, and record the privilege that this requires.

    The targets of a write are exempt: :mod:`aurora_mysql.sql.statements.dml.privileges` records theirs.
    """
    database = node.db or current
    if database and not is_target(node):
        with plan_ctx.needs.use_context(get_security_context(node)):
            plan_ctx.require_on_table(read_privilege(node), *grant_name(plan_ctx, database, node.name))
    return lookup_relation(node, current, plan_ctx)


def grant_name(plan_ctx: PlanContext, database: str, name: str) -> tuple[str, str]:
    """Return the name as it appears in grants. The names of system tables are case-insensitive."""
    return (
        (database.lower(), name.lower())
        if plan_ctx.services.system_tables.find(database, name) is not None
        else (database, name)
    )


def lookup_relation(node: exp.Table, current: str, plan_ctx: PlanContext) -> Table | View | SystemTable:
    """Return the table or view that `node` names, by default in the database `current`. Raises 1046, 1146."""
    name, database = node.name, node.db or current
    if not database:
        raise mysql_error(1046)
    catalog = plan_ctx.catalog_of(node)
    source = catalog.tables.get((database, name)) or catalog.views.get((database, name))
    if source is not None:
        return source
    virtual = plan_ctx.services.system_tables.find(database, name)
    if virtual is not None:
        return virtual
    raise mysql_error(1146, database, name)


def partition_condition(table: Table | None, clause: exp.Expression) -> exp.Expression:
    """Return the condition for the rows of ``PARTITION (...)``. Raises 1735, 1747; 1235 for KEY partitioning."""
    if table is None or table.partitioning is None:
        raise mysql_error(1747)
    conditions = []
    for partition in clause.expressions:
        path = table.partitioning.find_path(partition.name)
        if path is None:
            raise mysql_error(1735, partition.name, table.name)
        condition = table.partitioning.path_condition(path)
        if condition is None:
            raise unsupported("PARTITION () of KEY")
        conditions.append(f"({condition})")
    combined: exp.Expression = parse_one_mysql(f"SELECT 1 WHERE {' OR '.join(conditions)}", []).args["where"].this
    return combined


class _StoredColumn(NamedTuple):
    """The properties of a base table's column that are the same in every query. Its SQL is unqualified."""

    column: Column
    sql: str
    key_sql: str
    type: types.SqlType
    collated: bool
    #: The collation is case-insensitive and NO PAD, so an optimistic plan may use the letter case statistics.
    ignores_case: bool


@identity_cache(entries=256)
def _describe_columns(table: Table) -> list[_StoredColumn]:
    keyed = {c.name for c in collation_key_columns(table) if not is_wide(c.type)}
    columns = []
    for c in table.columns:
        collation, collated = c.type.collation, duckdb_collation(c.type) is not None
        ignores_case = (
            collated
            and not pads_space(collation)
            and is_implicit_collation(collation)
            and not is_language_collation(collation)
        )
        key_sql = quote(COLLATION_KEY_PREFIX + c.name) if c.name in keyed else ""
        columns.append(_StoredColumn(c, quote(c.name), key_sql, types.from_column_type(c.type), collated, ignores_case))
    return columns


def _allow_irregular(t: types.SqlType, irregular: Irregular) -> types.SqlType:
    if t.zero and irregular & Irregular.DATES:
        return replace(t, zero=2)
    return replace(t, irregular=True) if t.kind == "string" and irregular & Irregular.STRINGS else t


class FromClause:
    """Translates the FROM clause of one SELECT into `scope`."""

    def __init__(self, selects: QueryTranslator, scope: Scope) -> None:
        self.selects, self.scope = selects, scope
        self.builder = selects.builder

    def translate(self, source: exp.Expression | None, joins: list[exp.Join]) -> str:
        """Fill the scope and return the SQL after FROM, or '' if there is no table."""
        tree = None if source is None else self.factor(source, None)
        for join in joins:
            tree = self.join(tree, join)
        if tree is None:
            return ""
        scope = self.scope
        for relation in tree.relations:
            scope.add(self.builder.plan_ctx.track_temporary(relation))
        scope.star, scope.merged, scope.sources = tree.star, tree.merged, tree.bound
        return tree.sql

    # --- factors ---------------------------------------------------------------------------------------------

    def factor(self, node: exp.Expression, left: JoinTree | None) -> JoinTree | None:
        tree: JoinTree | None
        if isinstance(node, exp.Table):
            tree = self.table(node, left)
        elif isinstance(node, exp.Lateral):
            tree = self.derived(node.this, node.args.get("alias"), left)
        elif isinstance(node, exp.Values):
            tree = self.derived(node, node.args.get("alias"), None)
        elif isinstance(node, exp.Subquery | exp.Paren):
            inner = node.this
            alias = node.args.get("alias")
            if alias is not None or (isinstance(inner, exp.Query) and not isinstance(inner, exp.Subquery)):
                tree = self.derived(node if inner is None else inner, alias, None)
            else:
                tree = self.factor(inner, left)
                if tree is not None:
                    tree.sql = f"({tree.sql})" if inner.args.get("joins") else tree.sql
        else:
            raise unsupported(type(node).__name__)
        for join in node.args.get("joins") or []:
            tree = self.join(tree, join)
        return tree

    def table(self, node: exp.Table, left: JoinTree | None = None) -> JoinTree | None:
        if isinstance(node.this, exp.JSONTable):
            relations = [] if left is None else left.relations
            before = Scope(parent=self.scope.parent, relations=relations, ctes=self.scope.ctes)
            if left is not None:
                before.merged = left.merged
            return _leaf(*json_table(self.selects, node.this, node.alias, before))
        if not isinstance(node.this, exp.Identifier):
            raise unsupported(node.this.sql(dialect="mysql")[:64])
        for part in ("version", "sample", "pivots", "changes"):
            if node.args.get(part):
                raise unsupported(part.upper())
        name, db = node.name, node.db
        alias = node.alias or name
        sql_alias = self.builder.alias()
        if not db:
            cte = self.scope.find_cte(name)
            if cte is not None:
                columns = [
                    RelationColumn(n, f"{sql_alias}.c{i}", t, collated=c) for i, (n, t, c) in enumerate(cte.columns, 1)
                ]
                for column, chars in zip(columns, cte.max_chars, strict=False):
                    column.max_chars = chars
                for position, text_position in cte.text_positions.items():
                    columns[position].text_position = text_position
                width = len(columns) + len(cte.text_positions)
                relation = Relation(alias, "", sql_alias, columns, materialized=cte.materialized, order=cte.order)
                relation.determined_outputs = cte.determined_outputs
                if isinstance(cte.bound, CurrentRow):
                    relation.source = cte.bound
                elif cte.readers and cte.bind_again and (again := cte.bind_again()):
                    relation.source = DerivedSource(alias, again, width)
                else:
                    relation.source = DerivedSource(alias, cte.bound, width, cte.readers)
                    cte.readers.append(relation.source)
                if cte.has_level:
                    relation.level_sql = f"{sql_alias}.lvl"
                return _leaf(f"{cte.sql_name} AS {sql_alias}", relation)
            if name.lower() == "dual" and not node.args.get("this").args.get("quoted"):  # type: ignore[union-attr]
                return None
        plan_ctx = self.builder.plan_ctx
        source = lookup_for_read(node, self.selects.database, plan_ctx)
        database = db or self.selects.database
        with plan_ctx.needs.use_context(get_security_context(node)):
            actor = plan_ctx.needs.security_ctx
            if isinstance(source, SystemTable):
                tree = self.system_table(source, database, alias, sql_alias)
            elif isinstance(source, View):
                with plan_ctx.needs.use_context(actor.enter_view(source)):
                    tree = self.view(source, alias, sql_alias)
            else:
                tree = self.base_table(source, alias, sql_alias, list_ignored_indexes(source, node))
        if node.args.get("partition") is not None:
            self.restrict_to_partitions(tree, node)
        if not isinstance(source, Table) or not source.temporary:
            tree.relations[0].column_privilege = (actor, (read_privilege(node), *grant_name(plan_ctx, database, name)))
        return tree

    def base_table(self, table: Table, alias: str, sql_alias: str, ignored: frozenset[str] = frozenset()) -> JoinTree:
        self.builder.use(table)
        engine, is_optimistic = self.builder.plan_ctx.engine, self.builder.optimistic
        columns = [
            RelationColumn(
                c.column.name,
                f"{sql_alias}.{c.sql}",
                c.type,
                c.collated,
                c.key_sql and f"{sql_alias}.{c.key_sql}",
                c.column,
                invisible=c.column.invisible,
                one_case=engine.case_stats.single_case(table.id, position)
                if is_optimistic and c.ignores_case
                else None,
            )
            for position, c in enumerate(_describe_columns(table))
        ]
        if irregular := engine.irregular_values.get(table.id):
            for column in columns:
                column.type = _allow_irregular(column.type, irregular)
        self.builder.table_sources.append(source := TableSource(alias, table, ignored))
        relation = Relation(alias, table.database, sql_alias, columns, table, source=source)
        return _leaf(f"{table.physical_name} AS {sql_alias}", relation)

    def restrict_to_partitions(self, tree: JoinTree, node: exp.Table) -> None:
        relation = tree.relations[0]
        table, name = relation.table, relation.sql_alias
        condition = partition_condition(table, node.args["partition"])
        assert table is not None, "only a base table has partitions"
        rows, bound = self.selects.translator.bind_condition(
            condition, Scope(database=table.database, relations=[relation])
        )
        # A join with a single empty row carries the condition.
        tree.bound = Join(DerivedSource("", Select(), 0), tree.bound, (bound,))
        tree.sql = f"(SELECT * FROM {table.physical_name} AS {name} WHERE {rows}) AS {name}"

    def system_table(self, source: SystemTable, database: str, alias: str, sql_alias: str) -> JoinTree:
        name = self.builder.alias("virtual")
        use = SystemTableUse(name, source, sql_alias if source.filtered_rows else "")
        self.builder.relations.append(use)
        columns = [RelationColumn(n, f"{sql_alias}.{quote(n)}", types.from_column_type(t)) for n, t in source.columns]
        relation, services = Relation(alias, database, sql_alias, columns), self.builder.plan_ctx.services
        # The other tables describe running statements, among which a statement must see itself.
        if any(source is other for other in services.system_tables.catalog_tables.values()):
            relation.source = SuppliedSource(alias, make_loader(use, services), len(columns))
        return _leaf(f"{name} AS {sql_alias}", relation)

    def view(self, view: View, alias: str, sql_alias: str) -> JoinTree:
        selects = self.selects
        if view in selects.views:
            raise mysql_error(1462, selects.views[0].database, selects.views[0].name)
        if len(selects.views) >= MAX_VIEW_DEPTH:
            raise mysql_error(1356, view.database, view.name)
        ast = parse_stored_view(view.definition)
        saved = selects.database, selects.column_names
        selects.views.append(view)
        selects.database, selects.column_names = view.database, ColumnNames(ast, view.definition)
        try:
            query = selects.derived_query(ast, None)
        except MySQLError as error:
            if error.errno in (1054, 1146, 1049, 1356, 1305):
                raise mysql_error(1356, view.database, view.name) from None
            raise
        finally:
            selects.views.pop()
            selects.database, selects.column_names = saved
        names = list(view.columns) or [c.name for c in query.columns]
        if len(names) != len(query.columns):
            raise mysql_error(1356, view.database, view.name)
        relation = query.relation(alias, sql_alias, names)
        relation.database, relation.source = view.database, DerivedSource(alias, query.bound, query.width, is_view=True)
        for column, output in zip(relation.columns, query.columns, strict=True):
            column.result_column = replace(
                output.definition(), org_name=column.name, table=alias, org_table=alias, schema=view.database
            )
        return _leaf(f"({query.sql}) AS {sql_alias}", relation)

    def derived(self, node: exp.Expression, alias: exp.Expression | None, lateral: JoinTree | None) -> JoinTree:
        if alias is None or not alias.name:
            raise mysql_error(1248)
        scope = self.scope
        parent = scope.parent
        if lateral is not None:
            parent = Scope(parent=scope.parent, relations=lateral.relations, merged=lateral.merged)
        materialized = node.meta.get("filled")
        query = self.selects.derived_query(node, parent)
        columns = alias.args.get("columns") or []
        names = [c.name for c in columns] if columns else [c.name for c in query.columns]
        check_column_names(names, len(query.columns))
        sql_alias = self.builder.alias()
        relation = query.relation(alias.name, sql_alias, names)
        relation.is_single_row = materialized is not None and materialized.single
        if lateral is not None:
            earlier = (column.sql for other in lateral.relations for column in other.columns)
            relation.lateral_inputs = frozenset(sql for sql in earlier if sql in query.sql)
        return _leaf(f"{'LATERAL ' if lateral is not None else ''}({query.sql}) AS {sql_alias}", relation)

    # --- joins -----------------------------------------------------------------------------------------------

    def join(self, left: JoinTree | None, node: exp.Join) -> JoinTree | None:
        # A lateral table can't depend on the nullable side of a join.
        right = self.factor(node.this, left) if node.side != "RIGHT" else self._non_lateral_factor(node.this, left)
        if left is None or right is None:
            return left or right
        side = str(node.args.get("side") or "").upper()
        kind = str(node.args.get("kind") or "").upper()
        natural = str(node.args.get("method") or "").upper() == "NATURAL"
        if kind not in ("", "INNER", "OUTER", "CROSS", "STRAIGHT_JOIN", "STRAIGHT") or side not in (
            "",
            "LEFT",
            "RIGHT",
        ):
            raise unsupported(f"{side} {kind} JOIN".strip())
        on, using = node.args.get("on"), node.args.get("using")
        if side and on is None and not using and not natural:
            raise mysql_error(1064, "", 1)
        optional = right.relations if side == "LEFT" else left.relations if side == "RIGHT" else []
        for relation in optional:
            relation.nullable = self.builder.has_null_rows = True
        both = Scope(
            parent=self.scope.parent,
            ctes=self.scope.ctes,
            star=left.star + right.star,
            merged={**left.merged, **right.merged},
            clause="on clause",
        )
        for relation in left.relations + right.relations:
            both.add(relation)
        out = JoinTree("", left.relations + right.relations, both.star, both.merged, bound=left.bound)
        tests: list[tuple[str, Expr]] = []
        names: list[str] = []
        if natural or using:
            names = [i.name for i in using] if using else _common_names(left, right)
            tests = self._merge(out, left, right, names, side, node)
        elif on is not None:
            tests = [self.selects.translator.bind_condition(on, both)]
        conditions, sides = (
            [sql for sql, _ in tests],
            (right.bound, left.bound) if side == "RIGHT" else (left.bound, right.bound),
        )
        out.bound = Join(*sides, tuple(test for _, test in tests), is_outer=bool(side), is_straight="STRAIGHT" in kind)
        pairs = [(_find_column(left, name), _find_column(right, name)) for name in names]
        self.scope.joins.append(JoinCondition(both, on, pairs, optional))
        keyword = f"{side} JOIN" if side else "JOIN"
        if conditions:
            out.sql = f"({left.sql} {keyword} {right.sql} ON ({' AND '.join(conditions)}))"
        elif side:
            out.sql = f"({left.sql} {keyword} {right.sql} ON (TRUE))"
        else:
            out.sql = f"({left.sql} CROSS JOIN {right.sql})"
        return out

    def _non_lateral_factor(self, node: exp.Expression, left: JoinTree | None) -> JoinTree | None:
        try:
            return self.factor(node, None)
        except MySQLError as error:
            if error.errno == 1054 and self.factor(node, left) is not None:
                raise mysql_error(3668, node.alias) from None
            raise

    def _merge(
        self, out: JoinTree, left: JoinTree, right: JoinTree, names: list[str], side: str, node: exp.Join
    ) -> list[tuple[str, Expr]]:
        """Merge the common columns of USING or NATURAL, and return the join conditions.

        They appear once, before the others, in the order of the left table (the right one for a RIGHT JOIN).
        """
        conditions, shared, replaced = [], [], set()
        merged = {k: v for k, v in out.merged.items()}
        for name in names:
            a, c = _find_column(left, name), _find_column(right, name)
            conditions.append(self._equate(self._column_sql(a), self._column_sql(c)))
            record_column_read(self.builder.plan_ctx, a.relation, a.name)
            record_column_read(self.builder.plan_ctx, c.relation, c.name)
            if self.builder.found_names is not None:
                self.builder.found_names.merged.setdefault(id(node), []).append((a, c))
            survivor = c if side == "RIGHT" else a
            shared.append(survivor)
            replaced |= {id(a), id(c)}
            merged[name.lower()] = survivor
        first, second = (right.star, left.star) if side == "RIGHT" else (left.star, right.star)
        positions = {id(column): position for position, column in enumerate(first)}
        shared.sort(key=lambda column: positions.get(id(column), len(positions)))
        out.star = shared + [column for column in (*first, *second) if id(column) not in replaced]
        out.merged = merged
        return conditions

    def _equate(self, a: TypedSql, c: TypedSql) -> tuple[str, Expr]:
        sql = operators.compare(self.builder, "=", a, c).sql
        try:
            return sql, compare(self.builder, "=", a, c)
        except NoRowFormError:
            return sql, Unsupported(types.BOOL)

    def _column_sql(self, column: RelationColumn) -> TypedSql:
        return self.selects.translator.column_sql(column)


def _leaf(sql: str, relation: Relation) -> JoinTree:
    if type(relation.source) is Source:
        relation.source = Source(relation.alias)
    for position, column in enumerate(relation.columns):
        column.relation, column.position = relation, position
    return JoinTree(sql, [relation], [c for c in relation.columns if not c.invisible], bound=relation.source)


def _find_column(tree: JoinTree, name: str) -> RelationColumn:
    merged = tree.merged.get(name.lower())
    if merged is not None:
        return merged
    matches = [c for r in tree.relations for c in [r.find(name)] if c is not None]
    if not matches:
        raise mysql_error(1054, name, "from clause")
    if len(matches) > 1:
        raise mysql_error(1052, name, "from clause")
    return matches[0]


def _common_names(left: JoinTree, right: JoinTree) -> list[str]:
    names = {c.name.lower() for c in right.star}
    return [c.name for c in left.star if c.name.lower() in names]
