"""The actions of Performance Insights. An instance is named by its DbiResourceId."""

from __future__ import annotations

import operator
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Final

from aurora_mysql.cluster.state.managed_overrides import LOAD
from aurora_mysql.load_history.summary import MAX_RETENTION_S, Grid
from aurora_mysql.manager.core.clusters import INSTANCES, ClusterRef
from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.pi.access import READ_DETAILS, READ_HISTORIES, read_histories, read_local_histories
from aurora_mysql.manager.services.pi.dimensions import GROUPS, Grouping, check_filter
from aurora_mysql.manager.services.pi.local_reads import find_example, read_extremes, read_keys, read_series
from aurora_mysql.manager.services.rds.records import get_process_id, list_visible_instances

SERVICE = Service("pi")
READ_HISTORIES.register(SERVICE, read_local_histories)
READ_DETAILS.register(SERVICE, read_local_histories)

_DAY_S = 86400
_PERIODS_S = (1, 60, 300, 3600, _DAY_S)
#: A request without a period gets the shortest one with at most this many points.
_USUAL_POINTS = 300
#: The limits of one series, and of all series of a response.
MAX_POINTS, MAX_RESPONSE_POINTS = 3600, 100_000
_DEFAULT_KEYS, _MAX_KEYS, _MAX_QUERIES = 10, 25, 15
#: Every active session is sampled, so the two metrics are equal.
_METRICS = {"db.load": "Average active sessions", "db.sampledload": "Average active sessions that were sampled"}
_STATISTICS = ("avg", "min", "max", "sum", "sample_count")
_METRIC_TYPES = ("os", "db", "db.sql.stats", "db.sql_tokenized.stats")
_TARGET = "ServiceType Identifier"


def _derive_retention(manager: Manager, cluster: ClusterRef) -> dict[str, float] | None:
    """Return the seconds for which each instance keeps its history. Its own period overrides the cluster's."""
    member: Final = "PerformanceInsightsRetentionPeriod"
    periods_s: dict[str, float] = {}
    for record in list_visible_instances(manager.document, cluster.identifier):
        days = record["attributes"].get(member) or cluster.attributes.get(member) or 0
        if days > 0:
            periods_s[get_process_id(record)] = min(days * _DAY_S, MAX_RETENTION_S)
    return periods_s or None


SERVICE.add_settings(LOAD, _derive_retention)


def _name_resource(call: Call) -> Iterator[str]:
    yield call.manager.format_arn("pi", f"metrics/rds/{call.params['Identifier']}")


def _find_instance(call: Call) -> tuple[ClusterRef, str]:
    """Return the cluster and the name of the request's instance, which must have Performance Insights turned on."""
    if call.params["ServiceType"] != "RDS":
        raise InvalidParameter("ServiceType must be RDS.")
    identifier = call.params["Identifier"]
    for record in call.manager.document[INSTANCES].values():
        attributes = record["attributes"]
        if attributes.get("DbiResourceId") == identifier:
            cluster, name = call.manager.clusters[attributes["DBClusterIdentifier"]], attributes["DBInstanceIdentifier"]
            if not any(it.get("PerformanceInsightsEnabled") for it in (attributes, cluster.attributes)):
                message = f"Performance Insights is off for {name}. Modify it with EnablePerformanceInsights."
                raise ApiError("NotAuthorizedException", message)
            return cluster, name
    raise InvalidParameter(f"No instance has the DbiResourceId {identifier[:100]!r}.")


async def _read_instance[R](call: Call, read: Callable[[ClusterRef, str], Awaitable[list[R]]]) -> R:
    """Call `read` with the requested instance's cluster and process id, and return the answer of its machine."""
    cluster, instance = _find_instance(call)
    if not (results := await read(cluster, cluster.get_process_id(instance))):
        message = f"{instance} has no history yet, or its machine does not answer."
        raise ApiError("InternalServiceError", message, status=500)
    return results[0]


