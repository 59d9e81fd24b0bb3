"""Run a read of a cluster's histories of load on every machine."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Concatenate

from aurora_mysql.load_history.summary import Histories, Selection, Summary
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.machine_requests import MachineRequest
from aurora_mysql.manager.services.logs.access import LogReader, ReadRequest
from aurora_mysql.manager.services.logs.local_reads import ClusterLogs
from aurora_mysql.manager.services.pi.local_reads import READS, read_stacks, summarize

READ_HISTORIES = MachineRequest[ReadRequest, Any]("read_load_histories")
#: The manager of release 0.6 sends some reads under this name.
READ_DETAILS = MachineRequest[ReadRequest, Any]("read_load_details")


class _HistoryReader(LogReader):
    """A second reader, so that a long search of the logs doesn't delay a chart."""


async def read_histories[**P, R](
    manager: Manager,
    cluster: ClusterRef,
    read: Callable[Concatenate[Histories, P], R | None],
    *_: P.args,
    **arguments: P.kwargs,
) -> list[R]:
    """Return the results of one of READS on the machines that answer, without any None. Raises ApiError."""
    name = next(name for name, function in READS.items() if function is read)
    results = await READ_HISTORIES.ask_all(manager, (cluster.identifier, name, arguments))
    return [result for result in results if result is not None]


async def read_local_histories(manager: Manager, request: ReadRequest) -> object:
    identifier, read, arguments = request
    if (cluster := manager.clusters.get(identifier)) is None:
        return None

    def run(logs: ClusterLogs) -> object:
        return READS[read](Histories(logs.directory.load_histories, logs.root), **arguments)

    return await manager.get_component(_HistoryReader).run(cluster, run, needs_key=True)


async def summarize_cluster(manager: Manager, cluster: ClusterRef, selection: Selection) -> Summary:
    summary, selection = (
        Summary(selection.grid),
        selection._replace(instance=cluster.get_process_id(selection.instance)),
    )
    for message in await read_histories(manager, cluster, summarize, selection=selection):
        summary.add_message(message)
    summary.instances = set(map(cluster.get_instance_name, summary.instances))
    summary.problems = {cluster.get_instance_name(one): problem for one, problem in summary.problems.items()}
    summary.total.rename_instances(cluster.get_instance_name)
    return summary


async def stack_cluster(
    manager: Manager, cluster: ClusterRef, selection: Selection, field: str, values: Sequence[str]
) -> dict[str, list[float]]:
    """Return the points of the load for each of some values of a field of `Activity`, summed over the machines."""
    selection = selection._replace(instance=cluster.get_process_id(selection.instance))
    stored = [cluster.get_process_id(value) if field == "instance" else value for value in values]
    stacks = {value: [0.0] * len(selection.grid.times_s) for value in values}
    for answer in await read_histories(manager, cluster, read_stacks, selection=selection, field=field, values=stored):
        for value, points in zip(values, answer, strict=True):
            stacks[value] = [own + other for own, other in zip(stacks[value], points, strict=True)]
    return stacks
