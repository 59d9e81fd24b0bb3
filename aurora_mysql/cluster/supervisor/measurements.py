"""The supervisor's request `measure`: the load and the counters of every instance, for CloudWatch and auto scaling."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Iterable

from aurora_mysql.cluster.fleet.peers import Peer
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc
from aurora_mysql.cluster.process.measurement import InstanceCounters, Measurement
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.util.system_cpus import read_cpu_limit
from aurora_mysql.util.system_memory import available_bytes

log = logging.getLogger(__name__)

_INSTANCE_TIMEOUT_S, _PEER_TIMEOUT_S = 1.0, 2.0


async def measure_instances(members: Iterable[InstanceHandle], peers: Iterable[Peer] = ()) -> dict[str, Measurement]:
    """Return the measurements of the running instances among `members` and on the machines `peers`, by id."""
    free_bytes = await asyncio.to_thread(available_bytes)
    parts = await asyncio.gather(
        *(_measure_member(member, free_bytes) for member in members),
        *(_measure_peer(peer) for peer in peers),
    )
    return {instance_id: measurement for part in parts for instance_id, measurement in part.items()}


async def _measure_member(member: InstanceHandle, free_bytes: int) -> dict[str, Measurement]:
    process = member.process
    reported: InstanceCounters = {}
    if member.control is not None and member.is_responsive:
        try:
            reported = await member.control.call(InstanceRpc.measure(), timeout_s=_INSTANCE_TIMEOUT_S)
        except ControlError as error:
            log.debug("%s did not report its counters: %s", member.id, error)
    usage = None if process is None or process is not member.process else process.read_usage()
    if usage is None:
        return {}
    status = member.status()
    if "vcpus" in reported:
        reported["vcpus"] = min(reported["vcpus"], read_cpu_limit())
    measurement: Measurement = {
        "pid": status["pid"],
        "role": status["role"],
        "state": status["state"],
        "lag_ms": status["lag_ms"],
        "clock_s": time.monotonic(),
        "cpu_s": usage[0],
        "memory_bytes": usage[1],
        "free_memory_bytes": free_bytes,
        **reported,
    }
    return {member.id: measurement}


async def _measure_peer(peer: Peer) -> dict[str, Measurement]:
    try:
        return await peer.call(SupervisorRpc.measure(local=True), _PEER_TIMEOUT_S)
    except ControlError as error:
        log.debug("a machine did not report its measurements: %s", error)
        return {}
