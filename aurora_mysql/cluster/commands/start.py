"""The `start` and `init` commands: prepare the data directory, run the supervisor and report readiness."""

from __future__ import annotations

import asyncio
import errno
import logging
import os
import socket
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

from aurora_mysql.cluster.bootstrap.peer import PeerBootstrap, StoppedError
from aurora_mysql.cluster.bootstrap.unfinished import UnfinishedAttempt
from aurora_mysql.cluster.commands.background import (
    READY_LINE,
    StartOptions,
    discard_output,
    is_detached,
)
from aurora_mysql.cluster.commands.engine_version import format_engine, list_ignored_settings
from aurora_mysql.cluster.commands.start_progress import print_progress, watch_start
from aurora_mysql.cluster.fleet.etcd import check_etcd
from aurora_mysql.cluster.fleet.fleet import Fleet
from aurora_mysql.cluster.fleet.forced_recovery import is_recovery_unfinished
from aurora_mysql.cluster.fleet.join import NodeOptions, Token, bootstrap_first_node, check_address, join
from aurora_mysql.cluster.fleet.sidecars import GATEWAY
from aurora_mysql.cluster.fleet.token_source import TokenSource
from aurora_mysql.cluster.fork_server import ForkServer
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc
from aurora_mysql.cluster.process.log_file import LogFile
from aurora_mysql.cluster.process.logs import set_up_logging
from aurora_mysql.cluster.process.paused_state import PausedState
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.status import try_call_process
from aurora_mysql.cluster.state.cluster_key import make_key, open_keyrings, unlock_cluster
from aurora_mysql.cluster.state.config import OFF, ClusterConfig
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir, lock_file
from aurora_mysql.cluster.state.first_start import FirstStart
from aurora_mysql.cluster.state.instance_list import check_free, choose_ports, plan_members, read_configured_tiers
from aurora_mysql.cluster.state.manager_dir import MANAGER
from aurora_mysql.cluster.state.postgresql_ports import choose_postgresql_ports
from aurora_mysql.cluster.state.routing_port import choose_routing_port
from aurora_mysql.cluster.supervisor.auto_pause import AutoPause
from aurora_mysql.cluster.supervisor.handlers import Requests
from aurora_mysql.cluster.supervisor.key_policy import INACCESSIBLE
from aurora_mysql.cluster.supervisor.supervisor import INSTANCE_MODULE, Supervisor
from aurora_mysql.encryption.core_dumps import disable_core_dumps
from aurora_mysql.encryption.keyring import Keyring
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import AuroraError, ConfigError, KeyUnavailableError, QuorumLostError
from aurora_mysql.network.addresses import listen_address
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.storage.quorum.layout import default_layout
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.storage.volume.volume import create_volume as format_copies
from aurora_mysql.util import subprocesses
from aurora_mysql.util.addresses import format_endpoint
from aurora_mysql.util.postgresql_programs import find_postgresql
from aurora_mysql.util.sparse_files import check_holes
from aurora_mysql.util.unix_sockets import check_socket_path

log = logging.getLogger(__name__)

_JOIN_TOKEN_LIFETIME_S = 3600.0
_POSTGRESQL_MODULE = "aurora_mysql.cluster.postgresql_main"
#: Set in the environment of a supervisor that re-executed itself for an upgrade. Older releases set the same name.
_REEXEC_VARIABLE = "AURORA_MYSQL_GOING_ON"

CreateVolume = Callable[[DataDir, ClusterState], None]


def _print_line(line: str) -> None:
    print(line, flush=True)


def create_volume(directory: DataDir, state: ClusterState) -> None:
    """Format the six copies of a new cluster."""
    format_copies(directory.root, default_layout(directory.root), state.cluster_id)


