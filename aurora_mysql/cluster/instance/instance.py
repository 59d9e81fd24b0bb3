"""One instance: the composition root that wires engine, redo, SQL and sessions, and changes its role on request."""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import os
import random
import signal
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from setproctitle import getproctitle, setproctitle

from aurora_mysql.cluster.instance import activity, malloc_tuning
from aurora_mysql.cluster.instance.backtrack import BacktrackRunner
from aurora_mysql.cluster.instance.client_access import ClientAccess
from aurora_mysql.cluster.instance.cluster_view import InstanceView
from aurora_mysql.cluster.instance.context import EXIT_FAILED, EXIT_FENCED, InstanceContext
from aurora_mysql.cluster.instance.damaged_file import DamageWatch
from aurora_mysql.cluster.instance.engine_options import build_engine_options
from aurora_mysql.cluster.instance.full_disk import DiskSpaceReclaimer
from aurora_mysql.cluster.instance.iam_logins import watch_iam_settings
from aurora_mysql.cluster.instance.internal_sql import run_internal_sql
from aurora_mysql.cluster.instance.load_recording import LoadRecording
from aurora_mysql.cluster.instance.log_position import raise_counters, read_log_position
from aurora_mysql.cluster.instance.log_settings import build_log_options, build_log_variables
from aurora_mysql.cluster.instance.metrics import InstanceMetrics
from aurora_mysql.cluster.instance.multi_node import MultiNodeState
from aurora_mysql.cluster.instance.parameters import GroupParameters
from aurora_mysql.cluster.instance.postgresql_api import CANCEL_REQUEST, PostgresqlEndpoint, PostgresqlFactory
from aurora_mysql.cluster.instance.role import WriterRole
from aurora_mysql.cluster.instance.routing import InstanceRouting
from aurora_mysql.cluster.instance.writer_role import WriterTerm
from aurora_mysql.cluster.process.heartbeat import HeartbeatSender
from aurora_mysql.cluster.process.issued_certificate import follow_issued_certificate
from aurora_mysql.cluster.process.rpc import ControlError, ControlServer
from aurora_mysql.cluster.process.security_rules import follow_security_groups
from aurora_mysql.cluster.process.server_options import build_server_options
from aurora_mysql.cluster.process.stall_detector import TICK_S
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.identity import IDENTITY
from aurora_mysql.cluster.state.managed_overrides import FORCED_VARIABLES, S3_ACCESS, apply_s3_access
from aurora_mysql.cluster.state.managed_settings import RELOAD
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.rowstore.catch_up import RedoSource
from aurora_mysql.errors import (
    AuroraError,
    FencedError,
    StorageError,
    mysql_error,
)
from aurora_mysql.load_history.summary import Histories
from aurora_mysql.query_logs.service import QueryLogs
from aurora_mysql.replication.service import Replication
from aurora_mysql.session.mysql.server import SqlServer
from aurora_mysql.session.routing.read_offload import ReadOffloadClient, ReadServer
from aurora_mysql.sql.context.process_list import ProcessList
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.event_scheduler import EventScheduler
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.functions.bootstrap import bootstrap
from aurora_mysql.sql.statements.show.information_schema.relations import SYSTEM_TABLES
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.util.threads import ThreadPool
from replicas.bootstrap import open_engine
from replicas.checked_file import CheckedFile
from replicas.checkpointer import Checkpointer
from replicas.receiver import Receiver
from replicas.warm_up import WarmUp

log = logging.getLogger(__name__)

#: How long `status` waits for disk usage figures.
_DISK_STATUS_TIMEOUT_S = 0.2
#: The writer may serve this long between two liveness checks. No hung writer is replaced sooner.
_WRITER_CHECK_INTERVAL_S = 0.2


