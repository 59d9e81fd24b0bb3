"""Assign instance ids and ports, based on the configuration and on earlier choices."""

from __future__ import annotations

import dataclasses
import errno
import json
import random
import socket
import zlib
from collections import deque
from collections.abc import Collection, Mapping

from aurora_mysql.cluster.state.config import MAX_READERS, ClusterConfig, InstanceSpec
from aurora_mysql.cluster.state.config_checks import check_instance
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.roster import ZONES

#: Below the ephemeral range, where an outgoing connection could take a port before its instance listens on it.
_FREE_PORTS = range(10_240, 32_768)
_PORTS_TRIED = 50
#: How to change each endpoint's port. Only `start` has the flags, so `init` and `restart` need the setting.
_PORT_OPTIONS = {
    "cluster endpoint": "`[endpoints] port` in the configuration file, or `aurora-mysql start --port`",
    "reader endpoint": "`[endpoints] reader_port` in the configuration file, or `aurora-mysql start --reader-port`",
    "routing endpoint": "`[endpoints] routing_port` in the configuration file, or `aurora-mysql start --routing-port`",
    "PostgreSQL endpoint": "`[endpoints] postgresql_port`, or `aurora-mysql start --postgresql-port`",
    "PostgreSQL reader endpoint": "`[endpoints] postgresql_reader_port` in the configuration file",
}
#: An instance's file in run/ is named after its id, and these names belong to other files.
RESERVED_IDS = ("supervisor", "config")
#: Ports that are assigned but may not be bound yet.
_reserved_ports: set[int] = set()
#: The sockets that keep other processes from choosing this process's most recent ports.
_port_locks: deque[socket.socket] = deque()
_MAX_PORT_LOCKS = 64


def free_port(host: str) -> int:
    """Return an unused TCP port, a different one on each call. Raises ConfigError if `host` is not a local address."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    for candidate in (*(port for port in random.sample(_FREE_PORTS, _PORTS_TRIED) if port not in _reserved_ports), 0):
        with socket.socket(family, socket.SOCK_STREAM) as sock:
            try:
                sock.bind((host, candidate))
            except OSError as error:
                if error.errno == errno.EADDRINUSE and candidate:
                    continue
                raise ConfigError(f"cannot listen on {host}: {error.strerror}") from None
            port: int = sock.getsockname()[1]
            if try_lock_port(port) or not candidate:
                _reserved_ports.add(port)
                return port
    raise AssertionError("binding port 0 must succeed or raise")


def try_lock_port(port: int) -> bool:
    """Reserve `port` among the clusters on this machine, or return False if another process has reserved it.

    A port is unbound while its instance starts or restarts. The lock is an abstract Unix socket, which belongs to the
    same network namespace as the port and disappears with this process.
    """
    lock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        lock.bind(f"\0aurora-mysql-port-{port}")
    except OSError as error:
        lock.close()
        if error.errno == errno.EADDRINUSE:
            return False
        raise
    _port_locks.append(lock)
    if len(_port_locks) > _MAX_PORT_LOCKS:
        _port_locks.popleft().close()
    return True


def check_free(host: str, port: int, purpose: str) -> None:
    """Raise ConfigError if `host`:`port` can't be bound."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM) as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            sock.bind((host, port))
            sock.listen(1)
        except OSError as error:
            remedy = _PORT_OPTIONS.get(purpose)
            hint = f"; choose another port with {remedy}" if remedy and error.errno == errno.EADDRINUSE else ""
            raise ConfigError(f"cannot listen on {host}:{port} ({purpose}): {error.strerror}{hint}") from None


def next_instance(config: ClusterConfig, members: list[InstanceSpec], prefix: str = "instance") -> InstanceSpec:
    """Return the first configured instance that is not yet a member, or else one with the lowest free number.

    Configured instances apply only to the first machine. Other machines have a different `prefix`.
    """
    taken = {spec.id for spec in members}
    number = 1
    while f"{prefix}-{number}" in taken:
        number += 1
    new = InstanceSpec(f"{prefix}-{number}", config.instance_host, config.instance_port)
    spec = next((spec for spec in config.instances if spec.id not in taken and prefix == "instance"), new)
    return _with_metrics_port(config, _with_port(spec), members)


def prepare_instance(config: ClusterConfig, state: ClusterState, spec: InstanceSpec) -> InstanceSpec:
    """Return a requested instance with its ports. Raises ConfigError if it is invalid or its address is taken."""
    check_instance(spec)
    if spec.id in RESERVED_IDS:
        raise ConfigError(f"instance id {spec.id!r} is reserved")
    taken = {(config.host, state.port), (config.reader_host, state.reader_port)}
    if (spec.host, spec.port) in taken | {(member.host, member.port) for member in state.members}:
        raise ConfigError(f"the cluster already uses {spec.host}:{spec.port}")
    if spec.port:
        check_free(spec.host, spec.port, f"instance {spec.id}")
    return _with_metrics_port(config, _with_port(spec), state.members)


