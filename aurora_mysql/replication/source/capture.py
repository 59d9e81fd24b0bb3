"""Number the writer's commits with GTIDs, and queue their redo for the encoder."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence

from aurora_mysql.catalog.model import CatalogDelta, Table
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.gtid_tags import SLOT_COUNT_ID, TagSlot, read_slots
from aurora_mysql.engine.schema_draft import CommittingDraft
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.codec import encode_commit
from aurora_mysql.redo.record import Commit, RowsBefore, SchemaChange, TableChange
from aurora_mysql.replication.source.layout import ANNOTATION_ROW, HISTORY_ROW, Annotation, pack_state_row
from aurora_mysql.replication.source.messages import RedoRecord
from aurora_mysql.replication.source.statement_text import describe_schema_change
from aurora_mysql.replication.source.unlogged import list_unlogged_rows
from aurora_mysql.sql.context.gtid_next import get_session_tag
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.storage.copies.spilled_records import SpilledRecords

#: If more redo than this waits for the encoder, the queue is dropped and the redo is read from the volume.
MAX_QUEUED_BYTES = 32 << 20
_EMPTY_ANNOTATION = pack_state_row(ANNOTATION_ROW, Annotation())


class CommitCapture:
    """Implements the commit log's `BinlogHooks`.

    A logged commit carries the next GTID as the counter of the state table, so every instance knows it. A commit that
    fails leaves a gap in the numbers, which the encoder fills with empty transactions. A tagged commit carries the
    counters of its tag instead.
    """

    def __init__(self, engine: Engine, state_table: Table, wakeup: asyncio.Event) -> None:
        self._engine, self.table_id, self._wakeup = engine, state_table.id, wakeup
        self.first_gtid = engine.auto_increment.peek(state_table)
        self.empty_annotation: bytes = _EMPTY_ANNOTATION[1]
        self._slots = {slot.tag: slot for slot in read_slots(engine.auto_increment.counters.get)}
        self._records: list[RedoRecord] | None = None
        self._queued_bytes = 0

    def annotate(self, commit: Commit, ctx: ClientSession) -> None:
        if not isinstance(ctx, SessionContext):
            return
        commit.gtid_tag = get_session_tag(ctx, self._engine.catalog)
        annotation, rows = None, list_unlogged_rows(commit, ctx, self._engine.catalog)
        if not ctx.variables.get("sql_log_bin", True):
            commit.gtid_count = 0
        elif commit.schema is not None:
            delta, has_rows = commit.schema.delta, self._has_user_rows(commit)
            if ctx.draft is None:
                annotation = describe_schema_change(
                    ctx, delta, ctx.ddl.text, ctx.statement.start_time, has_rows=has_rows, before=self._engine.catalog
                )
            elif ctx.draft.committing is not None:
                annotation = Annotation(has_rows=has_rows, earlier=tuple(_describe_steps(ctx, ctx.draft.committing)))
            commit.gtid_count = 0
        elif ctx.origin_server_id and self._has_user_rows(commit):
            annotation = Annotation(ctx.origin_server_id)
        if annotation is not None:
            commit.gtid_count = annotation.transaction_count
            rows.insert(0, pack_state_row(ANNOTATION_ROW, annotation))  # the encoder reads the first row
        if rows:
            commit.changes = [TableChange(self.table_id, rows), *commit.changes]  # before those of the history

    def build_history_change(self, piece: bytes) -> TableChange:
        # Every release's encoder takes the first row for the annotation, and XA's recovery needs before-images.
        rows = [_EMPTY_ANNOTATION, pack_state_row(HISTORY_ROW, (piece,))]
        return TableChange(self.table_id, rows, (), RowsBefore([(), ()]))

    def assign_tagged_gtids(self, commit: Commit) -> int:
        count = self._has_user_rows(commit) if commit.gtid_count is None else commit.gtid_count
        if count and commit.gtid_tag:
            commit.counters.update(self._advance_tag(commit.gtid_tag, count).to_counters())
            return 0
        return count

    def _advance_tag(self, tag: str, count: int) -> TagSlot:
        old = self._slots.get(tag) or TagSlot(max((used.slot + 1 for used in self._slots.values()), default=0), tag, 1)
        self._slots[tag] = old._replace(next_number=old.next_number + count)
        return self._slots[tag]

    def _has_user_rows(self, commit: Commit) -> bool:
        catalog = self._engine.catalog
        for change in commit.changes:
            table = catalog.tables_by_id.get(change.table_id)  # None if this commit creates the table
            if table is None or table.database in catalog.databases:
                return True
        return False

    def add_durable(self, batch: CommitBatch) -> None:
        logged = batch.list_records(counters=(self.table_id, SLOT_COUNT_ID))
        if logged:
            self._wakeup.set()
        for last_lsn, epoch, parts, _ in logged:
            if self._records is None or type(parts) is SpilledRecords:
                self._records = None
                return
            lsn = last_lsn - len(parts)
            for part in parts:
                lsn += 1
                self._records.append(RedoRecord(lsn, epoch, lsn == last_lsn, part))
                self._queued_bytes += len(part)
            if self._queued_bytes > MAX_QUEUED_BYTES:
                self._records = None

    def take_records(self) -> list[RedoRecord] | None:
        """Return the records that were queued since the last call, or None if some are missing."""
        records, self._records, self._queued_bytes = self._records, [], 0
        return records


def _describe_steps(ctx: SessionContext, draft: CommittingDraft) -> Iterator[tuple[Annotation, Sequence[bytes]]]:
    for step in draft.steps:
        if (table := step.copied) is not None:
            changes = [change for change in draft.changes if change.table_id == table.id]
            definition = SchemaChange(CatalogDelta(drafts={table.id: table}), [])
            yield Annotation(), encode_commit(Commit(changes=changes, schema=definition))
        elif annotation := describe_schema_change(ctx, step.delta, step.text, step.time, has_rows=False):
            yield annotation, ()
