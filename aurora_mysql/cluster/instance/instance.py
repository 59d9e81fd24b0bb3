"""One instance: the composition root that wires engine, redo, SQL and sessions, and starts and stops them."""

from __future__ import annotations

import asyncio
import logging
import signal

import pyarrow as pa
from setproctitle import getproctitle, setproctitle

from aurora_mysql.cluster.instance import malloc_tuning
from aurora_mysql.cluster.instance.backtrack import BacktrackRunner
from aurora_mysql.cluster.instance.client_access import ClientAccess
from aurora_mysql.cluster.instance.cluster_view import InstanceView
from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.damaged_file import DamageWatch
from aurora_mysql.cluster.instance.engine_options import build_engine_options
from aurora_mysql.cluster.instance.handlers import InstanceRequests
from aurora_mysql.cluster.instance.iam_logins import watch_iam_settings
from aurora_mysql.cluster.instance.load_recording import LoadRecording
from aurora_mysql.cluster.instance.log_settings import build_export_options, build_log_options, build_log_variables
from aurora_mysql.cluster.instance.metrics import InstanceMetrics
from aurora_mysql.cluster.instance.multi_node import MultiNodeState
from aurora_mysql.cluster.instance.parameters import GroupParameters
from aurora_mysql.cluster.instance.plan_warm_up.service import PlanWarmUp
from aurora_mysql.cluster.instance.postgresql_api import PostgresqlFactory
from aurora_mysql.cluster.instance.reporter import InstanceReporter
from aurora_mysql.cluster.instance.role import WriterRole
from aurora_mysql.cluster.instance.role_changes import RoleChanges
from aurora_mysql.cluster.instance.routing import InstanceRouting
from aurora_mysql.cluster.instance.ticker import Ticker
from aurora_mysql.cluster.instance.write_back import write_back_growth
from aurora_mysql.cluster.process.heartbeat import HeartbeatSender
from aurora_mysql.cluster.process.issued_certificate import follow_issued_certificate
from aurora_mysql.cluster.process.rpc import ControlServer
from aurora_mysql.cluster.process.security_rules import follow_security_groups
from aurora_mysql.cluster.process.server_options import build_server_options
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.group_parameters import PARAMETERS
from aurora_mysql.cluster.state.identity import IDENTITY
from aurora_mysql.cluster.state.log_exports import LOG_EXPORTS
from aurora_mysql.cluster.state.managed_overrides import FORCED_VARIABLES, S3_ACCESS, TOPOLOGY, apply_s3_access
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.rowstore.catch_up import RedoSource
from aurora_mysql.errors import StorageError
from aurora_mysql.load_history.summary import Histories
from aurora_mysql.query_logs.service import QueryLogs
from aurora_mysql.replication.service import Replication
from aurora_mysql.session.mysql.server import SqlServer
from aurora_mysql.session.routing.read_offload import ReadOffloadClient, ReadServer
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.events.scheduler import EventScheduler
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.statements.show.information_schema.relations import SYSTEM_TABLES
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.util.lsn import FIRST_LSN, ZERO_LSN, Lsn
from aurora_mysql.util.system_cpus import count_cpus
from aurora_mysql.util.threads import ThreadPool
from replicas.bootstrap import open_engine
from replicas.checked_file import CheckedFile
from replicas.checkpointer import Checkpointer
from replicas.receiver import Receiver
from replicas.warm_up import WarmUp

log = logging.getLogger(__name__)


