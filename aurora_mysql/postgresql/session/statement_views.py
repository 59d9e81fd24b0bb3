"""Give each statement its read view, and decide which statements of functions share their caller's."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from itertools import dropwhile
from typing import NamedTuple

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.transaction.statement_view import StatementView
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.mirror.callbacks import list_frames
from aurora_mysql.postgresql.rows.query_plan import QueryPlan
from aurora_mysql.postgresql.session.cache import CachedStatement
from aurora_mysql.postgresql.statement import Outcome, RowBatch, Session, change_write_context
from aurora_mysql.postgresql.write.insert import InsertPlan
from aurora_mysql.util.closing_stream import ClosingStream

#: The mirror's stack has no room for the functions of more lines of endpoint.views.
_MAX_HOLDERS = 8000


async def run_in_view(session: Session, entry: CachedStatement, run: Callable[[], Awaitable[Outcome]]) -> Outcome:
    """Run a statement in the view of the one that it is a part of, or else in a new one, which lasts for its rows."""
    tx, context = session.ctx.transaction, session.write_context
    assert tx is not None
    needs_commit = not tx.keeps_view and not (context.view and context.view.is_pinned) and _may_read_twice(entry)
    # The statement must see the rows of a schema change for which it waits.
    for oid in sorted(entry.table_oids) if needs_commit else ():
        if isinstance(table := entry.statement.schema.relations[oid].source, Table):
            await tx.use_table(table)
    view = StatementView(tx) if context.view is None else context.view.hold()
    try:
        if needs_commit:
            view.pin()
        with _enter_view(session, view):
            outcome = await run()
    except BaseException:
        view.close()
        raise
    if isinstance(outcome.rows, RowBatch | None):
        view.close()
    else:
        outcome.rows = _ViewedStream(session, view, outcome.rows)
    return outcome


@contextmanager
def _enter_view(session: Session, view: StatementView) -> Iterator[None]:
    outer, start = session.write_context.outer_view, view.tx.handle.write_position
    try:
        with change_write_context(session, view=view, outer_view=view):
            yield
    finally:
        if outer is not None and outer is not view:
            outer.record_nested_writes(start)


def _may_read_twice(entry: CachedStatement) -> bool:
    """Return False if one query reads all rows. It then needs no pinned commit, for which DuckDB keeps snapshots."""
    tree = entry.statement.tree
    if isinstance(entry.plan, QueryPlan):
        return entry.calls_functions
    if tree is None or isinstance(entry.plan, InsertPlan):
        # Defaults and triggers may call functions too.
        return bool(tree and tree["hasSubLinks"]) or _has_stable_code(entry)
    return True


def _has_stable_code(entry: CachedStatement) -> bool:
    """Return True if the statement's database has a STABLE function that may read tables."""
    return any(one.may_use_tables and not one.is_volatile for one in entry.statement.schema.added.functions.values())


class _SharedView(NamedTuple):
    """The statement that volatile code has announced under `token` runs in these frames."""

    token: str
    frames: list[str]
    view: StatementView


class CodePosition(NamedTuple):
    """A request comes from this place in the code. See `mirror/code.sql`.

    Attributes:
        call_stack: empty unless the function can't write. Its first line is the token of the last announcement.
        held_views: the lines of the setting endpoint.views.
    """

    call_stack: str
    held_views: str


class CodeViews:
    """Chooses the view for the requests of a session's code.

    A STABLE function uses the view of the statement that calls it. If volatile code runs that statement in the mirror,
    the session never sees it, so its view lasts from its first request until one of another statement. If the statement
    also calls volatile functions, it holds its view, and each of their requests says so.
    """

    def __init__(self) -> None:
        self._shared: _SharedView | None = None
        self._held: dict[str, StatementView] = {}

    @asynccontextmanager
    async def enter(self, session: Session, position: CodePosition) -> AsyncIterator[StatementView | None]:
        """Yield the view for a request, or None if it needs a new one."""
        token, _, call_stack = position.call_stack.partition("\n")
        holders = position.held_views.split("\n") if position.held_views else []
        self._hold(session, holders)
        view = None
        if not call_stack:
            self._close_shared()
        elif not (frames := _list_volatile_frames(call_stack, (await session.database.refresh(session.ctx)).added)):
            view = session.write_context.view
        elif holder := _find_holder(holders, frames):
            view = self._held.get(holder)
        else:
            view = self._share(session, token, frames)
        with self.protect():
            yield view

    @contextmanager
    def protect(self) -> Iterator[None]:
        """Keep the views from the code that a request calls, which runs on another connection."""
        outer, self._shared, self._held = (self._shared, self._held), None, {}
        try:
            yield
        finally:
            self.close()
            self._shared, self._held = outer

    def _hold(self, session: Session, holders: Sequence[str]) -> None:
        """Open the views of the statements that have begun since the last request, and close those of ended ones."""
        if len(holders) > _MAX_HOLDERS:
            raise PgError("54001", "stack depth limit exceeded")
        tx = session.ctx.transaction
        for holder in [one for one, view in self._held.items() if one not in holders or view.tx is not tx]:
            self._held.pop(holder).close()
        for holder in holders:
            if holder and holder not in self._held and tx is not None:
                self._held[holder] = StatementView(tx)
                self._held[holder].pin()

    def _share(self, session: Session, token: str, frames: list[str]) -> StatementView | None:
        shared, tx = self._shared, session.ctx.transaction
        if shared is None or shared[:2] != (token, frames) or shared.view.tx is not tx or shared.view.has_later_writes:
            self._close_shared()
            if tx is None or f" line {token.partition(' ')[0]} " not in frames[0]:
                return None
            shared = self._shared = _SharedView(token, frames, StatementView(tx))
            shared.view.pin()
        return shared.view

    def _close_shared(self) -> None:
        shared, self._shared = self._shared, None
        if shared is not None:
            shared.view.close()

    def close(self) -> None:
        self._close_shared()
        while self._held:
            self._held.popitem()[1].close()


def _find_holder(holders: Sequence[str], frames: Sequence[str]) -> str | None:
    """Return the line of endpoint.views that describes the statement in the first of `frames`, if there is one."""
    separator = " statement " if frames[0].startswith("SQL ") else " line "
    function, _, place = frames[0].rpartition(separator)
    index = 2 * len(frames) - 1 - place.endswith(" at FOR over SELECT rows")
    if index >= len(holders):
        return None
    line, _, announced = holders[index].partition(" ")[2].partition(" ")
    is_same_line = place.endswith("variable initialization") if line == "0" else place.partition(" ")[0] == line
    functions = [frame.rpartition(separator)[0] for _, frame in list_frames(announced)]
    return holders[index] if is_same_line and functions == [function] else None


def _list_volatile_frames(call_stack: str, added: Builtins) -> list[str]:
    """Return the frames from the innermost DO block, procedure or volatile function outwards."""
    frames = list_frames(call_stack)
    names = {name for name, _ in frames}
    named = [(name, one) for one in added.functions.values() if (name := one.name.partition(".")[2]) in names]
    stable = {name for name, _ in named} - {name for name, one in named if one.is_volatile}
    return [frame for _, frame in dropwhile(lambda pair: pair[0] in stable, frames)]


class _ViewedStream(ClosingStream[RowBatch]):
    """Computes each batch in a view, and closes that view at its end."""

    def __init__(self, session: Session, view: StatementView, batches: AsyncIterator[RowBatch]) -> None:
        async def release() -> None:
            view.close()

        super().__init__(batches, release)
        self._session, self._view = session, view

    async def __anext__(self) -> RowBatch:
        with _enter_view(self._session, self._view):
            return await super().__anext__()
