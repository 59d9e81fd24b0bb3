"""EXPLAIN, which shows the plan of the executor that would run the statement now.

Without ANALYZE it reads the newest rows, so that it doesn't start the transaction's snapshot.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from time import perf_counter

import duckdb
from sqlglot import exp

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import ColumnType, Table
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, MySQLError, mysql_error, unsupported
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.compiler.compiled_query import CompiledQuery
from aurora_mysql.sql.compiler.queries import bind_statement, compile_statement
from aurora_mysql.sql.context.plan import PlanContext, ReadOnlyPlan
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error
from aurora_mysql.sql.lower.duckdb.parameters import bind_sources
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.result import Ok, Result, ResultColumn, ResultSet, Value
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.run.row_runner import predict_duckdb_reason, try_run
from aurora_mysql.sql.run.system_table_scan import load_system_tables
from aurora_mysql.sql.run.trace import Trace
from aurora_mysql.sql.statements.select.explain.json_tree import format_json_tree
from aurora_mysql.sql.statements.select.explain.row_tree import TreeWriter
from aurora_mysql.sql.statements.select.explain.traditional import Step, StepLister
from aurora_mysql.sql.statements.select.explain.tree import plan_tree, table_name, was_measured

_INTERRUPTIONS = (ER.LOCK_WAIT_TIMEOUT, ER.LOCK_DEADLOCK, ER.QUERY_INTERRUPTED, ER.INTERNAL_ERROR, ER.QUERY_TIMEOUT)
_TEXT = ColumnType("varchar", 255, charset="utf8mb4", collation="utf8mb4_0900_ai_ci")
_COLUMNS: list[tuple[str, ColumnType]] = [
    ("id", ColumnType("bigint", unsigned=True)),
    ("select_type", _TEXT),
    ("table", _TEXT),
    ("partitions", _TEXT),
    ("type", _TEXT),
    ("possible_keys", _TEXT),
    ("key", _TEXT),
    ("key_len", _TEXT),
    ("ref", _TEXT),
    ("rows", ColumnType("bigint", unsigned=True)),
    ("filtered", ColumnType("double")),
    ("Extra", _TEXT),
]


@dataclass
class ExplainPlan(ReadOnlyPlan):
    """The plan of an EXPLAIN. `query` is the statement's query, if any. For a write, `title` is the top line of the
    tree, and `mark_write` changes the query's steps."""

    services: InstanceServices
    query: tuple[CompiledQuery, Query, Trace] | None
    form: str
    analyze: bool
    title: str = ""
    mark_write: Callable[[list[Step]], None] | None = None
    query_type: str = "select"
    sql: str = ""
    #: The user variable that receives the document instead of the client.
    variable: str | None = None
    columns: list[ResultColumn] | None = None
    cacheable: bool = False

    def __post_init__(self) -> None:
        if self.variable is not None:
            self.columns = None
        elif self.form == "TRADITIONAL":
            self.columns = [from_type(name, kind) for name, kind in _COLUMNS]
        else:
            self.columns = [from_type("EXPLAIN", ColumnType("longtext", charset="utf8mb4"))]

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None
        try:
            rows = await self._explain(ctx, tx, params)
        except duckdb.Error as error:
            raise map_duckdb_error(error) from error
        if self.variable is not None:
            ctx.user_variables[self.variable] = rows[0][0]
            return Ok()
        assert self.columns is not None
        return ResultSet(self.columns, rows)

    async def _explain(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> list[Row]:
        is_json_tree = self.form == "JSON" and ctx.get_variable("explain_json_format_version") == 2
        is_tree = is_json_tree or self.form == "TREE"
        reason = None if self.query is None else await predict_duckdb_reason(self.query[0].program, ctx, tx)
        if self.query is not None and reason is None and not (self.analyze and is_tree):
            await _sample(self.query[0], self.query[2], ctx, tx, params)
            reason = DuckDbReason.MANY_ROWS if self.query[2].prefers_duckdb else None
        if is_tree:
            tree = [self.title] if self.title else []
            tree += await self._describe_tree(ctx, tx, params, uses_duckdb=reason is not None)
            return [(format_json_tree(tree, self.sql, self.query_type) if is_json_tree else "\n".join(tree) + "\n",)]
        lines = [await self._row(step, tx) for step in self._list_steps(reason, tx)]
        if self.form == "TRADITIONAL":
            return lines
        plan = "" if self.query is None or reason is None else await self._duckdb_plan(self.query[0], ctx, tx, params)
        return [(json_document(lines, plan, self._names()),)]

    def _list_steps(self, reason: DuckDbReason | None, tx: Transaction) -> list[Step]:
        steps = []
        if self.query is not None:
            # Tools such as Percona's check the index before the searches that make the row store load the table.
            uses_indexes = reason in (None, DuckDbReason.NOT_IN_ROW_STORE, DuckDbReason.MANY_ROWS)
            _, query, trace = self.query
            steps = StepLister(trace.planner, trace.context, uses_indexes=uses_indexes).list_steps(query)
            steps[0].extras += [] if reason is None else [f"Using DuckDB ({reason})"]
            for step in steps if reason is not None else ():
                if step.table is not None and (absence := tx.engine.columnar_copies.explain_absence(step.table)):
                    step.extras += [f"No columnar copy ({absence})"]
        if self.mark_write is not None:
            self.mark_write(steps)
        return steps

    async def _describe_tree(
        self, ctx: SessionContext, tx: Transaction, params: Sequence[Value], *, uses_duckdb: bool
    ) -> list[str]:
        if self.query is None:
            return []
        (select, bound, trace), began_s = self.query, perf_counter()
        if not uses_duckdb and not self.analyze:
            return TreeWriter(trace, params).describe(bound)
        if not uses_duckdb and (found := await try_run(select.program, ctx, tx, params, observe=trace.observe)):
            actual = f"  (actual time={(perf_counter() - began_s) * 1000:.3f} rows={len(found.rows)} loops=1)"
            trace.finish()
            first, *rest = TreeWriter(trace, params).describe(bound)
            return [f"{first}{actual} (rows read={trace.rows_read})", *rest]
        plan = await self._duckdb_plan(select, ctx, tx, params)
        return plan_tree(plan, self._names(), [column.name for column in select.columns])

    async def _row(self, step: Step, tx: Transaction) -> Row:
        rows: int | None = None
        counts = self.query[2].loops.get(step.loop) if self.query and step.loop else None
        if step.access in ("const", "eq_ref", "fulltext"):
            rows = 1
        elif counts is not None and "Using index for group-by" in step.extras:
            rows = max(counts.rows, 1)
        elif counts is not None and counts.estimate is not None and not counts.is_lower_bound:
            rows = counts.estimate
        elif step.table is not None:
            rows = max(await self._estimate_rows(step, step.table, tx), (counts and counts.estimate) or 0)
        filtered = round(100 * max(counts.matches, 1) / counts.rows, 2) if counts and counts.rows else 100.0
        return (
            step.number, step.select_type, step.name, None, step.access, step.possible, step.key, step.key_length,
            step.ref, rows, None if rows is None else filtered, "; ".join(step.extras) or None,
        )  # fmt: skip

    async def _estimate_rows(self, step: Step, table: Table, tx: Transaction) -> int:
        """Estimate the rows of a step from DuckDB's statistics, because no probe has counted them."""
        name = table.physical_name
        if tx.engine.columnar_copies.lacks(table):  # counting would scan the runs
            rows = tx.engine.column_store.uncopied.get(table.storage_name, 0)
            return rows if step.access in (None, "ALL", "index") or not rows else max(1, rows // 3)
        result = await run_query(tx, f"SELECT count(*) FROM {name}", tables=[table], latest=True)
        rows = int(result.rows[0][0])
        if step.access in (None, "ALL", "index") or not rows:
            return rows
        if step.access != "ref":
            return max(1, rows // 3)  # the customary selectivity estimate for a range
        column = quote(table.columns[step.first_position].name)
        result = await run_query(tx, f"SELECT stats({column}) FROM {name} LIMIT 1", tables=[table], latest=True)
        distinct_count = dict(result.rows[0][0] or {}).get("approx_unique") if result.rows else None
        return max(1, rows // int(distinct_count)) if distinct_count else rows

    async def _duckdb_plan(
        self, select: CompiledQuery, ctx: SessionContext, tx: Transaction, params: Sequence[Value]
    ) -> str:
        values = bind_sources(select.sources, ctx, tx, params)
        relations = await load_system_tables(select.relations, ctx, self.services)

        async def explained(option: str) -> str:
            sql, latest = f"EXPLAIN ({option}FORMAT JSON) {select.sql}", not self.analyze
            result = await run_query(tx, sql, values, tables=select.tables, relations=relations, latest=latest)
            return str(result.rows[-1][-1])

        plan = await explained("ANALYZE, " if self.analyze else "")
        return plan if not self.analyze or was_measured(plan) else await explained("")

    def _names(self) -> dict[str, str]:
        """Return the user-visible table names, keyed by their DuckDB names."""
        return {} if self.query is None else {table.storage_name: table.name for table in self.query[0].tables}


async def _sample(
    select: CompiledQuery, trace: Trace, ctx: SessionContext, tx: Transaction, params: Sequence[Value]
) -> None:
    """Run the start of a query. Its warnings and errors are not those of EXPLAIN, unless they interrupt that too."""
    warning_count = len(ctx.warnings)
    try:
        if not select.stored_calls:  # EXPLAIN must not run a stored function.
            await try_run(select.program, ctx, tx, params, latest=True, observe=trace.observe)
    except MySQLError as error:
        if error.errno in _INTERRUPTIONS:
            raise
    del ctx.warnings[warning_count:]
    trace.finish()


def plan_explain(
    ast: exp.Expression, plan_ctx: PlanContext, *, form: str = "TRADITIONAL", analyze: bool = False
) -> ExplainPlan:
    """Plan EXPLAIN for the query `ast`.

    `form` is TRADITIONAL, TREE or JSON. EXPLAIN ANALYZE runs the query and defaults to TREE.

    Raises:
        MySQLError: 1064 if `ast` is not a query; or as for SELECT.
    """
    if not isinstance(ast, exp.Query):
        raise mysql_error(ER.PARSE_ERROR, "EXPLAIN", 1)
    ast = ast.transform(_without_assignment)
    query = _compile(ast, plan_ctx, analyze=analyze)
    if analyze and query[0].stored_calls:
        raise unsupported("EXPLAIN ANALYZE with stored functions")
    return ExplainPlan(plan_ctx.services, query, "TREE" if analyze and form == "TRADITIONAL" else form, analyze)


def _without_assignment(node: exp.Expression) -> exp.Expression:
    """Replace ``@n := value`` by its value, because EXPLAIN assigns nothing."""
    return node.expression if isinstance(node, exp.PropertyEQ) else node


def json_document(lines: Sequence[Row], plan: str, names: Mapping[str, str]) -> str:
    """Return the FORMAT=JSON document: MySQL's structure, plus the plan of DuckDB, if it runs the query."""
    tables = []
    for line in lines:
        number, kind, name, _, access, possible, key, length, ref, rows, filtered, extra = line
        table: dict[str, object] = {"table_name": name, "access_type": access}
        if kind in ("INSERT", "REPLACE", "UPDATE", "DELETE"):
            table = {kind.lower(): True, **table}
        if possible is not None:
            table["possible_keys"] = possible.split(",")
        if key is not None:
            table |= {"key": key, "key_length": length}
        if ref is not None:
            table["ref"] = ref.split(",")
        if rows is not None:
            table |= {"rows_examined_per_scan": rows, "filtered": f"{filtered:.2f}"}
        if extra is not None:
            table["message" if name is None else "extra"] = extra
        tables.append((number, {k: v for k, v in table.items() if v is not None}))
    block: dict[str, object] = {"select_id": 1}
    first = [table for number, table in tables if number == tables[0][0]]
    if len(first) == 1:
        block["table"] = first[0]
    else:
        block["nested_loop"] = [{"table": table} for table in first]
    rest = [{"select_id": number, "table": table} for number, table in tables if number != tables[0][0]]
    if rest:
        block["subqueries"] = [{"query_block": inner} for inner in rest]
    document: dict[str, object] = {"query_block": block}
    if plan:
        document["execution_plan"] = json.loads(plan, object_hook=partial(_name_table, names))
    return json.dumps(document, indent=2)


def _name_table(names: Mapping[str, str], node: dict[str, object]) -> dict[str, object]:
    return {**node, "Table": table_name(str(node["Table"]), names)} if "Table" in node else node


def plan_explain_write(ast: exp.Expression, statement_type: str, plan_ctx: PlanContext, *, form: str) -> ExplainPlan:
    """Plan EXPLAIN for an INSERT, REPLACE, UPDATE or DELETE that has already been planned, and thus validated.

    Raises:
        MySQLError: as for SELECT.
    """
    ast = ast.transform(_without_assignment)
    target = ast.find(exp.Table)
    assert target is not None, "a write has a target"
    read = _source_query(ast)
    is_insert = statement_type in ("INSERT", "REPLACE")
    written = set() if is_insert else {node.name.lower() for node in _write_targets(ast)}
    is_single = read is not None and not read.args.get("joins")
    deletes_all = statement_type == "DELETE" and is_single and not any(map(ast.args.get, ("where", "limit", "order")))
    name = target.name

    def mark_write(steps: list[Step]) -> None:
        if is_insert:
            steps.insert(0, Step(1, statement_type, name, access="ALL"))
            return
        for step in steps:
            if step.number == 1 and (is_single or str(step.name).lower() in written):
                step.select_type = statement_type
        if deletes_all:
            steps[0].name, steps[0].access, steps[0].extras = None, None, ["Deleting all rows"]

    title = f"-> {statement_type.capitalize()}{' into' if is_insert else ''} {name}"
    query = None if read is None else _compile(read, plan_ctx)
    return ExplainPlan(plan_ctx.services, query, form, False, title, mark_write, statement_type.lower())


def _compile(
    ast: exp.Expression, plan_ctx: PlanContext, *, analyze: bool = False
) -> tuple[CompiledQuery, Query, Trace]:
    """Return a query with its bound tree, and the trace that will tell which plans it chooses."""
    statement = bind_statement(ast, plan_ctx)
    trace = Trace(statement.queries.planner, RowContext.from_plan(plan_ctx), is_complete=analyze)
    return compile_statement(statement), statement.query, trace


def _source_query(ast: exp.Expression) -> exp.Expression | None:
    """Return the query for the rows that a write changes or inserts, or None."""
    if isinstance(ast, exp.Insert):
        source = ast.args.get("expression")
        return source if isinstance(source, exp.Select | exp.SetOperation | exp.Subquery) else None
    using = ast.args.get("using")
    table = (using[0] if using else ast.this).copy()
    joins = table.args.pop("joins", None) or []
    parts = {name: ast.args[name].copy() for name in ("where", "order", "limit") if ast.args.get(name)}
    return exp.Select(expressions=[exp.Star()], from_=exp.From(this=table), joins=joins, **parts)


def _write_targets(ast: exp.Expression) -> list[exp.Expression]:
    if isinstance(ast, exp.Delete):
        return list(ast.args.get("tables") or ([ast.this] if ast.args.get("using") else []))
    columns = [item.this for item in ast.expressions if isinstance(item, exp.EQ)]
    return [column.args["table"] for column in columns if column.args.get("table") is not None]
