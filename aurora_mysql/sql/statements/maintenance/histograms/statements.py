"""ANALYZE TABLE ... UPDATE HISTOGRAM and DROP HISTOGRAM. As in MySQL, most errors are rows of the result."""

from __future__ import annotations

import asyncio
import datetime as dt
import json
from collections.abc import Sequence
from dataclasses import dataclass

from aurora_mysql.catalog.engine_versions import MYSQL_84
from aurora_mysql.catalog.histograms import is_unique_column, read_histograms, with_histograms
from aurora_mysql.catalog.model import CatalogDelta, Column, Table
from aurora_mysql.catalog.values.json_format import JsonError, dump_json, parse_json
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result import Result, ResultColumn, ResultSet
from aurora_mysql.sql.statements.ddl.plan import DdlPlan, DdlRun
from aurora_mysql.sql.statements.ddl.table_builder import find_repeated_name
from aurora_mysql.sql.statements.maintenance.histograms.buckets import MAX_BUCKETS, compute_histogram, find_data_type
from aurora_mysql.sql.statements.maintenance.histograms.validation import HistogramError, validate_histogram

_NOT_FOUND = "No histogram statistics found for column '{}'."


@dataclass
class _Request:
    drops: bool
    columns: list[str]
    bucket_count: int = 100
    data: str | None = None
    is_automatic: bool = False


def plan_histograms(
    cur: TokenCursor, plan_ctx: PlanContext, tables: Sequence[tuple[str, str]], columns: list[ResultColumn]
) -> Plan:
    """Plan the words after the names of the tables."""
    request = _parse_request(cur)

    async def execute(run: DdlRun) -> Result:
        if len(tables) > 1:
            message = "Only one table can be specified while modifying histogram statistics."
            return ResultSet(columns, [("", "histogram", "Error", message)])
        key = run.resolve_schema(tables[0][0]), tables[0][1]
        errors = [("Error", message) for message in _find_errors(run, key, request)]
        messages = errors or await _change_histograms(run, run.get_table(*key), request)
        return ResultSet(columns, [(".".join(key), "histogram", *message) for message in messages])

    plan = DdlPlan(plan_ctx, execute)
    plan.columns = columns
    return plan


def _parse_request(cur: TokenCursor) -> _Request:
    drops = cur.expect_any("UPDATE", "DROP") == "DROP"
    cur.expect_word("HISTOGRAM", "ON")
    request = _Request(drops, cur.parse_list(cur.expect_ident))
    if not drops and cur.accept_word("WITH"):
        request.bucket_count = cur.expect_integer()
        cur.expect_word("BUCKETS")
    elif not drops and cur.accept_word("USING", "DATA"):
        request.data = cur.expect_string()
    if not drops and request.data is None and (mode := cur.accept_any("AUTO", "MANUAL")):
        cur.expect_word("UPDATE")
        request.is_automatic = mode == "AUTO"
    cur.expect_end()
    if not 1 <= request.bucket_count <= MAX_BUCKETS:
        raise mysql_error(ER.DATA_OUT_OF_RANGE, "Number of buckets", "ANALYZE TABLE")
    if (name := find_repeated_name(request.columns)) is not None:
        raise mysql_error(ER.DUP_FIELDNAME, name)
    return request


def _find_errors(run: DdlRun, key: tuple[str, str], request: _Request) -> list[str]:
    """Return the messages of a statement that can change none of its columns."""
    if key in run.ctx.temporary.tables:
        return ["Cannot create histogram statistics for a temporary table."]
    if run.catalog.table(*key) is None:
        if request.drops:
            return [_NOT_FOUND.format(name) for name in sorted(request.columns)]
        if key in run.catalog.views:
            return ["Cannot create histogram statistics for a view."]
        return [mysql_error(ER.NO_SUCH_TABLE, *key).message]
    if run.ctx.table_locks and key not in run.ctx.table_locks:
        return [mysql_error(ER.TABLE_NOT_LOCKED, key[1]).message]
    if request.data is not None and len(request.columns) > 1:
        return ["Only one column can be specified while modifying histogram statistics with JSON data."]
    return []


