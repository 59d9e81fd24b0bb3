"""A leading instance's part in a global database: serve the other regions, and follow the primary until it is one.

The instance that has a secondary's volume open is its *leader*. It has a writer's duties for the storage, but its
engine is a reader of its own stream. Every change of the primary is a record in the log.
"""

from __future__ import annotations

import asyncio
import logging
import random
import time
from collections.abc import Callable, Sequence
from typing import Literal

from aurora_mysql.backup.history import BackupHistory
from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.process.region_reports import FailoverOutcome, InstanceRow, LeaderReport, LeaderState
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.snapshots import take_snapshot
from aurora_mysql.errors import AuroraError, StorageError
from aurora_mysql.network.region_map import PrimaryTerm, RegionMap, qualify
from aurora_mysql.redo.codec import encode_commit
from aurora_mysql.redo.record import Commit, SchemaChange
from aurora_mysql.redo.stream import RedoStreamServer
from aurora_mysql.regions.appender import LogAppender
from aurora_mysql.regions.protocol import FAILOVER_SNAPSHOT_PREFIX, Answer, RegionRequest
from aurora_mysql.regions.seed_switch import SeedRecord, drop_seeds, record_switch
from aurora_mysql.regions.server import RegionServer
from aurora_mysql.regions.upstream import Source, Upstream
from aurora_mysql.sql.context.cluster_view import ReplicaStatus
from aurora_mysql.storage.volume.volume import Volume
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

_CHECK_S, _IDLE_CHECK_S = 0.02, 0.125
_RETRY_S, _MAX_SEED_RETRY_S = 0.2, 60.0
#: The copy of the primary's clock record, and the difference of the clocks, are renewed this often.
_CLOCK_INTERVAL_S = 10.0
#: A connection that is restored sooner, as after every large commit, is not reported as a problem.
_GRACE_S = 3.0
_POLL_S = 0.005
_MAX_TERM_GAP_US, _JITTER_US = 60_000_000, 100_000


def choose_term_time_us(now_us: int, last_commit_us: int, complete_us: int) -> int:
    """Return the commit time of a term's record, given the time up to which the log is complete by the old clock.

    Expiry takes it for a time of the old primary's clock, so a fast clock here must not set it. Regions compare commits
    by LSN and time, so a limited time has a random part.
    """
    earliest_us = last_commit_us + 1 + random.randrange(_JITTER_US)
    return max(earliest_us, min(now_us, complete_us + _MAX_TERM_GAP_US + random.randrange(_JITTER_US)))