class Instance(InstanceContext):
    """A database instance. It starts as a reader, and the supervisor promotes, demotes, assigns and stops it."""

    def __init__(
        self,
        directory: DataDir,
        config: ClusterConfig,
        instance_id: str,
        root: RootKey | None = None,
        postgresql: PostgresqlFactory | None = None,
    ) -> None:
        super().__init__(directory, config, instance_id, root)
        self._postgresql_factory = postgresql
        self._postgresql: PostgresqlEndpoint | None = None
        self._role = WriterRole()
        self._multi_node = MultiNodeState(self)
        self._routing = InstanceRouting(self)
        self._checkpointer: Checkpointer | None = None
        self._damage_watch: DamageWatch | None = None
        self._read_server: ReadServer | None = None
        self._parameters: GroupParameters | None = None
        self._backtrack_runner = BacktrackRunner(self, self._role)
        self._load_recording: LoadRecording | None = None
        self._follows_upgrade = False
        self._processes = ProcessList()
        self._executor: Executor | None = None
        self._scheduler: EventScheduler | None = None
        self._stopping = asyncio.Event()
        self._role_lock = asyncio.Lock()
        self._access = ClientAccess(self, self._role_lock, self._stopping)
        token = directory.token()
        self._control = ControlServer(self._handle, token)
        self._heartbeat = HeartbeatSender(instance_id, token, self._report_to_supervisor, self.stall_detector)
        self._metrics = InstanceMetrics(
            self, self._role, self._multi_node, self.report, lambda: self._control.connections > 0
        )

    # -- lifecycle ----------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Serve until a stop request or signal arrives."""
        loop = asyncio.get_running_loop()
        loop.set_default_executor(ThreadPool(min(32, (os.cpu_count() or 1) + 4), "aside", min_threads=2))
        loop.add_signal_handler(signal.SIGTERM, self._stopping.set)
        loop.add_signal_handler(signal.SIGINT, self._stopping.set)
        await self._metrics.start()
        self.directory.register_process(self.spec.id, await self._control.start())
        await self._handle(RELOAD, {})  # changes before the registration were not announced to this process
        self._heartbeat.start()
        tasks = [asyncio.create_task(self._run_ticks())]
        try:
            await self._start()
            tasks.append(asyncio.create_task(malloc_tuning.adapt_to_workload(self.config.memory_bytes)))
            await self._serve_until_stopped()
            await self._stop()
        finally:
            for task in tasks:
                task.cancel()
            if self.query_logs is not None:
                await self.query_logs.close()
            if self._load_recording is not None:
                await self._load_recording.stop()
            self._heartbeat.stop()
            await self._metrics.stop()
            await self._control.stop()
            (self.directory.run / f"{self.spec.id}.json").unlink(missing_ok=True)
        if self._server is not None and self._server.relays:
            log.info("relaying %d sessions to the new release until they disconnect", len(self._server.relays))
            setproctitle(f"{getproctitle()} (passes on sessions)")
            for number in (signal.SIGTERM, signal.SIGINT):
                loop.remove_signal_handler(number)
            await asyncio.wait(self._server.relays)

    async def _serve_until_stopped(self) -> None:
        """Accept clients as soon as this instance has caught up, and return when a stop is requested."""
        stopped = asyncio.create_task(self._stopping.wait())
        serving = asyncio.create_task(self._access.run())
        try:
            await asyncio.wait((stopped, serving), return_when=asyncio.FIRST_COMPLETED)
            if serving.done():
                await serving
        finally:
            stopped.cancel()
            serving.cancel()

    async def _run_ticks(self) -> None:
        while True:
            self.stall_detector.tick()
            self.garbage_collector.tick()
            self._multi_node.update_clock_offset()
            if self._server is not None:
                self._confirm_writer_role()
            await asyncio.sleep(TICK_S)

    def _confirm_writer_role_if_due(self) -> None:
        if time.monotonic() > self.server.awake_until_s:
            self._confirm_writer_role()

    def _confirm_writer_role(self) -> None:
        """Confirm that this instance is still the writer before it serves. It may have been replaced during a stall."""
        now_s, lease = time.monotonic(), None if self._role.term is None else self._role.term.lease
        if lease is not None:
            # This blocks the event loop on purpose, so that no client is served without a lease.
            if not lease.is_valid(self.config.machine_silence_s):
                log.warning("the writer lease expired because too few machines renewed it; exiting")
                self._exit_now(EXIT_FENCED)
            self._serve_until(lease.until_s)
            return
        if now_s > self.server.awake_until_s and self._role.volume is not None:
            try:
                self._role.volume.verify_epoch()
            except FencedError as error:
                self.on_fenced(str(error))
        self._serve_until(now_s + _WRITER_CHECK_INTERVAL_S)

    def _serve_until(self, deadline_s: float) -> None:
        self.server.awake_until_s = deadline_s
        self.server.services.engine.native.core.set_deadline(deadline_s)

    async def _start(self) -> None:
        config, postgresql = self.config, self._postgresql_factory
        reader = self.volume_reader
        first_lsn, known_vdl = await asyncio.to_thread(_read_log_range, reader)
        vdl = known_vdl or 0
        engine = await open_engine(
            self.directory.instance(self.spec.id),
            instance_id=self.spec.id,
            options=build_engine_options(config, self.root),
            bootstrap=bootstrap if postgresql is None else [*bootstrap, postgresql.bootstrap],
            checkpoints=self.checkpoints,
            first_lsn=first_lsn,
            hydrate_above_bytes=config.hydrate_above_bytes,
            redo=RedoSource(self.state.cluster_id, reader.read, has_peers=True),
            vdl=known_vdl,
            read_archive=lambda lsn: self._read_redo(lsn, vdl),
        )
        engine.on_failure = self._on_engine_failure
        if engine.failure is not None:
            self._on_engine_failure(engine.failure)
        self._engine, self.warm_up = engine, WarmUp(engine, self.directory.token(), config.warm_timeout_s)
        self.warm_up.start(self._routing.peers)
        assert isinstance(engine.column_store.file, CheckedFile)
        self._damage_watch = DamageWatch(engine.column_store.file, self._verify_repair, self._on_engine_failure)
        self._checkpointer = Checkpointer(engine, self.checkpoints)
        self.receiver = Receiver(
            engine,
            reader,
            token=self.directory.token(),
            lag=self.lag,
            cpu_percent=self.cpu.percent,
            on_lost=self._on_redo_lost,
        )
        self._read_server = ReadServer(engine, self.directory.token())
        self.receiver.read_port = self._multi_node.read_port = await self._read_server.start()
        if engine.visible_lsn > vdl:
            log.info("ahead of the last known VDL %d, at %d", vdl, engine.visible_lsn)
        else:
            await self.receiver.catch_up(vdl)
        view = self._new_view()
        variables = SystemVariables(view, engine, config.to_json(), build_log_variables(self))
        services = InstanceServices(engine, view, self._processes, variables, SYSTEM_TABLES)
        await asyncio.to_thread(self.checkpoints.location.refresh)
        buckets = config.build_bucket_access(self.checkpoints.location.backend)
        self.managed.watch(S3_ACCESS, lambda settings: setattr(services, "buckets", apply_s3_access(buckets, settings)))
        services.read_offloader = ReadOffloadClient(
            self.directory.token(), lambda: self._routing.list_read_ports(self._role.stream)
        )
        logs = self.query_logs = services.query_logs = QueryLogs(services, build_log_options(self))
        self.managed.watch(IDENTITY, lambda _: logs.rename(self.state.name, self.name))
        services.load_histories = Histories(self.directory.load_histories, self.root)
        if config.load_sampling:
            self._load_recording = LoadRecording(self, services)
            self._metrics.load_sampler = self._load_recording.sampler
        executor = self._executor = Executor(services)
        self._scheduler = EventScheduler(executor)
        self.replication = Replication(executor, reader.first_lsn)
        self._server = SqlServer(executor, services, build_server_options(self.directory, config, self.root))
        self._parameters = GroupParameters(self._server, self.query_logs, self.spec.id)
        self.managed.watch("parameters", self._parameters.apply)
        self.managed.watch(FORCED_VARIABLES, lambda settings: variables.force(settings or {}))
        follow_security_groups(self.managed, self._server.firewall)
        follow_issued_certificate(self.managed, self._server.certificate)
        self._access.custom_endpoints.follow_settings()
        self._server.on_waking = self._confirm_writer_role
        self._server.follows_upgrade = lambda: self._follows_upgrade
        watch_iam_settings(self)
        self._postgresql = self._access.postgresql = None if postgresql is None else postgresql.start(self, executor)
        await self._routing.start(self._postgresql)
        self.garbage_collector.start()  # collects once, so do it before clients connect
        self._status = "available"
        self.stall_detector.serving = True

    def _new_view(self) -> InstanceView:
        return InstanceView(self, self._role, self._multi_node, self._backtrack_runner)

    async def _stop(self) -> None:
        """Drain, close sessions, checkpoint, close the volume."""
        self._status = "stopping"
        for service in (self._checkpointer, self._damage_watch):
            if service is not None:
                service.stop()
        async with self._role_lock:
            if self._server is not None:
                await self._server.drain(self.config.drain_timeout_s)
                await self._server.stop(1.0)
            await self._routing.stop_copies()
            if self.receiver is not None:
                await self.receiver.stop()
            if self._read_server is not None:
                await self._read_server.stop()
            if self._engine is not None:
                await self._engine.checkpoint_for_shutdown()
            await self._release_writer_role(finish_backup=True)
            if self._engine is not None:
                await self._engine.close()
        if self._postgresql is not None:
            await self._postgresql.stop()
        log.info("stopped")

    async def _release_writer_role(self, *, finish_backup: bool = False) -> None:
        """Give up the writer role: reject new commits, resolve those in flight, and close the volume."""
        for service in (self._scheduler, self.replication):
            if service is not None:
                await service.stop()
        if self._engine is not None:
            self._engine.become_reader()
            self._engine.on_durable = None
        reclaimer, self._role.space_reclaimer = self._role.space_reclaimer, None
        if reclaimer is not None:
            reclaimer.stop()
        term, self._role.term = self._role.term, None
        if term is not None:
            await term.end(finish_backup=finish_backup)

    # -- requests -----------------------------------------------------------------------------------------------

    def report(self) -> dict[str, Any]:
        engine = self._engine
        volume = self._role.volume
        return {
            "pid": os.getpid(),
            "state": self.status,
            "role": "writer" if self.is_writer else "reader",
            "visible_lsn": engine.visible_lsn if engine is not None else 0,
            "applied_lsn": engine.applied_lsn if engine is not None else 0,
            "lag_ms": self._lag_ms(),
            "epoch": volume.epoch if volume is not None else 0,
            "stream_port": 0 if self._role.term is None else self._role.term.stream_port,
            "metrics_port": self._metrics.port,
            "resources": dataclasses.asdict(self.resources),
            "checkpoint_wanted": any(
                part is not None and part.wants_checkpoint for part in (volume, self._role.space_reclaimer)
            ),
            **self.report_caches(),
            "checkpoint_rank": 0 if self._checkpointer is None else self._checkpointer.rank,
            # Gateways and routers send clients as soon as they learn this port.
            **({"passed_port": self._routing.port} if self.accepts_clients else {}),
            **({} if (term := self._role.term) is None else term.report()),
        }

    def _report_to_supervisor(self) -> dict[str, Any]:
        """Return :meth:`report` for the supervisor.

        Supervisors of every release promote only "available" instances, and name the writer only to those. An instance
        that is catching up needs one or the other, so a separate key says that it accepts no clients yet.
        """
        state = self._status
        is_catching_up = state == "available" and not self.accepts_clients
        return {**self.report(), "state": state, "catching_up": is_catching_up, "accepts_links": True}

    def _lag_ms(self) -> float | None:
        lag_ms = 0.0 if self.is_writer else self.lag.lag_ms(time.time_ns() // 1000)
        return None if lag_ms is None else round(lag_ms, 3)

    async def _handle(self, op: str, args: dict[str, Any]) -> Any:
        if op == "hello":
            self._heartbeat.set_target(int(args["heartbeat_port"]))
            if self._status == "starting":  # assignments come only later
                self._routing.set_peers(args.get("peers", ()))
            if args.get("follows_upgrade"):
                self._follows_upgrade = True
                self._processes.set_first_id(random.randrange(1 << 25, 1 << 31))
            return self._report_to_supervisor()
        if op == "carry_sessions":
            self.server.relays = []
            return True
        if op == "status":
            return self.report()
        if op == "measure":
            return self._metrics.measure()
        if op in activity.REQUESTS:
            return await activity.report(self, self._role.term, op)
        if op == RELOAD:
            await self.managed.reload()
            await self._access.follow_settings()
            return True
        if op == "pending_parameters":
            return [] if self._parameters is None else self._parameters.pending
        if op == CANCEL_REQUEST:
            return self._postgresql is not None and self._postgresql.cancel(bytes.fromhex(args["key"]))
        if op == "stop":
            self._stopping.set()
            return True
        if op == "volume_status":
            return await asyncio.to_thread(self._new_view().volume_status, _DISK_STATUS_TIMEOUT_S)
        if op == "checkpoint":
            return await self._checkpoint(needs_proof=bool(args.get("needs_proof")))
        if op == "found_volume":
            return await self._multi_node.seed_volume()
        if op == "collect":  # runs without the role lock, so that slow disks can't block a failover
            await self._require_term().collect(int(args["below_lsn"]), int(args["data_bytes"]))
            return True
        if op == "backtrack":
            self._backtrack_runner.start(
                str(args["to"]), request_id=args.get("id", ""), kept_user=args.get("kept_user", "")
            )
            return True
        if op == "backtrack_state":
            return self._backtrack_runner.state()
        if op == "copy_replace":
            return await self._require_term().replace_copy(int(args["copy"]), Path(args["path"]), args.get("az"))
        if op == "reset_administrator":
            return {"user": await self._require_term().reset_administrator()}
        if op == "set_password":
            return {"user": await self._require_term().set_password(str(args["user"]), str(args["password"]))}
        if op == "run_sql":
            if self._executor is None or self.status != "available":
                raise ControlError(f"{self.spec.id} is {self.status}; try again")
            self._confirm_writer_role_if_due()
            return await run_internal_sql(self._executor, **args)
        if op == "log_position":
            return await read_log_position(self, bool(args["with_counters"]))
        if op == "raise_counters":
            self._require_term()
            return await raise_counters(self.engine, args["counters"])
        if op == "copy_cancel":
            return await self._require_term().cancel_replacement()
        async with self._role_lock:
            if op == "promote":
                return await self._promote(int(args["min_epoch"]))
            if op == "demote":
                return await self._demote()
            if op == "assign":
                return await self._assign(**args)
        raise ControlError(f"unknown request {op!r}")

    def _require_term(self) -> WriterTerm:
        if self._role.term is None:
            raise ControlError(f"{self.spec.id} is not the writer")
        return self._role.term

    async def _promote(self, min_epoch: int) -> dict[str, Any]:
        engine, receiver = self.engine, self.receiver
        if receiver is None or self.warm_up is None or self._stopping.is_set():
            raise ControlError("not ready")
        if not engine.is_writer:
            self._status = "promoting"
            self.warm_up.mark_current()
            await self._routing.commit_mark.replace(_WRITER_CHECK_INTERVAL_S)
            try:
                self._role.term = await WriterTerm.begin(self, receiver, min_epoch=min_epoch)
            except AuroraError:
                self._status = "available"
                raise
            self._role.term.stream.confirm_role = self._confirm_writer_role_if_due
            self._role.term.stream.table_lockers = self.engine.locks.table_lockers
            try:
                await self._role.term.serve()
            except AuroraError as error:
                log.error("the volume is open, but this instance can't serve as its writer: %s", error)
                self._exit_now(EXIT_FAILED)
            self._confirm_writer_role()
            self._routing.commit_mark.publish()
            try:
                await self._access.accept()
            except (OSError, ControlError) as error:
                log.error("the volume is open, but this instance can't listen for clients: %s", error)
                self._exit_now(EXIT_FAILED)
            self._status = "available"
            self._role.space_reclaimer = DiskSpaceReclaimer(self, self._role.term)
            if self._scheduler is not None:
                self._scheduler.start()
            log.info("writer of epoch %d from LSN %d", self._role.term.volume.epoch, engine.visible_lsn)
        return self._report_to_supervisor()

    async def _demote(self) -> dict[str, Any]:
        """Step down gracefully: let open transactions finish, close all sessions, and exit to restart as a reader."""
        epoch = self._require_term().volume.epoch
        self._status = "stopping"
        await self.server.drain(min(self.config.drain_timeout_s, 2.0))
        self.server.close_sessions(None, mysql_error(1053))
        await self._release_writer_role()
        self._stopping.set()
        return {"epoch": epoch, "lsn": self.engine.visible_lsn}

    async def _assign(
        self,
        writer: dict[str, Any] | None,
        cluster_endpoint: bool,
        reader_endpoint: bool,
        instances: list[str],
        regions: dict[str, str] | None = None,
        health: dict[str, Any] | None = None,
        peers: Sequence[Mapping[str, Any]] = (),
        **unknown_arguments: Any,
    ) -> bool:
        """Apply the supervisor's assignment: the endpoints to listen on, the writer to follow, and the peers.

        The parameter names are part of the control protocol. In a multi-machine cluster, `regions` has each instance's
        region, and `health` has the states of the machines and of etcd for the metrics.
        """
        self.members, self._multi_node.health = instances, health
        if regions is not None:
            await self._multi_node.assign(regions, "" if writer is None else writer.get("machine", ""), self._role.term)
        self._routing.set_peers(peers)
        await self._access.assign(cluster=cluster_endpoint, reader=reader_endpoint)
        if self._server is not None:
            self._routing.set_writer(writer)
        if self.receiver is not None and not self.is_writer:
            port = 0 if writer is None else int(writer["stream_port"])
            self.receiver.follow(port, 0 if writer is None else int(writer["epoch"]))
        return True

    async def _checkpoint(self, *, needs_proof: bool) -> dict[str, int]:
        """Publish a checkpoint of the database file. Return the LSN above which redo is needed, and the data size."""
        if self._checkpointer is None:
            raise ControlError(f"{self.spec.id} is starting")
        kept_lsn = await self._checkpointer.take(needs_proof=needs_proof)
        return {"kept_lsn": kept_lsn, "data_bytes": await self.data_bytes()}


def _read_log_range(reader: VolumeReader) -> tuple[int, int | None]:
    """Return the log's first LSN and a durable LSN; without a read quorum, 1 and None."""
    try:
        return reader.first_lsn(), reader.last_known_vdl()
    except StorageError as error:
        log.warning("the volume can't be read yet: %s", error)
        return 1, None
