"""The CloudWatch actions that read metrics."""

from __future__ import annotations

import asyncio
import math
import re
import time

from aurora_mysql.manager.api.scalars import to_datetime
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import SortKey, paginate
from aurora_mysql.manager.services.cloudwatch.definitions import NAMESPACE, UNITS
from aurora_mysql.manager.services.cloudwatch.history import RETENTION_S, Periods
from aurora_mysql.manager.services.cloudwatch.parameters import check_choice, check_period, check_statistic
from aurora_mysql.manager.services.cloudwatch.repository import MetricRepository
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.tables.clusters import ClusterRecord
from aurora_mysql.manager.tables.document import select_fields
from aurora_mysql.manager.tables.monitoring import MetricSelector

# Every machine keeps the history, so that it is complete whichever manager leads.
SERVICE = Service("cloudwatch", machine_tasks=[lambda manager: manager.get_component(MetricRepository).keep_sampling()])

MAX_STATISTICS_POINTS, MAX_QUERIES, MAX_PAGE_POINTS = 1440, 500, 30_000
#: A page of GetMetricData ends with the query that exceeds this time.
_PAGE_TIME_S = 2.0
_LISTED_S, _RECENTLY_ACTIVE_S = 14 * 86400, 3 * 3600
_NEWEST_FIRST = "TimestampDescending"


async def _delete_history(manager: Manager, cluster: ClusterRef, _: ClusterRecord) -> None:
    await asyncio.to_thread(manager.get_component(MetricRepository).get_history(cluster).delete)


hooks.BEFORE_DELETE.append(_delete_history)


@SERVICE.action("ListMetrics", "Namespace MetricName Dimensions NextToken RecentlyActive")
async def list_metrics(call: Call) -> Params:
    params = call.params
    check_choice("RecentlyActive", params.get("RecentlyActive", "PT3H"), ("PT3H",))
    since_s = time.time() - (_RECENTLY_ACTIVE_S if "RecentlyActive" in params else _LISTED_S)
    filters = {item["Name"]: item.get("Value") for item in params.get("Dimensions", ())}
    metrics = [
        {"Namespace": NAMESPACE, "MetricName": name, "Dimensions": [{"Name": n, "Value": v} for n, v in dimensions]}
        for name, dimensions in await call.manager.get_component(MetricRepository).list_metrics(since_s)
        if params.get("Namespace", NAMESPACE) == NAMESPACE
        and params.get("MetricName", name) == name
        and all(any(n == wanted and value in (None, v) for n, v in dimensions) for wanted, value in filters.items())
    ]
    return paginate(params, "Metrics", metrics, _build_sort_key, token="NextToken")


def _build_sort_key(metric: Params) -> SortKey:
    return metric["MetricName"], *(text for item in metric["Dimensions"] for text in (item["Name"], item["Value"]))


@SERVICE.action("GetMetricStatistics", "Namespace MetricName Dimensions StartTime EndTime Period Statistics Unit")
async def get_metric_statistics(call: Call) -> Params:
    params = call.params
    if not params.get("Statistics"):
        raise ApiError("InvalidParameterCombination", "Statistics must name at least one statistic.")
    for statistic in params["Statistics"]:
        check_statistic(statistic)
    periods = _plan_periods(params, params["Period"])
    count = (to_datetime(params["EndTime"]) - to_datetime(params["StartTime"])).total_seconds() // periods.period_s
    if count > MAX_STATISTICS_POINTS:
        message = f"The request covers {count:.0f} periods, and the limit is {MAX_STATISTICS_POINTS}."
        raise ApiError("InvalidParameterCombination", f"{message} Use a longer Period or a shorter time range.")
    summaries = await call.manager.get_component(MetricRepository).read(select_fields(MetricSelector, params), periods)
    points = [
        {"Timestamp": start_s, "Unit": UNITS[params["MetricName"]]}
        | {statistic: summary.compute(statistic) for statistic in params["Statistics"]}
        for start_s, summary in sorted(summaries.items())
    ]
    return {"Label": params["MetricName"], "Datapoints": points}


@SERVICE.action("GetMetricData", "MetricDataQueries StartTime EndTime NextToken ScanBy MaxDatapoints")
async def get_metric_data(call: Call) -> Params:
    """Answer the queries in their order. A token has the query to continue with, and its last returned time."""
    params, repository = call.params, call.manager.get_component(MetricRepository)
    queries = _check_queries(params)
    check_choice("ScanBy", params.get("ScanBy", _NEWEST_FIRST), (_NEWEST_FIRST, "TimestampAscending"))
    sign = -1 if params.get("ScanBy", _NEWEST_FIRST) == _NEWEST_FIRST else 1
    if (token := re.fullmatch(r"([0-9]{1,3})(?::([0-9]{1,12}))?", params.get("NextToken") or "0")) is None:
        raise ApiError("InvalidNextToken", "NextToken is not a value that an earlier response returned.")
    first, after = int(token[1]), sign * int(token[2]) if token[2] else -math.inf
    room = max(1, min(params.get("MaxDatapoints") or MAX_PAGE_POINTS, MAX_PAGE_POINTS))
    deadline_s, results, next_token = time.monotonic() + _PAGE_TIME_S, list[Params](), None
    for index, query in enumerate(queries[first:], first):
        if results and (not room or time.monotonic() > deadline_s):
            next_token = str(index)
            break
        stat = query["MetricStat"]
        summaries = await repository.read(
            select_fields(MetricSelector, stat | stat["Metric"]), _plan_periods(params, stat["Period"])
        )
        times = sorted((t for t in summaries if index > first or sign * t > after), reverse=sign < 0)
        page = times[:room]
        room -= len(page)
        results.append(
            {
                "Id": query["Id"],
                "Label": query.get("Label", stat["Metric"].get("MetricName", "")),
                "Timestamps": page,
                "Values": [summaries[start_s].compute(stat["Stat"]) for start_s in page],
                "StatusCode": "Complete" if len(page) == len(times) else "PartialData",
            }
        )
        if len(page) < len(times):
            next_token = f"{index}:{page[-1]}"
            break
    return {"MetricDataResults": results, "Messages": [], "NextToken": next_token}


def _check_queries(params: Params) -> list[Params]:
    """Return the queries whose data is wanted. Raises InvalidParameter."""
    queries = params["MetricDataQueries"]
    if not 0 < len({query["Id"] for query in queries}) == len(queries) <= MAX_QUERIES:
        raise InvalidParameter(f"MetricDataQueries must have 1 to {MAX_QUERIES} queries with different ids.")
    for query in queries:
        if "MetricStat" not in query or query.get("Expression") or query.get("AccountId"):
            raise InvalidParameter("Each query needs a MetricStat. Expression and AccountId are not supported.")
        check_statistic(query["MetricStat"]["Stat"])
        check_period(query["MetricStat"]["Period"])
    return [query for query in queries if query.get("ReturnData", True)]


def _plan_periods(params: Params, period_s: int) -> Periods:
    """Return the periods of a request. The start is rounded down to the finest resolution that still has it."""
    check_period(period_s)
    start_s, end_s = (to_datetime(params[name]).timestamp() for name in ("StartTime", "EndTime"))
    if start_s >= end_s:
        raise InvalidParameter("StartTime must be before EndTime.")
    steps_s = [step_s for step_s in RETENTION_S if step_s >= 60 and period_s % step_s == 0] or [period_s]
    age_s = time.time() - start_s
    step_s = next((step_s for step_s in steps_s if age_s <= RETENTION_S.get(step_s, 0)), steps_s[-1])
    return Periods(int(start_s // step_s * step_s), math.ceil(end_s), period_s)