def assign_zone(instance_id: str) -> str:
    """Return the zone under which a single-machine cluster lists an instance. Numbered ids take turns."""
    number = instance_id[len(instance_id.rstrip("0123456789")) :]
    return ZONES[(int(number) - 1 if number else zlib.crc32(instance_id.encode())) % len(ZONES)]


def read_configured_tiers(directory: DataDir) -> dict[str, int]:
    """Return the tiers that the [[instance]] tables had at the last start, or none if they are unknown."""
    try:
        specs = json.loads((directory.run / "config.json").read_text())["instances"]
    except (FileNotFoundError, ValueError):  # the first start, or one that was interrupted
        return {}
    return {spec["id"]: spec["tier"] for spec in specs}


def plan_members(
    config: ClusterConfig,
    state: ClusterState,
    *,
    readers: int | None = None,
    last_tiers: Mapping[str, int] | None = None,
) -> None:
    """Adjust `state.members` to the requested number of readers.

    `readers` (from the command line) takes precedence. Otherwise the configured number applies only if it changed since
    the last start, so that `reader add` and `reader remove` persist. The default never removes a reader. Surplus
    members are removed from the end, except for the last writer. Likewise, a configured tier applies only if it
    differs from `last_tiers`, so that a tier that was changed by request persists.

    Raises:
        ConfigError: the number is out of range.
    """
    reader_count = readers
    if reader_count is None:
        changed = state.readers_configured != config.readers
        reader_count = config.readers if changed or not state.members else len(state.members) - 1
        if state.members and "readers" not in config.said:
            reader_count = max(reader_count, len(state.members) - 1)
    if not 0 <= reader_count <= MAX_READERS:
        raise ConfigError(f"{reader_count} readers: a cluster has 0 to {MAX_READERS}")
    state.readers_configured = config.readers
    configured = {spec.id: spec for spec in config.instances}
    for index, spec in enumerate(state.members):
        if spec.id in configured:
            wanted = configured[spec.id]
            tier = spec.tier if (last_tiers or {}).get(spec.id) == wanted.tier else wanted.tier
            state.members[index] = dataclasses.replace(spec, host=wanted.host, port=wanted.port or spec.port, tier=tier)
        state.members[index] = _with_metrics_port(config, state.members[index], state.members)
    while len(state.members) > reader_count + 1:
        surplus = [spec for spec in state.members if spec.id != state.last_writer]
        state.members.remove(surplus[-1])
    while len(state.members) < reader_count + 1:
        state.members.append(next_instance(config, state.members, state.instance_prefix))


def _with_metrics_port(config: ClusterConfig, spec: InstanceSpec, members: Collection[InstanceSpec]) -> InstanceSpec:
    """Return `spec` with its metrics port if that fits the configuration, or else with an unused one."""
    port, first = spec.metrics_port, config.metrics_port
    possible = range(first, first + MAX_READERS + 1)
    if not config.metrics:
        port = 0
    elif first and port not in possible:
        others = {member.metrics_port for member in members if member.id != spec.id}
        port = next(port for port in possible if port not in others)
    elif not port:
        port = free_port(config.metrics_host)
    return dataclasses.replace(spec, metrics_port=port)


def _with_port(spec: InstanceSpec) -> InstanceSpec:
    return spec if spec.port else dataclasses.replace(spec, port=free_port(spec.host))


def choose_ports(config: ClusterConfig, state: ClusterState) -> None:
    """Set the endpoints' ports in `state`. Port 0 reuses the previous port or picks a free one.

    A port that was picked this way also persists if a later start specifies none.
    """
    _reserved_ports.update((config.port, config.reader_port, state.port, state.reader_port))
    for source in (config, state):
        _reserved_ports.update((source.routing_port, source.postgresql_port, source.postgresql_reader_port))
    _reserved_ports.update(
        port for spec in (*config.instances, *state.members) for port in (spec.port, spec.metrics_port)
    )
    for name, host in (("port", config.host), ("reader_port", config.reader_host)):
        requested: int = getattr(config, name)
        if name in state.chosen_ports and name not in config.said:
            requested = 0
        if not requested and name not in state.chosen_ports:
            state.chosen_ports.append(name)
        elif requested and name in state.chosen_ports:
            state.chosen_ports.remove(name)
        setattr(state, name, requested or getattr(state, name) or free_port(host))