def check_volume(directory: DataDir, state: ClusterState) -> None:
    """Check the storage copies before starting, so that errors reach the terminal and not only a log.

    Raises:
        VolumeFormatError: a copy belongs to another cluster or to a newer version.
        QuorumLostError: fewer than three copies are available.
    """
    try:
        for copy in VolumeReader(directory.root, cluster_id=state.cluster_id).unusable_copies():
            log.warning("copy %d in %s is unusable and will be rebuilt", copy.id, copy.path)
    except QuorumLostError as error:
        raise QuorumLostError(f"{error}: make the missing copies available (are all disks mounted?)") from None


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
    if os.environ.pop(_REEXEC_VARIABLE, ""):
        readers = None  # keep the current number of readers
    source = TokenSource(token) if isinstance(token, str) else token
    if must_exist and not (source or config.peers) and not directory.exists():
        raise ConfigError(
            f"there is no cluster in {directory.root}: is its disk mounted? `aurora-mysql init` creates or joins one"
        )
    if (paused := PausedState.receive()) is not None:
        (state, root), is_first_node = _prepare_resume(config, paused), False
    else:
        try:
            async with _meet_peers(config, own, source, stop, may_create=not must_exist) as (own, cluster_id):
                state, root, is_first_node = await _prepare(
                    config, readers, make_volume, output, own, source, keep_instances, cluster_id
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
        output(READY_LINE)
        if is_detached():
            discard_output()
        _notify_service_manager()
    ready.cancel()
    await running
    if supervisor.should_reexec:
        log.info("restarting with the installed release")
        subprocesses.reexec({_REEXEC_VARIABLE: "1"})
    if config.peers and node_dir.has_expired and not stop.is_set():
        log.info("the cluster has removed this machine while it was lost; restarting to join again")
        subprocesses.reexec({_REEXEC_VARIABLE: "1"})
    node_dir.check_member()
    if supervisor.suspended and supervisor.key_monitor is not None:
        raise KeyUnavailableError(f"the cluster was already suspended: {supervisor.key_monitor.reason}")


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
    if directory.exists():
        raise ConfigError(f"{directory.root} already contains a cluster: run it with `aurora-mysql start`")
    async with _meet_peers(config, own, token, asyncio.Event(), may_create=True) as (own, cluster_id):
        state, _, _ = await _prepare(config, readers, create_volume, _print_line, own, token, cluster_id=cluster_id)
    _print_line(f"cluster id: {state.cluster_id}")


@asynccontextmanager
async def _meet_peers(
    config: ClusterConfig, own: NodeOptions, token: TokenSource, stop: asyncio.Event, *, may_create: bool
) -> AsyncIterator[tuple[NodeOptions, str]]:
    """Wait for the configured peers, if any. Yield this machine's options, and the id for a cluster that it creates."""
    directory = DataDir(config.data_dir)
    if not config.peers or (token and not directory.exists()):
        yield own, ""
        return
    if not directory.exists() and not UnfinishedAttempt(directory).read_cluster_id():
        directory.check_unused()
    directory.prepare_run()
    directory.lock_supervisor().close()
    with lock_file(directory.peers_lock_path, f"another process is already starting in {directory.root}"):
        founding = await PeerBootstrap(config, directory, stop, print_progress).run(own, may_create=may_create)
        yield (own, "") if founding is None else (founding.own, founding.cluster_id)


async def _prepare(
    config: ClusterConfig,
    readers: int | None,
    make_volume: CreateVolume,
    output: Callable[[str], None],
    own: NodeOptions,
    token: TokenSource,
    keep_instances: bool = False,
    cluster_id: str = "",
) -> tuple[ClusterState, RootKey | None, bool]:
    """Create, join or check the data directory. A peer that founds the cluster gives the `cluster_id` for a new one.

    Returns:
        The cluster state, the root key, and whether this call enabled multi-machine mode.
    """
    directory = DataDir(config.data_dir)
    node_dir = NodeDirectory(directory.root)
    if config.postgresql_port != OFF:
        find_postgresql()
    if token and not directory.exists():
        parsed = Token.parse(token.read())
        directory.initialise(config)
        print_progress("contacting the cluster to join it")
        output(f"joined as {(await asyncio.to_thread(join, config, directory, parsed, own)).machine}")
    fresh = not directory.exists()
    password = config.read_admin_password() if fresh else ""
    if not fresh and is_recovery_unfinished(directory):
        raise ConfigError("a forced recovery was interrupted: repeat `aurora-mysql machine recover --accept-data-loss`")
    is_first_node = bool(own.address) and not node_dir.exists
    if token and not node_dir.exists:
        raise ConfigError(f"{directory.root} already contains another cluster: join with an empty data directory")
    if is_first_node:
        check_address(config, own.address)
    elif node_dir.exists:
        node_dir.check_member()
        check_etcd(config)
        listen_address(node_dir.own_machine.address)  # resolved once, before the supervisor's loop needs it
    elif own != NodeOptions():
        raise ConfigError("--name, --zone and --region apply only to multi-machine clusters: add --address or --join")
    state = directory.initialise(config) if fresh else directory.load(config)
    if cluster_id and fresh:
        state.cluster_id = cluster_id
    if cluster_id and not state.members:
        state.instance_prefix = own.name  # as after it has been emptied and has joined again
    root, keyring = _obtain_root_key(config, directory, state, fresh=fresh)
    directory.prepare_run()
    directory.restrict_external_paths(state)
    directory.lock_supervisor().close()
    choose_ports(config, state)
    if (is_first_node or node_dir.exists) and not state.members and readers is None and "readers" not in config.said:
        readers = 0  # readers run on the other machines
    if not keep_instances:
        plan_members(config, state, readers=readers, last_tiers=read_configured_tiers(directory))
    _check_ports(config, directory, state)
    _check_socket(config, directory, state)
    _check_disk_cache(config, directory)
    is_running = any(directory.find_process(name) for name in (GATEWAY, *(spec.id for spec in state.members)))
    choose_postgresql_ports(config, directory, state, is_running=is_running)
    if note := choose_routing_port(config, directory, state):
        print_progress(note)
    _start_logging(config, directory, root)
    state.medium.claim(state.cluster_id)
    if fresh:
        output(f"new cluster in {directory.root}")
        state.initial_settings = config.select_initial()
        directory.save_password(password, root)
        if keyring is not None:
            open_keyrings(directory).write(keyring)
        make_volume(directory, state)
    elif (
        make_volume is create_volume
        and not node_dir.exists
        and not any(directory.find_process(spec.id) for spec in state.members)
    ):
        check_volume(directory, state)
    directory.save(state)
    UnfinishedAttempt(directory).finish()
    if is_first_node:
        bootstrap_first_node(config, directory, state, own)
    if fresh and not password:
        where = "`aurora-mysql key admin-password` shows it again" if root else f"kept in {directory.password_path}"
        output(f"administrator: {config.admin_user}, password: {directory.password(root)} ({where})")
    return state, root, is_first_node


def _prepare_resume(config: ClusterConfig, paused: PausedState) -> tuple[ClusterState, RootKey | None]:
    """Return the state and the key of a paused cluster. Without its key, it stays paused and its clients are dropped.

    This process has the ports already, and a bucket that is down must not keep the clients out.
    """
    directory = DataDir(config.data_dir)
    state = directory.load(replace(config, name=directory.load().name))  # the file may be ahead in a rename
    try:
        root = unlock_cluster(directory, state, key=config.encryption_key)
    except AuroraError as error:
        _start_logging(config, directory, None)
        log.error("the cluster stays paused: %s", error)
        paused.status["encryption"] |= {"state": INACCESSIBLE, "reason": str(error)}
        forks = ForkServer(paused.module)
        forks.adopt(*paused.fork_server)
        forks.close()
        paused.fork_server = []
        for held in (paused.control, *paused.listeners):
            while held.clients:
                os.close(held.clients.pop())
        paused.pause()
    _start_logging(config, directory, root)
    return state, root


def _start_logging(config: ClusterConfig, directory: DataDir, root: RootKey | None) -> None:
    stream = directory.log("supervisor").open("a", buffering=1)
    log_file = LogFile(directory.log("supervisor"), stream, (stream.fileno(),), max_bytes=config.log_bytes)
    set_up_logging("supervisor", config.log_level, log_file, confidential=root is not None)
    # Errors need the operator's attention, so they also go to the terminal.
    errors = logging.StreamHandler(sys.stderr)
    errors.setLevel(logging.ERROR)
    logging.getLogger().addHandler(errors)
    if root is not None:
        disable_core_dumps()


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


def _obtain_root_key(
    config: ClusterConfig, directory: DataDir, state: ClusterState, *, fresh: bool
) -> tuple[RootKey | None, Keyring | None]:
    """Return the root key, and its keyring if the key is new. A new key's id is recorded in `state`.

    Raises:
        KeyUnavailableError: the key is unavailable.
        ConfigError: encryption was requested for an existing unencrypted cluster.
    """
    if not fresh:
        if config.encrypted and not state.root_key_id:
            raise ConfigError(
                f"{directory.root} is not encrypted, and encryption can only be enabled on a new cluster. Start"
                " it without --encrypted and without a key; or make an encrypted copy of a snapshot (`aurora-mysql"
                " snapshot copy NAME NEW --encrypted --key ...`), and restore it"
            )
        return unlock_cluster(directory, state, key=config.encryption_key), None
    if not config.encrypted:
        return None, None
    root, keyring = make_key(directory.root, config.encryption_key)
    state.root_key_id = root.id
    return root, keyring


def _check_disk_cache(config: ClusterConfig, directory: DataDir) -> None:
    instances = directory.root / "instances"
    try:
        if config.disk_cache_bytes:
            check_holes(instances if instances.is_dir() else directory.root)
    except OSError as error:
        if error.errno == errno.EOPNOTSUPP:
            raise ConfigError(f"[engine] disk_cache_bytes needs a file system with holes, unlike {instances}") from None
        log.warning("the file system of %s was not checked for holes: %s", instances, error)


def _check_socket(config: ClusterConfig, directory: DataDir, state: ClusterState) -> None:
    if not config.socket or any(directory.find_process(spec.id) for spec in state.members):
        return  # a writer that has outlived its supervisor still has the socket
    try:
        check_socket_path(Path(config.socket))
    except OSError as error:
        raise ConfigError(f"[endpoints] socket {config.socket} can't be used: {error.strerror}") from None


def _check_ports(config: ClusterConfig, directory: DataDir, state: ClusterState) -> None:
    """Raise ConfigError if a port is in use, unless one of this cluster's running processes holds it."""
    used = {(config.host, state.port): "cluster endpoint", (config.reader_host, state.reader_port): "reader endpoint"}
    for spec in state.members:
        other = used.setdefault((spec.host, spec.port), spec.id)
        if other != spec.id:
            address = format_endpoint(spec.host, spec.port)
            raise ConfigError(f"{other} and {spec.id} are both {address}: give each its own in an [[instance]] table")
    alive = [spec for spec in state.members if directory.find_process(spec.id) is not None]
    if not alive and directory.find_process(GATEWAY) is None:
        check_free(config.host, state.port, "cluster endpoint")
        check_free(config.reader_host, state.reader_port, "reader endpoint")
    for spec in state.members:
        if spec not in alive:
            check_free(spec.host, spec.port, f"instance {spec.id}")
            if config.metrics_port:
                check_free(config.metrics_host, spec.metrics_port, f"metrics of {spec.id}")
