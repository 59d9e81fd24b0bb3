"""Keep a query of PL/pgSQL's FOR or OPEN in the session, if it writes, calls functions or locks rows as it is read.

The code gets a recursive query instead of the rows. Each of its steps asks the session for more.
"""

from __future__ import annotations

import json
import uuid
from collections.abc import AsyncIterator, Sequence

from aurora_mysql.catalog.model import Table
from aurora_mysql.postgresql.code.requests import (
    CURSOR_MARK,
    LOOP_ROWS,
    REPEAT_MARK,
    WRITE_CURSOR_PREFIX,
    Options,
    write_request,
)
from aurora_mysql.postgresql.demand import Demand
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.lexer import quote_literal
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.rows.results import decode_texts, open_batches, read_all
from aurora_mysql.postgresql.session.cache import CachedStatement
from aurora_mysql.postgresql.session.portals import Portal
from aurora_mysql.postgresql.session.state import CommandSession
from aurora_mysql.postgresql.statement import Outcome, RowBatch, Statement, change_write_context
from aurora_mysql.postgresql.tree import walk


async def run_at_first_fetch(
    session: CommandSession, opened: CachedStatement, params: Parameters
) -> AsyncIterator[RowBatch]:
    """Yield the rows of a cursor's write. Like PostgreSQL, the first fetch runs all of it, in a new read view."""
    entry = await session.analyser.revalidate(session.prepared.describe(opened.statement))
    has_other_values = entry.settings_key != opened.settings_key and entry.statement.tree != opened.statement.tree
    if has_other_values or _find_table_ids(entry) != _find_table_ids(opened):
        feature = "changing the meaning of a cursor's write between OPEN and the first FETCH"
        raise unsupported(feature, "Fetch a row before you change its tables or settings.")
    with change_write_context(session, view=None, demand=Demand()):
        outcome = await session.run_in_code(entry, params)
        rows = await read_all(session, outcome)
    async with open_batches(Outcome(outcome.tag, rows)) as batches:
        async for batch in batches:
            yield batch


def _find_table_ids(entry: CachedStatement) -> set[int]:
    sources = (entry.statement.schema.relations[oid].source for oid in entry.table_oids)
    return {source.id for source in sources if isinstance(source, Table)}


async def open_cursor(
    session: CommandSession, owner: object, statement: Statement, outcome: Outcome, demand: Demand, *, is_write: bool
) -> str:
    """Keep a deferred stream for the code that the connection `owner` runs, and return the cursor's name."""
    name, depth = WRITE_CURSOR_PREFIX * is_write + uuid.uuid4().hex, len(session.transaction.savepoints)
    portal = Portal(session.prepared.describe(statement), (), (), depth, demand=demand, owner=owner)
    portal.start(outcome)
    if session.database.is_private and statement.tree and not statement.schema.find_user_tables(statement.tree):
        demand.catalog_source = session.database if any(node.get("relid") for node in walk(statement.tree)) else None
    try:
        await session.portals.add(name, portal)
    except BaseException:
        await portal.close_stream()
        raise
    return name


async def finish_catalog_queries(session: CommandSession, change: Statement) -> None:
    """Prepare for a schema change. The mirror would wait for the locks of paused queries, and replace their objects."""
    words = [token.keyword for token in change.tokens[:4]]
    replaces_nothing = words[:3] == ["COMMENT", "ON", "TABLE"] or (words[0] == "CREATE" and "TABLE" in words)
    if session.database.is_private and not replaces_nothing:
        with session.code_views.protect(), change_write_context(session, is_ahead=True):
            await session.portals.buffer_catalog_queries(session.database)


def refuse_effect_ahead(session: CommandSession) -> None:
    if session.write_context.is_ahead:
        feature = "a function with effects in a query of the catalogs whose loop or cursor spans a schema change"
        raise unsupported(feature, "Call it in the loop's body, or after FETCH.")


def write_cursor_query(name: str, items: Sequence[str], *, is_loop: bool, reads_ahead: bool) -> str:
    """Return the query whose `items` read the JSON array `r`, which has the texts of a row of the cursor."""
    is_repeated = is_loop and not reads_ahead
    counts = LOOP_ROWS if is_loop and reads_ahead else (1, 1)
    first, later = (
        f"{write_request(Options('more', max_rows=count), quote_literal(name), ())}::pg_catalog.jsonb, {copies}"
        for count, copies in zip(counts, LOOP_ROWS, strict=True)
    )
    parts = f"part (list, copies) AS (SELECT {first} UNION ALL SELECT {later} FROM part WHERE list IS NOT NULL)"
    rows = "SELECT pg_catalog.jsonb_array_elements(list) FROM part"
    if is_repeated:
        rows = "SELECT list->0, pg_catalog.generate_series(1, copies) FROM part WHERE list IS NOT NULL"
    # The code can also fetch backward from a materialized query, whose rows the mirror still computes on demand.
    query = f"WITH RECURSIVE {parts}, fetched (r) AS MATERIALIZED ({rows}) SELECT {', '.join(items)} FROM fetched"
    return f"{CURSOR_MARK}{name} */ {query}{REPEAT_MARK * is_repeated}"


async def read_cursor(session: CommandSession, name: str, max_rows: int) -> str | None:
    """Return further rows as JSON, or None after the last. With `max_rows` 0, only run the cursor's write."""
    if not max_rows:
        await session.portals.start(name)
        return None
    portal, rows = session.portals.get(name, "cursor"), list[list[str | None]]()
    while len(rows) < max_rows and (batch := await portal.fetch(max_rows - len(rows))) is not None:
        rows += decode_texts(batch)
    if not rows:
        await session.portals.close(name)
    return json.dumps(rows, ensure_ascii=False) if rows else None