async def _change_histograms(run: DdlRun, table: Table, request: _Request) -> list[tuple[str, str]]:
    """Commit the changes that are possible, and return the type and text of each message."""
    histograms, columns = read_histograms(table), {column.name.lower(): column for column in table.user_columns}
    messages: dict[str, list[tuple[str, str]]] = {}
    async with run.engine.schema.with_alter_turn(run.ctx, table):
        for name in request.columns:
            column = columns.get(name.lower())
            try:
                if request.drops:
                    if column is None or histograms.pop(column.name, None) is None:
                        raise HistogramError(_NOT_FOUND.format(name))
                    messages[name] = [("status", f"Histogram statistics removed for column '{name}'.")]
                elif column is None:
                    raise HistogramError(f"The column '{name}' does not exist.")
                else:
                    histograms[column.name] = await _build_histogram(run, table, column, request)
                    messages[column.name] = [("status", f"Histogram statistics created for column '{column.name}'.")]
            except HistogramError as error:
                messages[name] = [("Error", message) for message in error.args]
        await _store_histograms(run, table, histograms)
    return [message for name in sorted(messages) for message in messages[name]]


def list_auto_updated(table: Table) -> dict[str, int]:
    """Return the number of buckets for each column whose histogram has AUTO UPDATE."""
    histograms = {name: json.loads(text) for name, text in read_histograms(table).items()}
    return {name: one["number-of-buckets-specified"] for name, one in histograms.items() if one.get("auto-update")}


async def update_histograms(run: DdlRun, table: Table) -> None:
    """Compute the histograms that have AUTO UPDATE again."""
    if not (bucket_counts := list_auto_updated(table)):
        return
    histograms = read_histograms(table)
    async with run.engine.schema.with_alter_turn(run.ctx, table):
        for column in table.user_columns:
            if column.name in bucket_counts:
                request = _Request(False, [column.name], bucket_counts[column.name], is_automatic=True)
                histograms[column.name] = await _build_histogram(run, table, column, request)
        await _store_histograms(run, table, histograms)


async def _store_histograms(run: DdlRun, table: Table, histograms: dict[str, str]) -> None:
    if histograms != read_histograms(table):
        delta = CatalogDelta(tables={(table.database, table.name): with_histograms(table, histograms)})
        await run.commit(delta, lock=[table])


async def _build_histogram(run: DdlRun, table: Table, column: Column, request: _Request) -> str:
    data_type = find_data_type(column.type)
    if data_type is None:
        raise HistogramError(f"The column '{column.name}' has an unsupported data type.")
    if is_unique_column(table, column.name):
        raise HistogramError(f"The column '{column.name}' is covered by a single-part unique index.")
    if request.data is None:
        histogram = await compute_histogram(run, table, column, data_type, request.bucket_count)
    else:
        histogram = await asyncio.to_thread(_parse_histogram, request.data, table, column, data_type)
    if request.is_automatic or run.catalog.engine_version >= MYSQL_84:
        histogram["auto-update"] = request.is_automatic
    return dump_json(histogram | {"last-updated": f"{dt.datetime.now(dt.UTC):%Y-%m-%d %H:%M:%S.%f}"})


def _parse_histogram(text: str, table: Table, column: Column, data_type: str) -> dict[str, JsonNode]:
    try:
        data = parse_json(text)
    except JsonError as error:
        raise HistogramError("JSON format error.") from error
    if not isinstance(data, dict):
        raise HistogramError("JSON data is not an object")
    try:
        return validate_histogram(data, column.type, data_type)
    except HistogramError as error:
        subject = f"column '{column.name}' in table '{table.database}'.'{table.name}'"
        raise HistogramError(f"Unable to build histogram statistics for {subject}", *error.args) from error