class Instance:
    """A database instance. It starts as a reader, and the supervisor promotes, demotes, assigns and stops it.

    The constructor raises the errors of :class:`InstanceContext`.
    """

    def __init__(
        self,
        directory: DataDir,
        config: ClusterConfig,
        instance_id: str,
        root: RootKey | None = None,
        postgresql: PostgresqlFactory | None = None,
    ) -> None:
        context = self._context = InstanceContext(directory, config, instance_id, root)
        self._postgresql_factory = postgresql
        self._damage_watch: DamageWatch | None = None
        self._read_server: ReadServer | None = None
        self._load_recording: LoadRecording | None = None
        self._plan_warm_up: PlanWarmUp | None = None
        self._stopping = asyncio.Event()
        self._role_lock = asyncio.Lock()
        role = self._role = WriterRole()
        self._multi_node = MultiNodeState(context)
        self._routing = InstanceRouting(context)
        self._backtracks = BacktrackRunner(context, role)
        self._access = ClientAccess(context, self._role_lock, self._stopping)
        self._role_changes = RoleChanges(context, role, self._routing, self._access, self._role_lock, self._stopping)
        reporter = InstanceReporter(context, role, self._routing, self._access, self._get_metrics_port)
        token = directory.token()
        self._heartbeat = HeartbeatSender(
            instance_id, token, reporter.report_to_supervisor, context.stall_detector, config.silence_timeout_s
        )
        self._ticker = Ticker(context, self._role_changes, self._multi_node, self._heartbeat)
        self._metrics = InstanceMetrics(context, role, self._multi_node, reporter.report, self._is_supervised)
        self._requests = InstanceRequests(
            context,
            role,
            role_lock=self._role_lock,
            stopping=self._stopping,
            role_changes=self._role_changes,
            access=self._access,
            routing=self._routing,
            multi_node=self._multi_node,
            backtracks=self._backtracks,
            reporter=reporter,
            heartbeat=self._heartbeat,
            metrics=self._metrics,
        )
        self._control = ControlServer(self._requests.handlers.handle, token)

    def _get_metrics_port(self) -> int:
        return self._metrics.port

    def _is_supervised(self) -> bool:
        return self._control.connections > 0

    # -- lifecycle ----------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Serve until a stop request or signal arrives."""
        context = self._context
        loop = asyncio.get_running_loop()
        loop.set_default_executor(ThreadPool(min(32, count_cpus() + 4), "aside", min_threads=2))
        pa.set_cpu_count(count_cpus())  # Arrow would size its pool for the whole machine
        loop.add_signal_handler(signal.SIGTERM, self._stopping.set)
        loop.add_signal_handler(signal.SIGINT, self._stopping.set)
        await self._metrics.start()
        control_port = await self._control.start()
        context.directory.register_process(context.spec.id, control_port)
        await self._requests.reload_settings()  # changes before the registration were not announced to this process
        self._heartbeat.start()
        self._ticker.start()
        tasks = [asyncio.create_task(write_back_growth(context.directory.instance(context.spec.id), context.idleness))]
        try:
            await self._start()
            tasks.append(asyncio.create_task(context.set_aside.watch()))
            context.directory.register_process(context.spec.id, control_port, link_port=self._routing.port)
            tuning = malloc_tuning.adapt_to_workload(context.config.memory_bytes, context.idleness)
            tasks.append(asyncio.create_task(tuning))
            await self._serve_until_stopped()
            await self._stop()
        finally:
            self._ticker.stop()
            for task in tasks:
                task.cancel()
            if context.query_logs is not None:
                await context.query_logs.close()
            if self._load_recording is not None:
                await self._load_recording.stop()
            self._heartbeat.stop()
            await self._metrics.stop()
            await self._control.stop()
            (context.directory.run / f"{context.spec.id}.json").unlink(missing_ok=True)
        server = context.started_server
        if server is not None and server.relays:
            log.info("relaying %d sessions to the new release until they disconnect", len(server.relays))
            setproctitle(f"{getproctitle()} (passes on sessions)")
            for number in (signal.SIGTERM, signal.SIGINT):
                loop.remove_signal_handler(number)
            await asyncio.wait(server.relays)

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

    async def _start(self) -> None:
        context = self._context
        config, postgresql = context.config, self._postgresql_factory
        reader = context.volume_reader
        first_lsn, known_vdl = await asyncio.to_thread(_read_log_range, reader)
        vdl = known_vdl or ZERO_LSN
        own_dir = context.directory.instance(context.spec.id)
        engine = await open_engine(
            own_dir,
            instance_id=context.spec.id,
            options=build_engine_options(config, context.root, context.directory.formats),
            bootstrap=bootstrap if postgresql is None else [*bootstrap, postgresql.bootstrap],
            checkpoints=context.checkpoints,
            first_lsn=first_lsn,
            hydrate_above_bytes=config.hydrate_above_bytes,
            redo=RedoSource(context.state.cluster_id, reader.read, context.checkpoints),
            vdl=known_vdl,
            read_archive=lambda lsn: context.read_redo(lsn, vdl),
        )
        engine.on_failure = context.on_engine_failure
        if engine.failure is not None:
            context.on_engine_failure(engine.failure)
        context.warm_up = WarmUp(engine, context.read_redo, config.warm_timeout_s, config.hydrate_above_bytes)
        context.started_engine = engine
        context.warm_up.start(self._routing.peers)
        assert isinstance(engine.column_store.file, CheckedFile)
        self._damage_watch = DamageWatch(engine.column_store.file, context.verify_repair, context.on_engine_failure)
        proof_bytes_per_s = context.config.proof_bytes_per_s
        context.checkpointer = Checkpointer(engine, context.checkpoints, context.read_redo, proof_bytes_per_s)
        context.receiver = Receiver(
            engine,
            reader,
            token=context.directory.token(),
            lag=context.lag,
            cpu_percent=context.cpu.percent,
            on_lost=context.on_redo_lost,
        )
        self._read_server = ReadServer(engine, context.directory.token())
        context.receiver.read_port = self._multi_node.read_port = await self._read_server.start()
        if known_vdl is not None:
            await _try_prove_history(context.receiver)
        if engine.visible_lsn > vdl:
            log.info("ahead of the last known VDL %d, at %d", vdl, engine.visible_lsn)
        else:
            await context.receiver.catch_up(vdl)
        view = InstanceView(context, self._role, self._multi_node, self._backtracks)
        variables = SystemVariables(view, engine, config.to_json(), build_log_variables(context))
        services = InstanceServices(engine, view, self._requests.processes, variables, SYSTEM_TABLES)
        await asyncio.to_thread(context.checkpoints.location.refresh)
        buckets = config.build_bucket_access(context.checkpoints.location.backend)
        context.managed.watch(
            S3_ACCESS, lambda settings: setattr(services, "buckets", apply_s3_access(buckets, settings))
        )
        services.read_offloader = ReadOffloadClient(
            context.directory.token(), lambda: self._routing.list_read_ports(self._role.stream)
        )
        logs = context.query_logs = services.query_logs = QueryLogs(services, build_log_options(context))
        context.managed.watch(IDENTITY, lambda _: logs.rename(context.state.name, context.name))
        services.load_histories = Histories(context.directory.load_histories, context.root)
        if config.load_sampling:
            self._load_recording = LoadRecording(context, services)
            self._metrics.load_sampler = self._load_recording.sampler
        executor = self._requests.executor = Executor(services)
        self._role_changes.scheduler = EventScheduler(executor)
        context.replication = Replication(executor, reader.first_lsn)
        server = context.started_server = SqlServer(
            executor, services, build_server_options(context.directory, config, context.root)
        )
        parameters = self._requests.parameters = GroupParameters(server, context.query_logs, context.spec.id)
        context.managed.watch(PARAMETERS, parameters.apply)
        if not config.is_beside_source:  # a persisted `server_audit_logs_upload` would write to the source's group
            context.managed.watch(LOG_EXPORTS, lambda new: logs.set_exports(build_export_options(config, new)))
        context.managed.watch(FORCED_VARIABLES, lambda settings: variables.force(settings or {}))
        context.managed.watch(TOPOLOGY, lambda new: setattr(services, "deployment_rows", new["rows"] if new else ()))
        follow_security_groups(context.managed, server.firewall)
        follow_issued_certificate(context.managed, server.certificate)
        self._access.custom_endpoints.follow_settings()
        server.on_waking = self._ticker.prepare_for_command
        watch_iam_settings(context)
        self._access.postgresql = None if postgresql is None else postgresql.start(context, executor)
        self._plan_warm_up = PlanWarmUp(context, executor, lambda: self._routing.peers, self._access.postgresql)
        await self._plan_warm_up.start()
        await self._routing.start(self._access.postgresql, self._plan_warm_up.exchange)
        context.garbage_collector.start()  # collects once, so do it before clients connect
        context.phase = "available"
        context.stall_detector.serving = True

    async def _stop(self) -> None:
        """Drain, close sessions, checkpoint, close the volume."""
        context = self._context
        context.phase = "stopping"
        for service in (context.checkpointer, self._damage_watch):
            if service is not None:
                service.stop()
        if self._plan_warm_up is not None:
            await self._plan_warm_up.stop()
        async with self._role_lock:
            if context.started_server is not None:
                await context.started_server.drain(context.config.drain_timeout_s)
                await context.started_server.stop(1.0)
            await self._routing.stop_warm_up()
            if context.receiver is not None:
                await context.receiver.stop()
            if self._read_server is not None:
                await self._read_server.stop()
            if context.started_engine is not None:
                await self._role_changes.wait_for_successor()
                await context.started_engine.checkpoint_for_shutdown()
            await self._role_changes.release_writer_role(finish_backup=True)
            if context.started_engine is not None:
                await context.started_engine.close()
        if self._access.postgresql is not None:
            await self._access.postgresql.stop()
        log.info("stopped")


async def _try_prove_history(receiver: Receiver) -> None:
    """Keep an instance of another history out of the election. Without a result, the proof follows before it serves."""
    try:
        await receiver.prove_history()
    except StorageError as error:
        log.warning("this instance's history can't be proved yet: %s", error)


def _read_log_range(reader: VolumeReader) -> tuple[Lsn, Lsn | None]:
    """Return the log's first LSN and a durable LSN; without a read quorum, 1 and None."""
    try:
        return reader.first_lsn(), reader.last_known_vdl()
    except StorageError as error:
        log.warning("the volume can't be read yet: %s", error)
        return FIRST_LSN, None
