"""The `start` and `init` commands: run the supervisor on a prepared data directory, and report readiness."""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import os
import socket
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from aurora_mysql.cluster.bootstrap.peer import PeerBootstrap, StoppedError
from aurora_mysql.cluster.bootstrap.unfinished import UnfinishedAttempt
from aurora_mysql.cluster.commands.background import (
    READY_LINE,
    StartOptions,
    discard_output,
    is_detached,
)
from aurora_mysql.cluster.commands.discarded import list_losses
from aurora_mysql.cluster.commands.engine_version import format_engine, list_ignored_settings
from aurora_mysql.cluster.commands.start_preparation import (
    CreateVolume,
    create_volume,
    prepare_directory,
    prepare_resume,
)
from aurora_mysql.cluster.commands.start_progress import print_progress, watch_start
from aurora_mysql.cluster.fleet import region_split
from aurora_mysql.cluster.fleet.fleet import Fleet
from aurora_mysql.cluster.fleet.join import Admission, NodeOptions
from aurora_mysql.cluster.fleet.token_source import TokenSource
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc
from aurora_mysql.cluster.process.paused_state import PausedState
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.status import try_call_process
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir, lock_file
from aurora_mysql.cluster.state.deleted_remains import set_aside_remains
from aurora_mysql.cluster.state.first_start import FirstStart
from aurora_mysql.cluster.state.manager_dir import MANAGER
from aurora_mysql.cluster.supervisor.auto_pause import AutoPause
from aurora_mysql.cluster.supervisor.handlers import Requests
from aurora_mysql.cluster.supervisor.supervisor import INSTANCE_MODULE, Supervisor
from aurora_mysql.errors import ConfigError, KeyUnavailableError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.util import subprocesses
from aurora_mysql.util.addresses import format_endpoint
from aurora_mysql.util.temporary_space import remove_spill_files

log = logging.getLogger(__name__)

_JOIN_TOKEN_LIFETIME_S = 3600.0
_POSTGRESQL_MODULE = "aurora_mysql.cluster.postgresql_main"
#: Set in the environment of a supervisor that re-executed itself for an upgrade. The name must not change.
_REEXEC_VARIABLE = "AURORA_MYSQL_GOING_ON"


def _print_line(line: str) -> None:
    print(line, flush=True)


