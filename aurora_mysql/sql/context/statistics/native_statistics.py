"""Adds the statements that the native core has run to the status variables, the digests and the logs."""

from __future__ import annotations

import time
from collections.abc import MutableMapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from aurora_mysql.core.types import NativeCounts, NativeRecord, NativeTotals
from aurora_mysql.engine.engine import Engine
from aurora_mysql.sql.context.shape_list import ShapeList
from aurora_mysql.sql.context.statement_record import StatementFacts, StatementRecord
from aurora_mysql.sql.context.statistics.digest_summary import DigestSummary
from aurora_mysql.sql.context.statistics.statement_recorder import Client, StatementRecorder
from aurora_mysql.sql.context.statistics.statement_stats import StatementTimes, kind_of


class ClientTag(NamedTuple):
    """Identifies a session in the core's records."""

    client: Client
    long_query_time_s: float


class StatementTag(NamedTuple):
    """Identifies a statement in the core's records. `counter` is its status variable."""

    facts: StatementFacts
    counter: str
    sql: str
    #: The number and the message of each warning about its syntax.
    warnings: Sequence[tuple[int, str]] = ()
    #: The statement serves texts with other digests. The text of a prepared one follows its parameters.
    is_folded: bool = False


def expand_record(native: NativeRecord, errno: int = 0) -> StatementRecord:
    """Return the full record of a native statement, without a query id."""
    tag: StatementTag = native.tag
    client: Client = native.client.client
    source = native.source
    command, sql, params = ("Query", source, ()) if isinstance(source, str) else ("Execute", tag.sql, source)
    shape, engine, privileges, scans_table = tag.facts
    if tag.is_folded:
        shape = replace(shape)
        if command == "Execute":
            sql, params = params[-1].decode(errors="surrogatepass"), params[:-1]
    return StatementRecord(
        *client, command, sql, params, shape, time.time() - native.age_s, native.latency_s, native.lock_wait_s,
        native.rows_sent, 0 if errno else native.rows_affected, 0, errno, len(tag.warnings), engine, 0, privileges,
        None, None, scans_table,
    )  # fmt: skip


@dataclass(slots=True)
class NativeStatistics:
    """Belongs to the event loop."""

    engine: Engine
    status: MutableMapping[str, int]
    times: StatementTimes
    recorder: StatementRecorder
    digests: DigestSummary
    shapes: ShapeList

    @property
    def wants_every_record(self) -> bool:
        """True if a log is on. The digests need only totals."""
        return any(consumer != self.digests.add for consumer in self.recorder.consumers)

    def collect(self) -> None:
        """Bring all statistics up to date."""
        core, status = self.engine.native.core, self.status
        self.collect_records()
        for slowest, sums in core.take_totals():
            record, totals = NativeRecord(*slowest), NativeTotals(*sums)
            for count, total_s in totals.buckets:
                self._count(record, count, total_s / count)
            if self.digests.add in self.recorder.consumers:
                self.digests.add_totals(expand_record(record), totals, time.time())
        counts = NativeCounts(*core.take_counts())
        status["Bytes_received"] += counts.received_bytes
        status["Bytes_sent"] += counts.sent_bytes
        status["Aurora_native_parallel_statements"] += counts.parallel_statements
        status["Aurora_native_latch_wait_ns"] += counts.latch_wait_ns
        if counts.read_waits:
            status["Aurora_fwd_replica_read_wait_count"] += counts.read_waits
            status["Aurora_fwd_replica_read_wait_duration"] += counts.read_wait_us

    def collect_records(self) -> None:
        for fields in self.engine.native.core.take_records():
            self.add_record(NativeRecord(*fields))

    def add_record(self, record: NativeRecord, errno: int = 0) -> None:
        self._count(record, 1, record.latency_s)
        self.recorder.add(expand_record(record, errno), record.client.long_query_time_s)

    def _count(self, record: NativeRecord, count: int, latency_s: float) -> None:
        tag: StatementTag = record.tag
        *_, database = record.client.client
        self.shapes.add_native_uses(database, tag.sql, count, has_ansi_quotes=tag.facts.shape.ansi_quotes)
        for name in ("Questions", "Aurora_native_statements", tag.counter):
            self.status[name] += count
        self.times.by_kind[kind_of(tag.counter)].add(latency_s, count)
