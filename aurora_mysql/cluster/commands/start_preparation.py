"""Create, join or check a data directory before its supervisor runs, and open its key and its log."""

from __future__ import annotations

import asyncio
import errno
import logging
import os
import sys
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from aurora_mysql.cluster.bootstrap.unfinished import UnfinishedAttempt
from aurora_mysql.cluster.commands.start_progress import print_progress
from aurora_mysql.cluster.fleet import region_split
from aurora_mysql.cluster.fleet.etcd import check_etcd
from aurora_mysql.cluster.fleet.forced_recovery import is_recovery_unfinished
from aurora_mysql.cluster.fleet.join import (
    Admission,
    NodeOptions,
    Token,
    bootstrap_first_node,
    check_address,
    check_no_manager_state,
    install_response,
    request_admission,
)
from aurora_mysql.cluster.fleet.region_join import adapt_config, install_guards, install_region, without_other_bucket
from aurora_mysql.cluster.fleet.release_check import check_other_machines
from aurora_mysql.cluster.fleet.sidecars import GATEWAY
from aurora_mysql.cluster.fleet.token_source import TokenSource
from aurora_mysql.cluster.fork_server import ForkServer
from aurora_mysql.cluster.process.log_file import LogFile
from aurora_mysql.cluster.process.logs import set_up_logging
from aurora_mysql.cluster.process.paused_state import PausedState
from aurora_mysql.cluster.state.admin_password import choose_admin_password
from aurora_mysql.cluster.state.cluster_key import make_key, open_keyrings, unlock_cluster
from aurora_mysql.cluster.state.config import OFF, ClusterConfig
from aurora_mysql.cluster.state.config_checks import check_postgresql_parameters
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.cluster.state.instance_list import check_free, choose_ports, plan_members, read_configured_tiers
from aurora_mysql.cluster.state.postgresql_ports import choose_postgresql_ports
from aurora_mysql.cluster.state.process_versions import check_machine
from aurora_mysql.cluster.state.replaced_keys import find_successor, read_replacements
from aurora_mysql.cluster.state.routing_port import choose_routing_port
from aurora_mysql.cluster.supervisor.key_policy import INACCESSIBLE
from aurora_mysql.encryption.core_dumps import disable_core_dumps
from aurora_mysql.encryption.keyring import Keyring
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import AuroraError, ConfigError, QuorumLostError
from aurora_mysql.network.addresses import listen_address
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.storage.chunks.object_store import ClaimUnansweredError
from aurora_mysql.storage.quorum.layout import default_layout
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.storage.volume.volume import create_volume as format_copies
from aurora_mysql.util.addresses import format_endpoint
from aurora_mysql.util.postgresql_programs import find_postgresql
from aurora_mysql.util.sparse_files import check_holes
from aurora_mysql.util.unix_sockets import check_socket_path

log = logging.getLogger(__name__)

CreateVolume = Callable[[DataDir, ClusterState], None]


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