class RegionRole:
    """Belongs to one term as the leader, and to the event loop.

    Args:
        list_instances: returns the status of the region's instances.
    """

    def __init__(
        self,
        instance: InstanceContext,
        volume: Volume,
        stream: RedoStreamServer,
        list_instances: Callable[[], Sequence[ReplicaStatus]],
    ) -> None:
        self._instance, self._volume, self._stream, self._list_instances = instance, volume, stream, list_instances
        self._server: RegionServer | None = None
        self._appender: LogAppender | None = None
        self._upstream: Upstream | None = None
        self._failover: asyncio.Future[FailoverOutcome] | None = None
        self._problem, self._streamed_s = "", -_GRACE_S
        #: The bytes received so far while a seed is under way, and otherwise None.
        self._seeded_bytes: int | None = None
        self._rows: list[InstanceRow] = []
        #: The clock record says that the volume is complete up to this time.
        self._recorded_us = 0

    @property
    def _regions(self) -> RegionMap:
        assert self._instance.regions is not None
        return self._instance.regions

    @property
    def port(self) -> int:
        """The port for the other regions' requests, or 0."""
        return 0 if self._server is None else self._server.port

    def refresh(self) -> None:
        """Start to serve the other regions once there are any, and update the rows of :meth:`report`."""
        instance = self._instance
        if instance.regions is None:
            return
        if self._server is None:
            self._server = RegionServer(instance.directory.token(), self, self._volume, self._stream)
        lsns = {name: follower.visible_lsn for name, follower in self._stream.followers.items()}
        views, names = self._stream.list_oldest_views(), instance.instance_names
        self._rows = [
            (
                names.get(name, name),
                row.session_id,
                lsns.get(name, self._volume.vdl),
                views.get(name, Lsn(0)),
                row.lag_ms,
            )
            for row in self._list_instances()
            for name in [row.server_id]
        ]

    def stop(self) -> None:
        if self._server is not None:
            self._server.stop()
        if self._appender is not None:
            self._appender.close()

    def find_needed_lsn(self) -> Lsn | None:
        return None if self._server is None else self._server.find_needed_lsn()

    def find_complete_us(self) -> int:
        """Return the time up to which restores find every commit in the volume. Any thread may call this."""
        instance = self._instance
        if instance.is_writer:
            return time.time_ns() // 1000
        return max(self._recorded_us, instance.engine.last_commit_time_us)

    def report(self) -> LeaderReport:
        """Describe the region. The heartbeat's thread calls this too."""
        instance, appender, upstream = self._instance, self._appender, self._upstream
        state: LeaderState = "writing" if instance.is_writer else "waiting"
        lag_ms, problem = None, ""
        if appender is not None and upstream is not None and not instance.is_writer:
            if appender.last_lsn:
                lag_ms = upstream.lag.find_lag_ms(appender.complete_us, time.time_ns() // 1000)
            if (seeded_bytes := self._seeded_bytes) is not None:
                state, problem = "seeding", f"{seeded_bytes >> 20} MiB are copied"
            elif upstream.is_streaming or time.monotonic() - self._streamed_s < _GRACE_S:
                state = "following"
            else:
                problem = self._problem
        return {
            "state": state,
            "term": instance.engine.catalog.primary_term,
            "lsn": self._volume.vdl,
            "lag_ms": lag_ms,
            "problem": problem,
            "bucket": instance.checkpoints.location.backend.identity,
            "instances": self._rows,
        }

    # -- for the server ---------------------------------------------------------------------------------------------

    def confirm_term(self) -> tuple[PrimaryTerm, bool]:
        self._stream.confirm_role()
        logged = self._instance.engine.catalog.primary_term
        return self._regions.read_term(logged), self._instance.is_writer and self._regions.may_write(logged)

    def open_history(self) -> BackupHistory:
        instance = self._instance
        medium = instance.checkpoints.location.backend
        return BackupHistory(
            instance.directory.root, instance.state.cluster_id, self._volume.vdl, medium, instance.root
        )

    # -- changes of the primary -------------------------------------------------------------------------------------

    async def hand_over(self, region: str, wait_s: float) -> None:
        """Append the record that makes `region` the primary, and wait up to `wait_s` until that region has it.

        The engine must have stopped writing. Raises StorageError.
        """
        engine = self._instance.engine
        appender = self._appender = LogAppender(self._volume, self._stream.sender, engine.last_commit_time_us)
        if appender.last_lsn != engine.visible_lsn:  # commits in flight have been given up, but may become durable
            while self._volume.vdl < appender.last_lsn:
                await asyncio.sleep(_POLL_S)
            self._stream.sender.skip_to(appender.last_lsn)
        await self._append_term(appender, region, is_failover=False)
        deadline_s = time.monotonic() + wait_s
        while self._stream.region_lsns.get(region, 0) < appender.last_lsn and time.monotonic() < deadline_s:
            await asyncio.sleep(_POLL_S)

    async def fail_over(self) -> FailoverOutcome:
        """Make this secondary the primary with the commits that it has. Raises ControlError."""
        if self._instance.is_writer or self._appender is None:
            raise ControlError(f"region {self._regions.own} is already the primary region")
        if not self._instance.engine.catalog.users:
            raise ControlError(f"region {self._regions.own} has no data yet, because its first seed is not complete")
        self._failover = self._failover or asyncio.get_running_loop().create_future()
        return await asyncio.shield(self._failover)

    async def _append_term(self, appender: LogAppender, region: str, *, is_failover: bool) -> PrimaryTerm:
        now_us = time.time_ns() // 1000
        logged = tuple(self._regions.build_next_term(self._instance.engine.catalog.primary_term, region, now_us))
        delta = CatalogDelta(primary_term=logged, failover_lsn=appender.last_lsn + 1 if is_failover else 0)
        change = SchemaChange(delta, (), CatalogDelta())
        time_us = choose_term_time_us(now_us, appender.last_time_us, appender.complete_us if is_failover else now_us)
        await appender.append([encode_commit(Commit(commit_time_us=time_us, schema=change))])
        await appender.settle()
        term = self._regions.read_term(logged)
        log.warning(
            "region %s is the primary of generation %d, from LSN %d", region, term.generation, appender.last_lsn
        )
        return term

    # -- following --------------------------------------------------------------------------------------------------

    async def follow(self) -> bool:
        """Copy the primary's log. Return True when the engine has all records, and may become the writer.

        Return False when a seed is ready to replace the log, for which this process must end.
        """
        instance, engine = self._instance, self._instance.engine
        appender = self._appender = LogAppender(self._volume, self._stream.sender, engine.last_commit_time_us)
        directory = instance.directory.instance(instance.spec.id)
        upstream = self._upstream = Upstream(instance.directory.token(), self._volume, appender, directory)
        while True:
            source = self._find_source()
            copying = asyncio.create_task(self._copy(source, upstream, appender), name="follow-region")
            try:
                while not (copying.done() or self._failover or instance.may_write or self._find_source() != source):
                    await instance.idleness.sleep(_CHECK_S, _IDLE_CHECK_S)
            finally:
                copying.cancel()
                await asyncio.wait([copying])
            if not copying.cancelled():
                copying.result()
                return False
            if self._failover is not None:
                await self._wait_for_engine(appender)  # the next term must follow the last one in the log
                await self._fail_over(appender, self._failover)
            elif not instance.may_write:
                continue
            await self._wait_for_engine(appender)
            if instance.may_write:
                return True

    async def _fail_over(self, appender: LogAppender, request: asyncio.Future[FailoverOutcome]) -> None:
        lsn, time_us, level_us = appender.last_lsn, appender.last_time_us, appender.complete_us
        level_us, regions = max(level_us, time_us), self._regions
        if regions.read_term(self._instance.engine.catalog.primary_term) < regions.term:
            level_us = min(level_us, regions.term.time_us)  # this log has none of the last primary's commits
        term = await self._append_term(appender, regions.own, is_failover=True)
        self._failover = None
        request.set_result(
            {
                "region": term.region,
                "generation": term.generation,
                "lsn": lsn,
                "time_us": time_us,
                "level_us": level_us,
                "missed": 0,
            }
        )

    async def _wait_for_engine(self, appender: LogAppender) -> None:
        await appender.settle()
        while self._instance.engine.visible_lsn < appender.last_lsn:
            await asyncio.sleep(_POLL_S)

    def _find_newest_term(self) -> PrimaryTerm:
        return self._regions.find_newest_term(self._instance.engine.catalog.primary_term)

    def _find_source(self) -> Source | str:
        """Return the leader to follow, or why there is none."""
        regions, primary, news = self._regions, self._find_newest_term().region, self._instance.region_news
        if not regions.is_member:
            return "it was removed"
        if primary == regions.own:
            return "its log lacks the record that has made it the primary: run `aurora-mysql region promote` there"
        known = () if news is None else news.status["list"]
        if news is None or not (leader := next((one["leader"] for one in known if one["name"] == primary), "")):
            return f"region {primary} has no reachable writer"
        return Source(primary, qualify(primary, leader), news.link_port)

    def _build_request(self, wants: Literal["redo", "seed", "clock"], appender: LogAppender) -> RegionRequest:
        base = self._volume.history.base
        time_us = base.time_us if base is not None and base.lsn == appender.last_lsn else appender.last_time_us
        own, term = self._regions.own, self._find_newest_term()
        return {"wants": wants, "region": own, "term": term, "lsn": appender.last_lsn, "time_us": time_us}

    async def _copy(self, source: Source | str, upstream: Upstream, appender: LogAppender) -> None:
        """Follow `source` until cancelled, or return after a seed."""
        if isinstance(source, str):
            self._note_problem(source)
            await asyncio.Future[None]()
            return
        clock = asyncio.create_task(self._mirror_clock(source, upstream, appender), name="mirror-clock")
        seed_retry_s = _RETRY_S
        try:
            while True:
                retry_s = _RETRY_S
                try:
                    answer = await self._stream_from(source, upstream, appender)
                    if answer["verdict"] != "wait":
                        retry_s = seed_retry_s = min(2 * seed_retry_s, _MAX_SEED_RETRY_S)
                        return await self._seed(
                            source, upstream, appender, has_diverged=answer["verdict"] == "diverged"
                        )
                    self._note_problem(f"region {source.region} refuses, because {answer['reason']}")
                except (OSError, EOFError):
                    self._note_problem(f"the connection to region {source.region} has ended")
                except AuroraError as error:
                    self._note_problem(str(error))
                await asyncio.sleep(retry_s)
        finally:
            clock.cancel()

    async def _stream_from(self, source: Source, upstream: Upstream, appender: LogAppender) -> Answer:
        if not self._volume.has_free_space:
            raise StorageError("this region's disk is full")
        complete_us = appender.complete_us
        try:
            return await upstream.follow(source, self._build_request("redo", appender))
        finally:
            if appender.complete_us != complete_us:
                self._streamed_s, self._problem = time.monotonic(), ""

    def _note_problem(self, text: str) -> None:
        if text != self._problem:
            log.info("not following the primary region: %s", text)
        self._problem = text

    async def _mirror_clock(self, source: Source, upstream: Upstream, appender: LogAppender) -> None:
        """Keep a copy of the primary's clock record, by which restores find times and backups expire."""
        while True:
            while not upstream.is_streaming:
                await asyncio.sleep(_RETRY_S)
            try:
                answer = await upstream.fetch_clock(source, self._build_request("clock", appender))
                if exported := answer.get("clock"):
                    complete_us = max(appender.complete_us, 1)
                    await asyncio.to_thread(self._instance.checkpoints.clock.mirror, exported, complete_us)
                    self._recorded_us = complete_us
            except (AuroraError, OSError, EOFError) as error:  # nothing expires meanwhile
                log.info("the primary's clock record was not copied: %s", error)
            await asyncio.sleep(_CLOCK_INTERVAL_S)

    async def _seed(self, source: Source, upstream: Upstream, appender: LogAppender, *, has_diverged: bool) -> None:
        """Receive a seed, and record that it replaces the log. The present state stays usable until then."""
        store, catalog = self._instance.checkpoints, self._instance.engine.catalog

        def count(size_bytes: int) -> None:
            self._seeded_bytes = (self._seeded_bytes or 0) + size_bytes

        log.warning("seeding this region from region %s, at LSN %d so far", source.region, appender.last_lsn)
        self._seeded_bytes = 0
        try:
            await self._wait_for_engine(appender)
            # If the primary has changed since this log's end, nothing proves that it has these commits.
            if appender.last_lsn and (
                has_diverged or self._regions.read_term(catalog.primary_term) < self._regions.term
            ):
                await asyncio.to_thread(self._keep_commits, appender)
            await asyncio.to_thread(record_switch, store, SeedRecord())
            await asyncio.to_thread(drop_seeds, store)
            request = self._build_request("seed", appender)
            request["run_secret"] = store.chunks.codec.run_secret.hex()
            seed, time_us = await upstream.fetch_seed(source, request, store, count)
            record = SeedRecord(seed.name, seed.lsn, time_us, self._volume.history.base_epoch, appender.last_lsn)
            await asyncio.to_thread(record_switch, store, record)
        except BaseException:
            self._seeded_bytes = None
            raise

    def _keep_commits(self, appender: LogAppender) -> None:
        """Save the present state as a snapshot, unless an earlier attempt has. This blocks."""
        name = f"{FAILOVER_SNAPSHOT_PREFIX}{self._regions.term.generation}-{appender.last_lsn}"
        history = self.open_history()
        kept = next((one for one in history.store.snapshots() if one.name == name), None)
        if kept is not None and kept.time_us != appender.last_time_us:
            raise StorageError(f"the snapshot {name} has other commits than this region: copy it, and delete it")
        if kept is None:
            take_snapshot(history, name, None, lambda _: None)
            log.warning("the primary may lack commits of this region, so the snapshot %s keeps them", name)
