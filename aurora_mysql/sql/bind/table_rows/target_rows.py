"""Build the query that finds the target rows of a DML statement or a locking read."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from operator import itemgetter

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.time_slice import sort_in_slices
from aurora_mysql.errors import mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bind.clauses.cte import with_clause
from aurora_mysql.sql.bind.clauses.from_clause import FromClause
from aurora_mysql.sql.bind.clauses.order import order_terms
from aurora_mysql.sql.bind.clauses.row_order import Order, find_input_order
from aurora_mysql.sql.bind.clauses.stateful_select import follows_index
from aurora_mysql.sql.bind.output import OutputColumn, Query, SelectSql, bind_item, select_item
from aurora_mysql.sql.bind.select import bind_query, finish_translation, new_translator
from aurora_mysql.sql.bind.stateful import StatefulStatement, read_stored_column, refuse_form
from aurora_mysql.sql.bind.translator import Translator
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import Select
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.lower.duckdb.scope import Relation, Scope
from aurora_mysql.sql.plan.locks import LockRules
from aurora_mysql.sql.plan.searches import Search
from aurora_mysql.sql.type_rules import types

#: DuckDB refuses a larger LIMIT.
_MAX_LIMIT = 2**62 - 1


@dataclass(slots=True)
class Target:
    """A target table. Its columns are the items from `start` to `start + len(table.columns) - 1` of each row."""

    table: Table
    alias: str
    start: int


@dataclass(slots=True)
class RowsSql(SelectSql):
    """A query whose rows hold the columns of the `targets`, followed by extra items from `extra_start`."""

    targets: list[Target] = field(default_factory=list)
    extra_start: int = 0
    #: The rows come in the order of ORDER BY or of the searched index.
    ordered: bool = False
    keys_only: bool = False

    async def in_key_order(self, rows: Sequence[Row]) -> Sequence[Row]:
        """Sort `rows` by key, the order in which InnoDB would lock them, unless they are `ordered`."""
        if self.ordered or len(rows) < 2 or not self.targets:
            return rows
        start, table = self.targets[0].start, self.targets[0].table
        key = range(len(table.key_positions)) if self.keys_only else table.key_positions
        try:
            return await sort_in_slices(rows, itemgetter(*[start + p for p in key]))
        except TypeError:
            return rows  # NULLs of an outer join


def translate_rows_query(
    source: exp.Expression,
    where: exp.Expression | None,
    order: exp.Expression | None,
    limit: exp.Expression | None,
    extra_items: Sequence[exp.Expression],
    plan_ctx: PlanContext,
    *,
    joins: Sequence[exp.Join] = (),
    targets: Sequence[str] | None = None,
    with_: exp.Expression | None = None,
    keys_only: bool = False,
    only: Sequence[str] | None = None,
    offset: exp.Expression | None = None,
    state: StatefulStatement | None = None,
    locks: LockRules | None = None,
    for_rows: bool = True,
) -> RowsSql:
    """Translate a query for the matching rows of `source` (an exp.Table with its joins, or an exp.From) and `joins`.

    Each row has all columns of the target tables as stored (catalog order, TIMESTAMP in UTC), then `extra_items` as
    clients see them (TIMESTAMP in session time). `keys_only` selects only the key columns, `only` the named ones.

    `targets` are table names or aliases, or None for all base tables. A target without a match in an outer join is all
    NULL. `where` is a condition or an exp.Where, `order` an exp.Order and `limit` an exp.Limit. Rows that `offset`
    skips are included. Only the privileges for reading are recorded. The inputs of a stateful write come last.
    `locks` and `for_rows` are as for `translate_select`.

    Raises:
        MySQLError: 1109 for a target that is not in FROM, 1288 for one that is not a base table; or as for SELECT.
    """
    node = exp.Select(where=where if where is None or isinstance(where, exp.Where) else exp.Where(this=where))
    selects = new_translator(node, plan_ctx)
    parent, prefix = None, ""
    if with_ is not None:
        selects.builder.recursive = bool(with_.args.get("recursive"))
        parent, definitions = with_clause(selects, with_, None)
        prefix = f"WITH {'RECURSIVE ' if with_.args.get('recursive') else ''}{', '.join(definitions)} "
    scope = Scope(parent=parent, database=plan_ctx.database)
    inner = source.this if isinstance(source, exp.From) else source
    from_sql = FromClause(selects, scope).translate(inner, list(joins))
    relations = (
        [r for r in scope.relations if r.table is not None]
        if targets is None
        else [_target(scope, name) for name in targets]
    )
    translator = selects.translator
    items: list[str] = []
    columns: list[OutputColumn] = []
    values: list[tree.Expr] = []
    out: list[Target] = []
    for relation in relations:
        table = relation.table
        assert table is not None
        out.append(Target(table, relation.alias, len(items)))
        positions = table.key_positions if keys_only else range(len(table.columns))
        for position in positions if only is None else [table.position[name.lower()] for name in only]:
            column = relation.columns[position]
            items.append(column.sql)
            values.append(tree.ColumnRef(column.type, source=relation.source, position=position))
            columns.append(
                OutputColumn(column.name, column.type, column=column.column, table=table, alias=relation.alias)
            )
    extra_start = len(items)
    scope.clause = "field list"
    for item in extra_items:
        e = translator.expr(item, scope)
        text, column_ = select_item("", e, merged=plan_ctx.stores_values)
        values.append(bind_item(e, column_))
        items.append(text)
        columns.append(column_)
    if translator.has_assignment:
        raise refuse_form()
    for text, column_ in () if state is None else _bind_stateful(translator, state, scope):
        items.append(text)
        columns.append(column_)
    sql = f"{prefix}SELECT {', '.join(f'{t} AS c{i}' for i, t in enumerate(items, 1))} FROM {from_sql}"
    bound = Select(sources=scope.sources, items=tuple(values), limit=selects.bind_count(limit))
    if where is not None:
        scope.clause = "where clause"
        condition, test = translator.bind_condition(where.this if isinstance(where, exp.Where) else where, scope)
        sql, bound = f"{sql} WHERE {condition}", replace(bound, where=(test,))
    search = None
    if len(scope.relations) == len(out) == 1 and order is None and limit is None:
        search = next(selects.planner.plan(bound).loops.list_reads())[1].search
    # InnoDB changes and locks the rows in the order of the index that finds them.
    follows_search = (
        search is not None and len(search.scans) == 1 and not (search.index.is_primary or search.is_one_row)
    )
    # A row that a join finds several times gets the new values of its first match.
    if (
        order is not None
        or limit is not None
        or follows_search
        or ((extra_items or state) and len(scope.relations) > 1)
    ):
        scope.clause = "order clause"
        explicit = Order() if order is None else order_terms(translator, order, scope, [])
        bound = replace(bound, order=explicit.bound)
        if state is not None:
            limited = replace(bound, limit=selects.bind_count(state.limits.get("limit")))
            state.follows_index = follows_index(selects.planner, scope, limited)
        natural = find_input_order(translator, scope.relations, bound)
        bound, terms = replace(bound, input_order=natural.bound), dict.fromkeys([*explicit.terms, *natural.terms])
        sql += f" ORDER BY {', '.join(terms)}" if terms else ""
    if bound.limit is not None and (skipped := selects.bind_count(offset)) is not None:
        bound = replace(
            bound, limit=tree.Call(types.INT, (bound.limit, skipped), opcode={"arithmetic": {"add": "signed"}})
        )
    if limit is not None and offset is not None:
        total = f"CAST({selects.row_count(limit)} AS HUGEINT) + {selects.row_count(offset)}"
        sql += f" LIMIT CAST(least({total}, {_MAX_LIMIT}) AS BIGINT)"
    elif limit is not None:
        sql += selects.limit(exp.Select(limit=limit))
    if translator.has_assignment:
        raise refuse_form()
    select = finish_translation(
        selects, Query(sql, columns, bound=bound), for_rows=for_rows and state is None, locks=locks
    )
    return RowsSql(
        select.sql,
        select.sources,
        select.tables,
        select.columns,
        select.relations,
        select.cacheable,
        select.sleep_s,
        select.outputs,
        select.calls,
        select.stored_calls,
        select.recursive,
        select.irregular,
        select.narrowed,
        select.assumed,
        out,
        extra_start,
        order is not None or follows_search or (limit is not None and len(scope.relations) == 1),
        keys_only,
        program=select.program,
        locks=select.locks,
    )


def find_first_table(
    source: exp.Expression,
    joins: Sequence[exp.Join],
    where: exp.Expression | None,
    with_: exp.Expression | None,
    plan_ctx: PlanContext,
) -> tuple[str, Search] | None:
    """Return the alias and the search of the table that a join reads first, if it is a table that is read once."""
    parts = {"from_": exp.From(this=source), "joins": list(joins), "where": where, "with_": with_}
    select = plan_ctx.track_temporary(exp.Select(expressions=[exp.true()], **parts))
    bound, planner = bind_query(select, plan_ctx)
    assert isinstance(bound, Select)
    (first, loop), *others = planner.plan(bound).loops.list_reads()
    if loop.search is None or not isinstance(first, tree.TableSource):
        return None
    is_read_again = any(isinstance(one, tree.TableSource) and one.table is first.table for one, _ in others)
    return None if is_read_again else (first.alias, loop.search)


def _bind_stateful(translator: Translator, state: StatefulStatement, scope: Scope) -> list[tuple[str, OutputColumn]]:
    """Set `state.select` to the bound conditions and values of a write, and return their inputs."""
    translator.state, state.scope = state, scope
    translated = [translator.expr(node, scope) for node in state.values]
    values = tuple(bind_item(e, select_item("", e, merged=True)[1]) for e in translated)
    scope.clause = "where clause"
    conditions = tuple(translator.bind_condition(node, scope)[1] for node in state.conditions)
    state.select = Select(where=conditions, items=values)
    state.add_inputs([*conditions, *values], partial(read_stored_column, scope), is_grouped=False)
    translator.state, translator.has_assignment = None, False
    return state.inputs.items


def _target(scope: Scope, name: str) -> Relation:
    for relation in scope.relations:
        if relation.alias.lower() == name.lower():
            if relation.table is None:
                raise mysql_error(1288, name, "UPDATE")
            return relation
    raise mysql_error(1109, name, "MULTI DELETE")