async def prepare_directory(
    config: ClusterConfig,
    readers: int | None,
    make_volume: CreateVolume,
    output: Callable[[str], None],
    own: NodeOptions,
    token: TokenSource,
    keep_instances: bool = False,
    cluster_id: str = "",
    admission: Admission | None = None,
) -> tuple[ClusterState, RootKey | None, bool]:
    """Create, join or check the data directory. A peer that founds the cluster gives the `cluster_id` for a new one.

    With `admission`, or a token for another region, the new cluster becomes a region of an existing global database.

    Returns:
        The cluster state, the root key, and whether this call enabled multi-machine mode.
    """
    directory = DataDir(config.data_dir)
    node_dir = NodeDirectory(directory.root)
    check_machine(directory)
    check_postgresql_parameters(config)
    if config.postgresql_port != OFF:
        find_postgresql()
    is_new_directory = not directory.exists()
    if not is_new_directory and region_split.is_pending(directory):
        region_split.finish(directory, config.encryption_key)
    if not is_new_directory:
        _check_region_settings(config, node_dir)
    if token and is_new_directory:
        parsed = Token.parse(token.read())
        directory.initialise(config)
        print_progress("contacting the cluster to join it")
        check_no_manager_state(directory)
        admission = await asyncio.to_thread(request_admission, config, parsed, own)
        if not admission.founds_region:
            install_response(config, directory, admission.response, admission.key)
        output(f"joined as {admission.response['name']}")
    if admission is not None and not admission.founds_region:
        admission = None
    config = adapt_config(config, admission) if admission else without_other_bucket(config, node_dir.regions)
    fresh = not directory.exists()
    configured_password = config.read_admin_password() if fresh else ""
    password = choose_admin_password(config, configured_password, config.load_password_policy()) if fresh else ""
    if admission is not None:  # the primary's accounts apply
        configured_password = password = admission.response["founding"]["password"]
    if not fresh and is_recovery_unfinished(directory):
        raise ConfigError("a forced recovery was interrupted: repeat `aurora-mysql machine recover --accept-data-loss`")
    is_first_node = bool(own.address) and not node_dir.exists and admission is None
    if token and not node_dir.exists and admission is None:
        raise ConfigError(f"{directory.root} already contains another cluster: join with an empty data directory")
    if token and not is_new_directory:
        output(f"the join token is not used, because {directory.root} already belongs to a cluster")
    if is_first_node:
        check_address(config, own.address)
    elif node_dir.exists:
        node_dir.check_member()
        if config.machine_region not in ("", region := node_dir.own_machine.region):
            raise ConfigError(f'this machine is in region {region}, so [machines] region must be "{region}"')
        check_etcd(config)
        listen_address(node_dir.own_machine.address)  # resolved once, before the supervisor's loop needs it
    elif admission is None and own not in (NodeOptions(), NodeOptions(region=config.machine_region)):
        raise ConfigError("--name, --zone and --region apply only to multi-machine clusters: add --address or --join")
    state = directory.initialise(config) if fresh else directory.load(config)
    # A format is required only once every machine has release 0.6 or later.
    if node_dir.exists and not state.formats.required and directory.token_path.exists():
        await check_other_machines(node_dir, directory.token())
    if cluster_id and fresh:
        state.cluster_id = cluster_id
    if cluster_id and not state.members:
        state.instance_prefix = own.name  # as after it has been emptied and has joined again
    if admission is not None:
        state.instance_prefix = admission.response["name"]
    root, keyring = _obtain_root_key(config, directory, state, fresh=fresh)
    directory.prepare_run()
    directory.restrict_external_paths(state)
    directory.lock_supervisor().close()
    choose_ports(config, state)
    is_multi_node = is_first_node or node_dir.exists or admission is not None
    if is_multi_node and not state.members and readers is None and "readers" not in config.said:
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
    _claim_bucket(state, is_new=is_new_directory)
    if fresh:
        output(f"new cluster in {directory.root}")
        state.initial_settings = config.select_initial()
        if password or admission is None:
            directory.save_password(password, root)
        if keyring is not None:
            open_keyrings(directory).write(keyring)
        make_volume(directory, state)
        if admission is not None:
            install_guards(directory, root, admission)
            install_region(directory, state, root, admission)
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
    if fresh and not configured_password and admission is None:
        where = "`aurora-mysql key admin-password` shows it again" if root else f"kept in {directory.password_path}"
        output(f"administrator: {config.admin_user}, password: {directory.password(root)} ({where})")
    return state, root, is_first_node


def prepare_resume(config: ClusterConfig, paused: PausedState) -> tuple[ClusterState, RootKey | None]:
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


def _claim_bucket(state: ClusterState, *, is_new: bool) -> None:
    """Claim the bucket's path. An existing directory has done so before, and starts even if the bucket fails now.

    That is as safe as running through an outage: the writer compares the bucket's owner and history before it uploads.
    """
    try:
        state.medium.claim(state.cluster_id)
    except ClaimUnansweredError as error:
        if is_new:
            raise
        warning = f"{error}. The cluster starts, but nothing is backed up until the bucket works again"
        log.warning("%s", warning)
        print_progress(f"aurora-mysql: warning: {warning}")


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
    root, keyring = make_key(directory.root, find_successor(read_replacements(directory), config.encryption_key))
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


def _check_region_settings(config: ClusterConfig, node_dir: NodeDirectory) -> None:
    """Don't let the operator take an existing, independent cluster for the secondary that they have asked for."""
    if node_dir.regions is not None or (node_dir.exists and node_dir.roster.list_unconverted()):
        return
    if config.primary_peers:
        raise ConfigError(
            f"{config.data_dir} contains a cluster that is not a secondary: use an empty data directory, or remove"
            " [machines] primary_peers"
        )
