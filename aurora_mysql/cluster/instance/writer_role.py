"""Run the parts that only the writer has: the open volume, the redo stream, the backup and the scrubber."""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import time
from collections.abc import Sequence
from pathlib import Path

from aurora_mysql.backup.clock_watcher import ClockWatcher
from aurora_mysql.backup.continuous import BackupOptions, ContinuousBackup
from aurora_mysql.backup.origin_copy import OriginCopier
from aurora_mysql.catalog.account_controls import with_login_restored
from aurora_mysql.catalog.accounts import Grant, User
from aurora_mysql.catalog.model import CatalogDelta, Table
from aurora_mysql.catalog.scram import with_password
from aurora_mysql.cluster.instance.check_passes import ProofState, estimate_passes
from aurora_mysql.cluster.instance.checkpoint_reserve import CheckpointReserve
from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.engine_version import store_initial_settings
from aurora_mysql.cluster.instance.machine_clocks import MachineClocks
from aurora_mysql.cluster.instance.placement import Placement
from aurora_mysql.cluster.instance.region_role import RegionRole
from aurora_mysql.cluster.process.instance_report import WriterReport
from aurora_mysql.cluster.process.instance_rpc import CopyResult, ReplacementResult
from aurora_mysql.cluster.process.status_document import CheckPasses
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.memory_shares import size_recent_redo
from aurora_mysql.cluster.state.recovery_file import RecoveryUploader
from aurora_mysql.engine.key_migration import KeyMigration
from aurora_mysql.engine.schema_draft import drop_drafts
from aurora_mysql.errors import MySQLError, QuorumLostError
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.stream import RedoStreamServer
from aurora_mysql.sql.access.built_in_roles import build_missing_roles
from aurora_mysql.sql.access.privileges import INTERNAL_USER
from aurora_mysql.sql.context.cluster_view import ReplicaStatus
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.ddl.rows.hidden_table import drop_hidden_tables
from aurora_mysql.storage.chunks.scrubber import ChunkScrubber
from aurora_mysql.storage.io.ballast import Ballast
from aurora_mysql.storage.io.disk import LocalDisk
from aurora_mysql.storage.io.faults import FaultyDisk
from aurora_mysql.storage.io.runtime import THREADS
from aurora_mysql.storage.quorum.copy_health import SlowCopyPolicy
from aurora_mysql.storage.quorum.layout import VolumeOptions, default_layout
from aurora_mysql.storage.quorum.membership import layout_to_json
from aurora_mysql.storage.quorum.volume_size import VolumeLimits
from aurora_mysql.storage.volume.lease import WriterLease
from aurora_mysql.storage.volume.volume import Volume
from aurora_mysql.util.lsn import ZERO_LSN, Lsn
from replicas import topology
from replicas.prepared_indexes import list_prepared_indexes
from replicas.promotion import VolumeListener, promote, start_writing
from replicas.receiver import Receiver

log = logging.getLogger(__name__)

_DISK_CHECK_INTERVAL_S = 0.25
_IDLE_DISK_CHECK_INTERVAL_S = 1.0
_CLOCK_CHECK_INTERVAL_S = 0.25
_IDLE_CLOCK_CHECK_INTERVAL_S = 1.0
_KEYS_CHECK_INTERVAL_S, _IDLE_KEYS_CHECK_INTERVAL_S = 1.0, 5.0
_LAST_UPLOAD_TIMEOUT_S = 5.0
#: After this, the next primary gets its record from this region's next leader.
_HANDOVER_WAIT_S = 2.0
#: The pause after a placement step that made progress, was blocked, or found nothing to move.
_PLACEMENT_STEP_S, _PLACEMENT_RETRY_S, _PLACEMENT_IDLE_S = 0.1, 1.0, 0.5
#: A new writer waits this many machine timeouts, up to the maximum, for its first lease.
_LEASE_WAIT_TIMEOUTS, _MAX_LEASE_WAIT_S = 3, 15.0


