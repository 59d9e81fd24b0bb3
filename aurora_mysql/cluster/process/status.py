"""Build the status document by querying the instances directly, for use when no supervisor is running."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

from aurora_mysql.cluster.process.instance_report import InstanceReport
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc
from aurora_mysql.cluster.process.methods import Request
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError
from aurora_mysql.cluster.process.status_document import Endpoints, InstanceStatus, ProcessStatus, StatusDocument
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.cluster.state.process_versions import list_running
from aurora_mysql.util.addresses import format_endpoint
from aurora_mysql.util.lsn import ZERO_LSN

_TIMEOUT_S = 5.0


def list_endpoints(config: ClusterConfig, state: ClusterState, metrics_ports: Mapping[str, int]) -> Endpoints:
    """Return the addresses for clients and Prometheus. `metrics_ports` has the ports that instances reported, 0 for
    none.

    An instance that has not reported is listed with its assigned port, so that monitoring notices that it is down.
    """
    ports = {spec.id: metrics_ports.get(spec.id, spec.metrics_port) for spec in state.members}
    return {
        "cluster": format_endpoint(config.host, state.port),
        "reader": format_endpoint(config.reader_host, state.reader_port),
        "routing": _format_optional(config.routing_host, state.routing_port),
        "postgresql": _format_optional(config.host, state.postgresql_port),
        "postgresql_reader": _format_optional(config.reader_host, state.postgresql_reader_port),
        "socket": config.socket or None,
        "instances": {spec.id: format_endpoint(spec.host, spec.port) for spec in state.members},
        "metrics": {name: format_endpoint(config.metrics_host, port) for name, port in ports.items() if port},
    }


def list_process_statuses(directory: DataDir) -> list[ProcessStatus]:
    """Return this machine's entries of `processes`. Raises OSError."""
    return [{"name": one.name, "pid": one.pid, "version": one.version} for one in list_running(directory)]


def _format_optional(host: str, port: int) -> str | None:
    return format_endpoint(host, port) if port else None


async def fetch_unsupervised_status(directory: DataDir, config: ClusterConfig, state: ClusterState) -> StatusDocument:
    """Return the status document without a supervisor. It has no backup or encryption details.

    Raises:
        ControlError: no instance is running either.
    """
    running = [spec.id for spec in state.members if directory.find_process(spec.id) is not None]
    if not running:
        raise ControlError(f"nothing is running on {directory.root}")
    answers = await asyncio.gather(*(try_call_process(directory, name, InstanceRpc.status()) for name in running))
    reports = {name: answer for name, answer in zip(running, answers, strict=True) if answer is not None}
    writer = next((name for name, report in reports.items() if report["role"] == "writer"), running[0])
    return {
        "supervisor": False,
        "endpoints": list_endpoints(config, state, {name: report["metrics_port"] for name, report in reports.items()}),
        "instances": [_instance_status(spec.id, spec.id in running, reports.get(spec.id)) for spec in state.members],
        "volume": await try_call_process(directory, writer, InstanceRpc.volume_status()),
        "backup": None,
        "encryption": {"enabled": False},
    }


def _instance_status(name: str, is_running: bool, report: InstanceReport | None) -> InstanceStatus:
    if report is None:
        state = "silent" if is_running else "stopped"
        return {"id": name, "role": "reader", "pid": None, "state": state, "applied_lsn": ZERO_LSN, "lag_ms": None}
    return {
        "id": name,
        "role": report["role"],
        "pid": report["pid"],
        "state": report["state"],
        "applied_lsn": report["applied_lsn"],
        "lag_ms": report["lag_ms"],
        "engine": report.get("engine"),
    }


async def try_call_process[R](
    directory: DataDir, name: str, request: Request[R], timeout_s: float = _TIMEOUT_S
) -> R | None:
    """Send a request to the process `name`. Return None if that fails."""
    process_info = directory.find_process(name)
    if process_info is None:
        return None
    try:
        client = await ControlClient.connect(process_info["control_port"], directory.token())
        try:
            return await client.call(request, timeout_s=timeout_s)
        finally:
            client.close()
    except ControlError:
        return None


async def fetch_readiness(directory: DataDir) -> bool | None:
    """Return whether the supervisor finds this machine ready, or None if the supervisor does not answer."""
    try:
        async with asyncio.timeout(_TIMEOUT_S):  # connecting blocks too once a stalled process's backlog is full
            return await try_call_process(directory, "supervisor", SupervisorRpc.is_ready())
    except TimeoutError:
        return None