async def _read_series(
    call: Call, grid: Grid, wanted: Mapping[str, str], group: Grouping | None, statistic: str
) -> list[tuple[dict[str, str] | None, list[float]]]:
    if statistic in ("min", "max"):
        return await _read_instance(
            call,
            lambda cluster, instance: read_histories(
                call.manager,
                cluster,
                read_extremes,
                instance=instance,
                steps=grid,
                wanted=wanted,
                group=group,
                is_max=statistic == "max",
            ),
        )
    averages = await _read_instance(
        call,
        lambda cluster, instance: read_histories(
            call.manager, cluster, read_series, instance=instance, steps=grid, wanted=wanted, group=group
        ),
    )
    counts = list(map(float, grid.lengths_s))  # there is one sample in each second
    if statistic == "sum":
        return [(dimensions, list(map(operator.mul, points, counts, strict=False))) for dimensions, points in averages]
    return [(dimensions, counts) for dimensions, _ in averages] if statistic == "sample_count" else averages


def _check_metric(name: str, statistics: Sequence[str] = ("avg",)) -> None:
    known = [f"{metric}.{statistic}" for metric in _METRICS for statistic in statistics]
    if name not in known:
        raise InvalidParameter(f"The metrics are {', '.join(known)}.")


def _parse_grouping(group: Params) -> Grouping:
    if group.get("Limit", 0) > _MAX_KEYS:
        raise InvalidParameter(f"Limit must be between 1 and {_MAX_KEYS}.")
    return Grouping.parse(group["Group"], group.get("Dimensions", ()), group.get("Limit", _DEFAULT_KEYS))


def _choose_grid(params: Params, *, limits_points: bool) -> Grid:
    now_s = time.time()
    start_s, end_s = params["StartTime"].timestamp(), params["EndTime"].timestamp()
    if start_s >= min(end_s, now_s):
        raise InvalidParameter("StartTime must be earlier than EndTime, and in the past.")
    start_s, end_s = max(start_s, now_s - MAX_RETENTION_S), min(end_s, now_s)
    usual_s = next((period_s for period_s in _PERIODS_S if end_s - start_s <= period_s * _USUAL_POINTS), _DAY_S)
    period_s = params.get("PeriodInSeconds", usual_s)
    if period_s not in _PERIODS_S:
        raise InvalidParameter(f"PeriodInSeconds must be one of {', '.join(map(str, _PERIODS_S))}.")
    if end_s - start_s > period_s * MAX_POINTS:
        if limits_points:
            raise InvalidParameter(f"A series has at most {MAX_POINTS} points. Choose a longer PeriodInSeconds.")
        period_s = usual_s
    return Grid.align(start_s, end_s, period_s, now_s)


def _describe_range(grid: Grid) -> Params:
    return {"AlignedStartTime": grid.start_s, "AlignedEndTime": grid.times_s[-1] + grid.step_s}


@SERVICE.action(
    "GetResourceMetrics",
    f"{_TARGET} MetricQueries StartTime EndTime PeriodInSeconds PeriodAlignment MaxResults",
    _name_resource,
)
async def get_resource_metrics(call: Call) -> Params:
    params, grid = call.params, _choose_grid(call.params, limits_points=True)
    alignment = params.get("PeriodAlignment", "END_TIME")
    if alignment not in ("START_TIME", "END_TIME"):
        raise InvalidParameter("PeriodAlignment must be START_TIME or END_TIME.")
    queries = [
        (query, _parse_grouping(query["GroupBy"]) if "GroupBy" in query else None) for query in params["MetricQueries"]
    ]
    for query, _ in queries:
        _check_metric(query["Metric"], _STATISTICS)
        check_filter(query.get("Filter", {}))
    series_count = sum(1 + (0 if grouping is None else grouping.limit) for _, grouping in queries)
    if len(queries) > _MAX_QUERIES or series_count * len(grid.times_s) > MAX_RESPONSE_POINTS:
        raise InvalidParameter(f"A request has at most {_MAX_QUERIES} queries and {MAX_RESPONSE_POINTS} points in all.")
    times_s = [time_s + grid.step_s * (alignment == "END_TIME") for time_s in grid.times_s]
    metrics = []
    for query, grouping in queries:
        statistic = query["Metric"].rpartition(".")[2]
        for dimensions, values in await _read_series(call, grid, query.get("Filter", {}), grouping, statistic):
            points = [{"Timestamp": time_s, "Value": value} for time_s, value in zip(times_s, values, strict=True)]
            metrics.append({"Key": {"Metric": query["Metric"], "Dimensions": dimensions}, "DataPoints": points})
    return {**_describe_range(grid), "Identifier": params["Identifier"], "MetricList": metrics}