class WriterTerm:
    """One period as the writer, from promotion (:meth:`begin`) to :meth:`end`.

    In a secondary region, the instance has the volume open, but its engine is a reader until :meth:`start_writing`.

    Attributes:
        stream_port: the port at which readers receive redo.
        lease: the lease that the writer needs to serve clients in a multi-machine cluster.
        changed_lsn: the last commit that changed data while the disk was full.
    """

    def __init__(
        self,
        instance: InstanceContext,
        volume: Volume,
        lease: WriterLease | None,
        listener: VolumeListener,
    ) -> None:
        self._listener = listener
        self.lease, self._started_lease = lease, lease
        self.placement = Placement(volume, instance.checkpoints, instance.locator)
        self._placement_task: asyncio.Task[None] | None = None
        self._instance = instance
        self.volume = volume
        self.stream_port = 0
        self.changed_lsn = ZERO_LSN
        self.reserve = CheckpointReserve(instance, volume)
        self._disk_watch: asyncio.Task[None] | None = None
        self.machine_clocks = MachineClocks(instance.locator)
        self.clock: ClockWatcher | None = None
        self._clock_watch: asyncio.Task[None] | None = None
        self._key_migration: asyncio.Task[None] | None = None
        self.stream = RedoStreamServer(
            instance.engine.native.core,
            instance.directory.token(),
            history=volume.history,
            vdl=instance.engine.visible_lsn,
            topology=lambda: topology.to_wire(self.replica_host_status()),
            ring_bytes=size_recent_redo(instance.config.memory_bytes),
        )
        self.stream.get_own_view = lambda: {instance.spec.id: instance.engine.oldest_view_lsn}
        self.region = RegionRole(instance, volume, self.stream, self.replica_host_status)
        if instance.engine.is_writer:
            self._connect_engine()
        self.stream.list_stored_tables = instance.engine.row_store.list_loaded
        self.stream.list_prepared_indexes = lambda: list_prepared_indexes(instance.engine.row_store)
        self._origin_copier = OriginCopier(instance.checkpoints)
        config, location = instance.config, instance.checkpoints.location
        uploader = RecoveryUploader(instance.directory, instance.root)
        self.backup = ContinuousBackup(
            instance.checkpoints,
            instance.volume_reader,
            lambda: volume.vdl,
            BackupOptions(
                config.redo_limit_bytes,
                config.shorten_windows_when_full,
                config.bucket_upload_interval_s,
                config.bucket_check_interval_s,
                config.bucket_scrub_interval_s,
            ),
            upload_settings=lambda: uploader.upload(location.bucket),
            check_settings=lambda: uploader.check(location.bucket),
            find_complete_us=self.region.find_complete_us,
        )
        self._proof = ProofState()
        self.chunk_scrubber = ChunkScrubber(
            self.backup.scrub_schedule,
            interval_s=config.scrub_interval_s,
            bytes_per_s=_share_scrub_rate(config),
            is_due=self.backup.scrub_schedule.is_due,
        )

    def _connect_engine(self) -> None:
        """Connect an engine that has just become the writer. Sessions can commit from the next await on."""
        instance, clocks = self._instance, self.machine_clocks
        if instance.replication is not None:
            instance.replication.binlog.update_capture()
        self.clock = ClockWatcher(instance.engine, instance.checkpoints, clocks.get_own_name, clocks.find_skew_us)
        instance.engine.commit_log.pipeline.set_stream(self.stream.sender)
        instance.engine.collector.listeners.append(self._note_changes)
        instance.engine.backpressure.get_reader_pressure = self.stream.sender.get_pressure

    @classmethod
    async def begin(cls, instance: InstanceContext, receiver: Receiver, *, min_epoch: int) -> WriterTerm:
        """Fence the volume with an epoch of at least `min_epoch`, and make the engine the writer if it may be.

        Raises:
            AuroraError: the volume can't be opened or read; the engine is still a reader.
        """
        lease: WriterLease | None = None
        listener = VolumeListener(instance.on_fenced)

        async def acquire_lease(volume: Volume) -> None:
            nonlocal lease
            timeout_s = min(_LEASE_WAIT_TIMEOUTS * instance.config.machine_silence_s, _MAX_LEASE_WAIT_S)
            lease = WriterLease(volume, instance.locator, THREADS, instance.config.lease_s)
            if not await asyncio.to_thread(lease.wait_for_earlier_leases, timeout_s):
                raise QuorumLostError("the storage services of too few machines answer")

        try:
            volume = await promote(
                instance.engine,
                receiver,
                default_layout(instance.directory.root),
                instance.state.cluster_id,
                data_dir=str(instance.directory.root),
                min_epoch=min_epoch,
                options=_volume_options(instance.config),
                disk=FaultyDisk(LocalDisk(), instance.disk_faults),
                cipher=instance.cipher,
                listener=listener,
                before_writing=acquire_lease if instance.locator.node_dir.exists else None,
                may_write=lambda: instance.may_write,
            )
        except BaseException:
            if lease is not None:
                lease.end()
            raise
        return cls(instance, volume, lease, listener)

    async def serve(self) -> None:
        """Start the redo stream and background tasks. In a new cluster, create the administrator account.

        Raises:
            AuroraError: the promotion is incomplete and can't be finished.
        """
        instance = self._instance
        leftovers = self._watch_clock() if instance.engine.is_writer else None
        await asyncio.to_thread(instance.checkpoints.location.refresh)
        if instance.checkpoints.location.is_bucket:
            # A failover must not wait for the bucket. The next checkpoint corrects the size.
            await asyncio.to_thread(self.volume.measure, await instance.data_bytes(), self.volume.vdl)
        else:
            await self.record_data_size(await instance.data_bytes())
        self.stream_port = await self.stream.start()
        if leftovers is not None:
            await self._start_commits(*leftovers)
        self.chunk_scrubber.start()
        self.backup.start()
        self._origin_copier.start()
        self._disk_watch = asyncio.create_task(self._watch_disk_space(), name="watch-room")
        if self.lease is not None:
            self.enable_multi_node()
        self.region.refresh()

    async def start_writing(self) -> None:
        """Make the engine of a region's leader, which has all records, the writer. Raises like :meth:`serve`."""
        await start_writing(self._instance.engine, self.volume, self._listener)
        self._connect_engine()
        await self._start_commits(*self._watch_clock())

    def _watch_clock(self) -> tuple[list[Table], list[Table]]:
        """Start the clock's task. Return the hidden tables and the drafts that the previous writer has left."""
        instance = self._instance
        assert self.clock is not None
        watch = self.clock.run(lambda: instance.idleness.sleep(_CLOCK_CHECK_INTERVAL_S, _IDLE_CLOCK_CHECK_INTERVAL_S))
        self._clock_watch = asyncio.create_task(watch, name="watch-clock")
        catalog = instance.engine.catalog
        return [table for table in catalog.tables.values() if table.is_rebuild], list(catalog.drafts.values())

    async def _start_commits(self, interrupted: list[Table], drafts: list[Table]) -> None:
        """Make a writer's own commits, and start the tasks that make more."""
        instance = self._instance
        assert self.clock is not None
        if not instance.engine.catalog.users:
            await store_initial_settings(instance.engine, instance.config, instance.state)
            await self.reset_administrator()
        await self._create_built_in_roles()
        if interrupted:
            await drop_hidden_tables(instance.engine, interrupted)
        await drop_drafts(instance.engine, drafts)
        if instance.replication is not None:
            instance.replication.start(self.volume.read, self.clock.find_cutoff_us)
        migration = KeyMigration(instance.engine).run(
            lambda: instance.idleness.sleep(_KEYS_CHECK_INTERVAL_S, _IDLE_KEYS_CHECK_INTERVAL_S)
        )
        self._key_migration = asyncio.create_task(migration, name="migrate-keys")

    async def hand_over(self, region: str) -> None:
        """End the engine's commits, and make `region` the primary. No session may be left. Raises StorageError."""
        for task in filter(None, (self._clock_watch, self._key_migration)):
            task.cancel()
        await self._instance.engine.commit_log.settled()
        self._instance.engine.become_reader()
        await self.region.hand_over(region, _HANDOVER_WAIT_S)

    async def _create_built_in_roles(self) -> None:
        """Create the roles that a new cluster, or one from an earlier release, lacks."""
        engine = self._instance.engine
        delta = build_missing_roles(engine.catalog)
        missing = [name for name, _ in delta.users]
        if not missing:
            return
        try:
            await engine.schema.commit(SessionContext(0, INTERNAL_USER), delta, ())
        except MySQLError as error:  # a full disk must not keep the writer from serving
            log.warning("failed to create the roles %s; the next writer tries again: %s", ", ".join(missing), error)

    def enable_multi_node(self) -> None:
        """Start the lease and data placement, because the cluster has, or may now get, more machines."""
        if self._placement_task is None:
            self.stream.sends_progress = True
            locator, lease_s = self._instance.locator, self._instance.config.lease_s
            self._started_lease = self._started_lease or WriterLease(self.volume, locator, THREADS, lease_s)
            self._placement_task = asyncio.create_task(self._run_placement(self._started_lease), name="placement")

    async def _run_placement(self, lease: WriterLease) -> None:
        # The first machine's storage service is still starting. No machine can join before the writer has its lease.
        while self.lease is None and not lease.is_valid():
            await asyncio.sleep(_PLACEMENT_STEP_S)
        self.lease = lease
        while True:
            has_stepped = await asyncio.to_thread(self.placement.step)
            roster = self._instance.locator.node_dir.cached_roster
            is_placed = roster is not None and self.placement.placed == roster.moves
            await asyncio.sleep(
                _PLACEMENT_RETRY_S if not has_stepped else _PLACEMENT_IDLE_S if is_placed else _PLACEMENT_STEP_S
            )

    def report(self) -> WriterReport:
        """Return the writer's heartbeat fields. The supervisor needs most only in a multi-machine cluster."""
        replication, services = self._instance.replication, self._instance.services
        fields: WriterReport = {
            "replication_error": None if replication is None else replication.replica.describe_error(),
            "modes": () if services is None else services.active_modes,
        }
        if self._instance.checkpoints.location.is_bucket:
            fields |= {"has_bucket": True, "upload_wanted": self.backup.monitor.wants_checkpoint}
        if self._instance.engine.copy_keeper.wants_checkpoint():
            fields["upload_wanted"] = True
        if self._instance.regions is not None:
            is_following = not self._instance.is_writer
            fields |= {"is_following": is_following, "region": self.region.report(), "region_port": self.region.port}
        if self.lease is None:
            return fields
        locations = [layout_to_json(copy) for copy in self.volume.membership.layouts(Path())]
        locator = self._instance.locator
        machines = {locator.cached_machine_of(copy) for copy in self.volume.membership.layouts(Path())}
        return {
            **fields,
            "reaches": sorted(name for name in machines if locator.socket_link(name).is_reachable),
            "has_tenure": True,
            "is_full": not self.volume.has_free_space,
            "placed": self.placement.placed,
            "held_up": self.placement.blocked_reason,
            "places": locations,
        }

    def replica_host_status(self) -> Sequence[ReplicaStatus]:
        """Return the status of the writer and of each reader that follows it."""
        instance = self._instance
        writer = topology.writer_row(instance.spec.id, instance.cpu.percent(), time.time_ns() // 1000)
        if instance.is_writer:
            return topology.build_status_rows(writer, self.stream.followers.values(), instance.members)
        absent = dataclasses.replace(writer, server_id="")  # a region's leader is one of its own stream's readers
        return topology.build_status_rows(absent, self.stream.followers.values(), instance.members)[1:]

    def _note_changes(self, batch: CommitBatch) -> None:
        if not self.volume.has_free_space:
            # The binary log commits its progress after every commit, even an empty one.
            binlog = self._instance.engine.commit_log.binlog
            progress_id = None if binlog is None else binlog.table_id
            lsns = [totals[0] for table_id, totals in batch.tables.items() if table_id != progress_id]
            self.changed_lsn = max(lsns, default=self.changed_lsn) if batch.schema is None else batch.lsn

    async def reset_administrator(self) -> str:
        """Create or reset the administrator, with all privileges and the stored password. Return the user name."""
        instance = self._instance
        password = instance.directory.password(instance.root)
        return await self.set_password(instance.config.admin_user, password, is_unlogged=True)

    async def set_password(self, name: str, password: str, *, is_unlogged: bool = False) -> str:
        """Create or reset the account `name`@'%' with all privileges. Return the user name.

        With `is_unlogged`, a blue/green deployment learns that its green cluster lacks the change.
        """
        instance = self._instance
        plugin = instance.config.default_authentication_plugin
        existing = instance.engine.catalog.users.get((name, "%")) or User(name)
        restored = dataclasses.replace(with_login_restored(existing, time.time()), locked=False)
        user = with_password(restored, plugin, password)
        grant = Grant(user.user, user.host, "", "", frozenset({"ALL PRIVILEGES"}), True)
        delta = CatalogDelta(users={(user.user, user.host): user}, grants={(user.user, user.host, "", ""): grant})
        ctx = SessionContext(0, user)
        ctx.set_variables({"sql_log_bin": not is_unlogged})
        await instance.engine.schema.commit(ctx, delta, ())
        return user.user

    async def _watch_disk_space(self) -> None:
        """Detect a full disk before commits fail."""
        ballast = Ballast(self._instance.directory.root / "held-back")
        while True:
            try:
                reserved_bytes = await self.reserve.update()
                self.volume.has_free_space = await asyncio.to_thread(ballast.check, reserved_bytes)
                await self.reserve.publish(reserved_bytes)
            except OSError as error:
                log.warning("failed to check free space in the data directory: %s", error)
            await self._instance.idleness.sleep(_DISK_CHECK_INTERVAL_S, _IDLE_DISK_CHECK_INTERVAL_S)

    async def end(self, *, finish_backup: bool = False) -> None:
        """Resolve all commits in flight, close the volume, and disconnect the readers.

        With `finish_backup`, the last commits are uploaded to the bucket. Otherwise the next writer does that.
        """
        for task in (self._disk_watch, self._clock_watch, self._key_migration, self._placement_task):
            if task is not None:
                task.cancel()
        self.region.stop()
        self.reserve.stop()
        self._origin_copier.stop()
        if self._started_lease is not None:
            self._started_lease.end()
        await asyncio.to_thread(self.volume.close)
        await asyncio.to_thread(self.chunk_scrubber.stop)
        await self.stream.stop()
        if finish_backup:
            await asyncio.to_thread(self.backup.archiver.finish, _LAST_UPLOAD_TIMEOUT_S)
        self.backup.stop()

    # -- control requests -----------------------------------------------------------------------------------------

    async def collect(self, below_lsn: Lsn, data_bytes: int) -> None:
        """Delete the redo that no restore point needs below `below_lsn`, and record the data size.

        The volume also gives up archived redo beyond its limit. It always keeps what the readers need.
        """
        is_disk_full = not self.volume.has_free_space
        # Redo that only another region needs may take a bucket's space, but on disks only the volume's limit.
        region_lsn = None if is_disk_full else self.region.find_needed_lsn()
        if region_lsn is not None and self._instance.checkpoints.location.is_bucket:
            below_lsn, region_lsn = min(below_lsn, region_lsn), None
        below_lsn = await asyncio.to_thread(self.backup.release, below_lsn, is_disk_full=is_disk_full)
        followed_lsn = min(self.stream.list_needed_lsns(is_disk_full=is_disk_full), default=self.volume.vdl + 1)
        followed_lsn = min(followed_lsn, await self._instance.find_floor(region_lsn) or followed_lsn)
        durable_lsn = await asyncio.to_thread(self._instance.checkpoints.durable_lsn)
        tail_lsn = min(durable_lsn + 1, followed_lsn)
        await asyncio.to_thread(self.volume.collect, min(below_lsn, followed_lsn), tail_lsn)
        await self.record_data_size(data_bytes)
        await self.reserve.note_checkpoints(data_bytes)
        self._proof = await asyncio.to_thread(self._read_proof)

    def _read_proof(self) -> ProofState:
        store = self._instance.checkpoints
        if not (progress := store.proofs.read()).lsn:
            return ProofState()
        return ProofState(progress, store.proofs.find_unfinished(store.summarize()) is not None)

    def estimate_passes(self) -> CheckPasses:
        config, replicas = self._instance.config, len(self._instance.checkpoints.location)
        rates = _share_scrub_rate(config), config.proof_bytes_per_s
        return estimate_passes(self.volume.usage.data_bytes, replicas, self.chunk_scrubber.status(), self._proof, rates)

    async def record_data_size(self, data_bytes: int) -> None:
        """Record the size of the database at the newest checkpoint."""
        newest_lsn = await asyncio.to_thread(self._instance.checkpoints.newest_lsn)
        await asyncio.to_thread(self.volume.measure, data_bytes, newest_lsn)

    async def replace_copy(self, leaving: int, path: Path, az: str | None) -> ReplacementResult:
        """Start replacing the copy `leaving` with a new one at `path`. Return the new id and the old path."""
        old = [str(copy.path) for copy in self.volume.status().copies if copy.id == leaving]
        new = await asyncio.to_thread(self.volume.replace_copy, leaving, path, az)
        return {"copy": new, "old_path": "".join(old)}

    async def cancel_replacement(self) -> CopyResult:
        """Cancel the replacement and keep the old copy."""
        return {"copy": await asyncio.to_thread(self.volume.cancel_replacement)}


def _share_scrub_rate(config: ClusterConfig) -> int:
    """Return the rate for each of the two scrubbers, that of the redo and that of the chunks."""
    return (config.scrub_bytes_per_s + 1) // 2


def _volume_options(config: ClusterConfig) -> VolumeOptions:
    values = config.select_for(VolumeOptions)
    values["scrub_bytes_per_s"] = _share_scrub_rate(config)
    return VolumeOptions(
        **values,
        slow=SlowCopyPolicy(after_s=config.slow_copy_after_s),
        limits=VolumeLimits(config.group_bytes, config.max_volume_bytes),
    )