async def start(
    config: ClusterConfig,
    *,
    readers: int | None,
    stop: asyncio.Event,
    make_volume: CreateVolume = create_volume,
    module: str = INSTANCE_MODULE,
    output: Callable[[str], None] = _print_line,
    own: NodeOptions = NodeOptions(),
    token: TokenSource | str = "",
    must_exist: bool = False,
    keep_instances: bool = False,
    start_options: StartOptions | None = None,
) -> None:
    """Run the cluster until `stop` is set. Print one line per endpoint, then ``ready``.

    With `token`, a new data directory joins that token's cluster. With an address in `own`, this machine becomes the
    first of a multi-machine cluster. With `[machines] peers`, the machine first waits for the other peers. With
    `must_exist`, no new cluster is created. `start_options` are saved for `restart`. With `keep_instances`, no
    instance is added or removed. Progress goes to standard error.

    Raises:
        ConfigError, StorageError: the cluster can't be started; nothing was changed.
        ControlError: the cluster has never been ready, and a process kept failing. All processes have stopped.
        KeyUnavailableError: the cluster is encrypted and its key is unavailable.
    """
    directory = DataDir(config.data_dir)
    node_dir = NodeDirectory(directory.root)
    _set_aside_remains(directory)
    for instance in directory.root.glob("instances/*"):
        remove_spill_files(instance)  # they may have left no space for the first write
    if os.environ.pop(_REEXEC_VARIABLE, ""):
        readers = None  # keep the current number of readers
    source = TokenSource(token) if isinstance(token, str) else token
    if must_exist and not (source or config.peers) and not directory.exists():
        raise ConfigError(
            f"there is no cluster in {directory.root}: is its disk mounted? `aurora-mysql init` creates or joins one"
        )
    if (paused := PausedState.receive()) is not None:
        (state, root), is_first_node = prepare_resume(config, paused), False
    else:
        try:
            async with _meet_peers(config, own, source, stop, may_create=not must_exist) as (own, new_id, admission):
                state, root, is_first_node = await prepare_directory(
                    config, readers, make_volume, output, own, source, keep_instances, new_id, admission
                )
        except StoppedError as stopped:
            print_progress(str(stopped))
            return
        if start_options is not None:
            start_options.save(directory)
    print_progress(f"starting {', '.join(spec.id for spec in state.members)} (logs are in {directory.logs})")
    if state.postgresql_port:
        module = _POSTGRESQL_MODULE
    first_start = FirstStart(directory)
    is_first = first_start.begin(state)
    supervisor = Supervisor(config, directory, state, root=root, module=module, paused=paused)
    auto_pause = AutoPause(supervisor, Requests(supervisor).handle, stop, module, paused)
    running = asyncio.create_task(supervisor.run(stop, auto_pause.handle))
    pausing = asyncio.create_task(auto_pause.run(), name="auto-pause")
    running.add_done_callback(lambda _: pausing.cancel())
    ready = asyncio.create_task(supervisor.ready.wait())
    progress = asyncio.create_task(watch_start(supervisor, stop, is_first=is_first))
    await asyncio.wait((running, ready, progress), return_when=asyncio.FIRST_COMPLETED)
    if progress.done() and not (supervisor.ready.is_set() or stop.is_set()):
        stop.set()
        ready.cancel()
        try:
            first_start.record_failure(progress.result())
        except OSError as error:
            log.warning("failed to record why the cluster can't start: %s", error)
        await running
        raise ControlError(progress.result())
    progress.cancel()
    if supervisor.ready.is_set() and not stop.is_set():
        first_start.finish()
        await _print_engine(supervisor, config, output)
        output(f"cluster endpoint: {format_endpoint(config.host, state.port)}")
        output(f"reader endpoint: {format_endpoint(config.reader_host, state.reader_port)}")
        if state.routing_port:
            output(f"routing endpoint: {format_endpoint(config.routing_host, state.routing_port)}")
        if state.postgresql_port:
            output(f"postgresql endpoint: {format_endpoint(config.host, state.postgresql_port)}")
            output(f"postgresql reader endpoint: {format_endpoint(config.reader_host, state.postgresql_reader_port)}")
        if config.socket:
            output(f"socket: {config.socket}")
        for spec in state.members:
            output(f"instance {spec.id}: {format_endpoint(spec.host, spec.port)}")
        if config.manager and (url := await supervisor.manager.wait_for_url()) is not None:
            output(f"API and console: {url}")
        elif config.manager:
            print_progress(f"the API and the console are not available: see {directory.log(MANAGER)}")
        if is_first_node and supervisor.fleet is not None and not config.peers:
            await _print_join_command(supervisor.fleet, output)
        for loss in await asyncio.to_thread(list, list_losses(directory.root)):
            print_progress(f"aurora-mysql: warning: {loss}")
        output(READY_LINE)
        if is_detached():
            discard_output()
        _notify_service_manager()
    ready.cancel()
    await running
    if supervisor.should_reexec:
        log.info("restarting with the installed release")
        subprocesses.reexec({_REEXEC_VARIABLE: "1"})
    if region_split.is_pending(directory) and not stop.is_set():
        log.info("restarting as a machine of a region with its own storage")
        subprocesses.reexec({_REEXEC_VARIABLE: "1"})
    if config.peers and node_dir.has_expired and not stop.is_set():
        log.info("the cluster has removed this machine while it was lost; restarting to join again")
        subprocesses.reexec({_REEXEC_VARIABLE: "1"})
    node_dir.check_member()
    if supervisor.suspended and supervisor.key_monitor is not None:
        raise KeyUnavailableError(f"the cluster was already suspended: {supervisor.key_monitor.reason}")


