"""Convert, complete or check the rows of a table whose change MySQL's ALTER TABLE can't carry out.

All of this happens in a draft. The rows are taken out, the empty table is altered, and the rows are inserted again.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import CatalogDelta, Table
from aurora_mysql.core.lock_names import name_metadata_lock
from aurora_mysql.engine.transaction.queries import query_for_write
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import RowCollector, WriteInput, read_batches
from aurora_mysql.postgresql.ddl.changes import TableChange
from aurora_mysql.postgresql.ddl.execution import skip_key_checks
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.rows.expressions import Expressions, Scope, map_rows
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.postgresql.write.execution import run_write
from aurora_mysql.postgresql.write.inserter import Inserter
from aurora_mysql.postgresql.write.rules import analyse_expressions, compile_rules
from aurora_mysql.postgresql.write.target import Target
from aurora_mysql.postgresql.write.truncate import truncate_tables
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.result import Value


class SavedRows(NamedTuple):
    """Each row has an old stored row of `width` values, followed by the texts of the `converted` columns."""

    relation_name: str
    kept: Sequence[ColumnCodec]
    converted: Sequence[str]
    width: int
    rows: WriteInput


async def take_rows(session: Session, change: TableChange) -> SavedRows:
    """Return the converted rows of a table, and leave the transaction with an empty one. Raises StalePlanError."""
    ctx = session.ctx
    engine = session.executor.engine
    table = change.table
    _refuse_changed_keys(session, change)
    draft = await session.enter_draft("ALTER TABLE")
    async with engine.schema.with_table_exclusive(ctx, [table]):
        await draft.keep_lock(name_metadata_lock(table.id))
    conversions = {name: sql for name, sql in change.conversions.items() if name in change.kept_columns}
    conversions |= change.computed_defaults
    scope, nodes = await analyse_expressions(session, change.relation.qualified_name, list(conversions.values()))
    expressions = Expressions(scope, nodes)
    collector = RowCollector(engine)
    async for batch in read_batches(await _read_rows(session, table)):
        rows = list(batch)
        texts = await expressions.evaluate(session, (), rows) if nodes else [[]] * len(rows)
        await collector.add([(*row, *more) for row, more in zip(rows, texts, strict=True)])
    counter = engine.auto_increment.peek(table)

    def keep_counter(delta: CatalogDelta) -> CatalogDelta:
        tables = {
            key: one and replace(one, auto_increment=counter, create_time_us=table.create_time_us)
            for key, one in delta.tables.items()
        }
        return replace(delta, tables=tables)

    with skip_key_checks(session):
        await truncate_tables(session, [table], keep_counter)
    names = set(change.kept_columns).difference(conversions)
    kept = [codec for codec in scope.codecs.values() if codec.attribute.name in names]
    return SavedRows(
        change.relation.qualified_name, kept, list(conversions), len(table.columns), await collector.finish()
    )


def _refuse_changed_keys(session: Session, change: TableChange) -> None:
    table = change.table
    for _, key in session.catalog.referencing.get((table.database, table.name), ()):
        if not change.inexact_columns.isdisjoint(key.ref_columns):
            raise unsupported("converting the values that a foreign key references", "Drop the key, and add it again.")


async def _read_rows(session: Session, table: Table) -> WriteInput:
    assert session.ctx.transaction is not None
    sql = f"SELECT {', '.join(quote(column.name) for column in table.columns)} FROM {table.physical_name}"
    return await query_for_write(session.ctx.transaction, sql, tables=[table], latest=True, order=table.key_positions)


async def restore_rows(session: Session, saved: SavedRows) -> None:
    """Insert the rows into the altered table, which computes its new columns and checks its constraints."""
    scope, _ = await analyse_expressions(session, saved.relation_name, ())
    target = Target(session, scope, await compile_rules(session, scope, is_rewrite=True), is_rewrite=True)
    postponed = session.ctx.postponed_keys
    assert postponed is not None
    start = len(postponed)
    await run_write(session, scope.statement.schema, partial(_insert, session, target, saved))
    postponed[start:] = [violation for violation in postponed[start:] if violation.key.is_validated]


async def _insert(session: Session, target: Target, saved: SavedRows, tx: Transaction) -> None:
    by_name = {codec.attribute.name: codec for codec in target.scope.codecs.values()}
    kept = [(old, by_name[old.attribute.name]) for old in saved.kept]
    converted = [by_name[name] for name in saved.converted]

    def convert(row: Row) -> list[Value]:
        values = [
            row[old.attribute.position]
            if old.column.type == new.column.type
            else new.parse(old.format(row[old.attribute.position]))
            for old, new in kept
        ]
        return values + [codec.parse(text) for codec, text in zip(converted, row[saved.width :], strict=True)]

    inserter = Inserter(session, tx, target, [*(new for _, new in kept), *converted])
    async for batch in read_batches(saved.rows):
        rows = await map_rows(session, convert, list(batch))
        await inserter.add_columns(list(zip(*rows, strict=True)), len(rows))
    await inserter.finish()


async def check_rows(session: Session, relation_name: str, table_name: str, check_names: Collection[str]) -> None:
    """Raise 23514 if a row of an altered table violates one of the checks that the endpoint evaluates."""
    table = session.catalog.tables[session.ctx.database, table_name]
    checks = [check for check in table.postgresql.checks if check.name in check_names]
    scope, nodes = await analyse_expressions(session, relation_name, [check.expression for check in checks])
    expressions = Expressions(scope, nodes)
    async for batch in read_batches(await _read_rows(session, table)):
        for results in await expressions.evaluate(session, (), list(batch)):
            if "f" in results:
                raise _describe_violation(scope, checks[results.index("f")].name)


def _describe_violation(scope: Scope, name: str) -> PgError:
    message = f'check constraint "{name}" of relation "{scope.relation.name}" is violated by some row'
    return PgError("23514", message, fields={"s": scope.relation.schema, "t": scope.relation.name, "n": name})