@SERVICE.action(
    "DescribeDimensionKeys",
    f"{_TARGET} StartTime EndTime Metric PeriodInSeconds GroupBy PartitionBy Filter MaxResults",
    _name_resource,
)
async def describe_dimension_keys(call: Call) -> Params:
    params, grid = call.params, _choose_grid(call.params, limits_points=False)
    _check_metric(params["Metric"])
    check_filter(wanted := params.get("Filter", {}))
    group = _parse_grouping(params["GroupBy"])
    partition = _parse_grouping(params["PartitionBy"]) if "PartitionBy" in params else None
    keys = await _read_instance(
        call,
        lambda cluster, instance: read_histories(
            call.manager,
            cluster,
            read_keys,
            instance=instance,
            steps=grid,
            wanted=wanted,
            group=group,
            partition=partition,
        ),
    )
    return {**_describe_range(grid), **keys}


@SERVICE.action("GetDimensionKeyDetails", f"{_TARGET} Group GroupIdentifier RequestedDimensions", _name_resource)
async def get_dimension_key_details(call: Call) -> Params:
    params, dimension = call.params, "db.sql.statement"
    if params["Group"] != "db.sql" or not set(params.get("RequestedDimensions", ())) <= {"statement", dimension}:
        raise InvalidParameter(f"Only the group db.sql has details, in the dimension {dimension}.")
    example = await _read_instance(
        call,
        lambda cluster, instance: read_histories(
            call.manager, cluster, find_example, instance=instance, digest=params["GroupIdentifier"]
        ),
    )
    status = "AVAILABLE" if example else "UNAVAILABLE"
    return {"Dimensions": [{"Dimension": dimension, "Value": example or None, "Status": status}]}


@SERVICE.action("GetResourceMetadata", _TARGET, _name_resource)
async def get_resource_metadata(call: Call) -> Params:
    _find_instance(call)
    return {"Identifier": call.params["Identifier"], "Features": {"SQL_DIGEST_STATISTICS": {"Status": "UNSUPPORTED"}}}


@SERVICE.action("ListAvailableResourceMetrics", f"{_TARGET} MetricTypes MaxResults", _name_resource)
async def list_available_resource_metrics(call: Call) -> Params:
    _find_instance(call)
    if not set(call.params["MetricTypes"]) <= set(_METRIC_TYPES):
        raise InvalidParameter(f"The metric types are {', '.join(_METRIC_TYPES)}.")
    metrics = _METRICS if "db" in call.params["MetricTypes"] else {}
    return {"Metrics": [{"Metric": name, "Description": text, "Unit": "Sessions"} for name, text in metrics.items()]}


@SERVICE.action("ListAvailableResourceDimensions", f"{_TARGET} Metrics MaxResults AuthorizedActions", _name_resource)
async def list_available_resource_dimensions(call: Call) -> Params:
    _find_instance(call)
    for metric in call.params["Metrics"]:
        _check_metric(f"{metric}.avg" if metric in _METRICS else metric, _STATISTICS)
    groups = [
        {"Group": group, "Dimensions": [{"Identifier": f"{group}.{name}"} for name in members]}
        for group, members in GROUPS.items()
    ]
    return {"MetricDimensions": [{"Metric": metric, "Groups": groups} for metric in call.params["Metrics"]]}
