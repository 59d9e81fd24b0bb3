"""Load what the console's page of the history of load shows."""

from __future__ import annotations

import json
import time
from collections.abc import Mapping
from operator import attrgetter
from typing import NamedTuple
from urllib.parse import urlencode

from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.engine.waits import Wait
from aurora_mysql.load_history.advice import build_plan_request, find_plan_obstacle
from aurora_mysql.load_history.model import OTHER, Statement, rank
from aurora_mysql.load_history.report import build_report
from aurora_mysql.load_history.summary import Grid, Selection, Summary, list_missing
from aurora_mysql.manager.console.access import LIST_SESSIONS, ClusterAccess
from aurora_mysql.manager.console.formatting import parse_time
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.pi.access import stack_cluster, summarize_cluster
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.util.display import compact_digest
from aurora_mysql.util.system_cpus import read_cpu_limit

#: By label, the length of a time range in seconds.
RANGES = {"15 min": 900, "1 hour": 3600, "6 hours": 6 * 3600, "1 day": 86400, "7 days": 7 * 86400}
_MAX_POINTS, _MAX_ROWS = 180, 15
_PLAN_TIMEOUT_S = 5.0
_PARAMETERS = ("range", "from", "to", "instance", "statement", "by")
#: By label, the field of `Activity` by which the chart can be stacked.
_DIMENSIONS = {
    "wait": "wait",
    "statement": "statement",
    "account": "user",
    "host": "host",
    "database": "database",
    "instance": "instance",
}
_MAX_STACKS = 8
_MAX_LABEL_CHARS = 60
#: The number of the grey colour.
_OTHER_NUMBER = 9
_MEASURE_TIMEOUT_S = 3.0
#: A wait's number chooses its colour, which is the same in the chart and in the tables.
_WAIT_NUMBERS: dict[str, int] = {wait: number for number, wait in enumerate(Wait)}


class _Stack(NamedTuple):
    """This is one colour of the chart."""

    label: str
    number: int
    values: list[float]


async def load_history(cluster: ClusterAccess, query: Mapping[str, str]) -> Params:
    cluster.require(LIST_SESSIONS)
    given = {name: query[name] for name in _PARAMETERS if query.get(name)}
    chosen, grid = _choose_range(given)
    selection = Selection(*grid, given.get("instance", ""), given.get("statement", ""))
    summary = await summarize_cluster(cluster.user.manager, cluster.ref, selection)
    statement = summary.total.statements.get(selection.statement)
    dimension = given["by"] if given.get("by") in _DIMENSIONS else "wait"
    stacks = await _list_stacks(cluster, selection, summary, _DIMENSIONS[dimension])

    def link(**changes: str) -> str:
        return f"?{urlencode({name: value for name, value in (given | changes).items() if value})}"

    return {
        "selection": selection,
        "report": build_report(summary.total, _MAX_ROWS),
        "chart": _describe_chart(grid, stacks, await _count_vcpus(cluster, selection.instance)),
        "dimensions": _DIMENSIONS,
        "dimension": dimension,
        "resolution_s": summary.resolution_s,
        "instances": sorted(summary.instances),
        "problems": list_missing(summary, cluster.instance_names),
        "ranges": RANGES,
        "chosen": chosen,
        "link": link,
        "wait_numbers": _WAIT_NUMBERS,
        "statement": statement,
        **({} if statement is None else await _explain(cluster, statement)),
    }


def _choose_range(given: Mapping[str, str]) -> tuple[str, Grid]:
    """Return the label of the range, which is empty if the user has given its times, and its grid."""
    now_s = time.time()
    if "from" not in given:
        label = given["range"] if given.get("range") in RANGES else next(iter(RANGES))
        return label, Grid.choose(now_s - RANGES[label], now_s, _MAX_POINTS, now_s)
    start_s = parse_time(given["from"]).timestamp()
    end_s = parse_time(given["to"]).timestamp() if "to" in given else now_s
    if start_s >= min(end_s, now_s):
        raise InvalidParameter("The range must begin in the past, and before its end.")
    return "", Grid.choose(start_s, end_s, _MAX_POINTS, now_s)


async def _list_stacks(cluster: ClusterAccess, selection: Selection, summary: Summary, field: str) -> list[_Stack]:
    """Return a stack for each wait, or for the largest values of another field and for the rest of the load."""
    if field == "wait" or not summary.points:
        return [
            _Stack(wait, number, summary.points[wait])
            for wait, number in _WAIT_NUMBERS.items()
            if wait in summary.points
        ]
    top = [value for value, _ in rank(summary.total.sum_by(attrgetter(field))) if value != OTHER][:_MAX_STACKS]
    rest = [sum(step) for step in zip(*summary.points.values(), strict=True)]
    # In the order of their names, the stacks keep their colours when their ranks change.
    by_value = await stack_cluster(cluster.user.manager, cluster.ref, selection, field, sorted(top))
    stacks = []
    for number, (value, points) in enumerate(by_value.items()):
        statement = summary.total.statements.get(value) if field == "statement" else None
        label = (value or "(none)") if statement is None else compact_digest(statement.text)
        stacks.append(_Stack(label[:_MAX_LABEL_CHARS] + "…" * (len(label) > _MAX_LABEL_CHARS), number, points))
        rest = [max(0.0, total - own) for total, own in zip(rest, points, strict=True)]
    return [*stacks, _Stack(OTHER, _OTHER_NUMBER, rest)] if round(max(rest), 3) else stacks


async def _count_vcpus(cluster: ClusterAccess, instance: str) -> float:
    """Return the cores that one instance or all can use now, or 0 if they are not running."""
    try:
        measurements = await cluster.ref.measure(_MEASURE_TIMEOUT_S)
    except ControlError:  # a stopped cluster has a history too
        return 0
    vcpus = sum(one.get("vcpus", 0) for name, one in measurements.items() if instance in ("", name))
    spans_machines = NodeDirectory(cluster.ref.directory.root).exists
    return vcpus if spans_machines else min(vcpus, read_cpu_limit())


def _describe_chart(grid: Grid, stacks: list[_Stack], vcpus: float) -> str:
    """Return the JSON that `static/load.js` draws."""
    rounded = [stack._replace(values=[round(value, 3) for value in stack.values])._asdict() for stack in stacks]
    return json.dumps({"times": list(grid.times_s), "step": grid.step_s, "stacks": rounded, "vcpus": vcpus})


async def _explain(cluster: ClusterAccess, statement: Statement) -> Params:
    variables: Params = {"plan_problem": find_plan_obstacle(statement)}
    if variables["plan_problem"] is None:
        request = build_plan_request(statement)
        try:
            variables["plan"] = await cluster.ref.call(
                "supervisor", SupervisorRpc.run_sql(**request), timeout_s=_PLAN_TIMEOUT_S
            )
        except ControlError as error:
            variables["plan_problem"] = f"There is no plan: {error}"
    return variables