def _set_aside_remains(directory: DataDir) -> None:
    if (folder := set_aside_remains(directory)) is not None:
        print_progress(f"the data directory was deleted while its cluster ran; the remaining files are now in {folder}")


async def _print_engine(supervisor: Supervisor, config: ClusterConfig, output: Callable[[str], None]) -> None:
    """Print the engine version that this machine's instances have, and warn about settings that contradict it."""
    for member in sorted(supervisor.group.members.values(), key=lambda member: not member.is_writer):
        # The last heartbeat may predate a new cluster's first commit.
        report = await try_call_process(supervisor.directory, member.id, InstanceRpc.status())
        if report is not None and "engine" in report:
            output(f"engine version: {format_engine(report['engine'])}")
            for warning in list_ignored_settings(config, report["engine"]):
                print_progress(f"aurora-mysql: warning: {warning}")
            return


async def initialise(config: ClusterConfig, *, readers: int | None, own: NodeOptions, token: TokenSource) -> None:
    """Create a cluster, or join one with `token`, and start nothing. Raises the same errors as :func:`start`."""
    directory = DataDir(config.data_dir)
    _set_aside_remains(directory)
    if directory.exists():
        raise ConfigError(f"{directory.root} already contains a cluster: run it with `aurora-mysql start`")
    async with _meet_peers(config, own, token, asyncio.Event(), may_create=True) as (own, cluster_id, admission):
        state, _, _ = await prepare_directory(
            config, readers, create_volume, _print_line, own, token, cluster_id=cluster_id, admission=admission
        )
    _print_line(f"cluster id: {state.cluster_id}")


@asynccontextmanager
async def _meet_peers(
    config: ClusterConfig, own: NodeOptions, token: TokenSource, stop: asyncio.Event, *, may_create: bool
) -> AsyncIterator[tuple[NodeOptions, str, Admission | None]]:
    """Wait for the configured peers, if any. Yield this machine's options, and the fields of `Founding`."""
    directory = DataDir(config.data_dir)
    if config.machine_region and own.region not in ("", config.machine_region):
        raise ConfigError(f"--region is {own.region}, but [machines] region is {config.machine_region}")
    own = dataclasses.replace(own, region=own.region or config.machine_region)
    if config.primary_peers and not (config.peers and own.region) and not directory.exists():
        raise ConfigError("[machines] primary_peers needs peers and region, which describe this machine's own region")
    if not config.peers or (token and not directory.exists()):
        yield own, "", None
        return
    if not directory.exists() and not UnfinishedAttempt(directory).read_cluster_id():
        directory.check_unused()
    directory.prepare_run()
    directory.lock_supervisor().close()
    with lock_file(directory.peers_lock_path, f"another process is already starting in {directory.root}"):
        founding = await PeerBootstrap(config, directory, stop, print_progress).run(own, may_create=may_create)
        yield (own, "", None) if founding is None else (founding.own, founding.cluster_id, founding.admission)


async def _print_join_command(fleet: Fleet, output: Callable[[str], None]) -> None:
    try:
        token = (await fleet.roster_controller.create_join_token(_JOIN_TOKEN_LIFETIME_S))["token"]
    except ControlError as error:
        output(f"no other machine can join yet ({error}); try `aurora-mysql machine add`")
    else:
        output(f"on each additional machine, within an hour: aurora-mysql start --join {token}")


def _notify_service_manager() -> None:
    """Send READY=1 to systemd (sd_notify), which then starts the services that depend on this one."""
    address = os.environ.get("NOTIFY_SOCKET")
    if address:
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
                manager.sendto(b"READY=1", "\0" + address[1:] if address[0] == "@" else address)
        except OSError as error:
            log.warning("failed to notify the service manager that the cluster is ready: %s", error)
