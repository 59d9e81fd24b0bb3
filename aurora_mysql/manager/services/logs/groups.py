"""The CloudWatch Logs actions that read. A log that a cluster exports is a group, with a stream for each instance."""

from __future__ import annotations

import base64
import json
import re
import time
from collections.abc import Callable, Mapping
from typing import Concatenate

from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import SortKey, paginate
from aurora_mysql.manager.services.logs import local_reads
from aurora_mysql.manager.services.logs.access import READ_LOGS, read_local_logs, read_logs
from aurora_mysql.manager.services.logs.local_reads import ClusterLogs
from aurora_mysql.manager.services.logs.pages import Page, merge_pages
from aurora_mysql.manager.services.logs.patterns import parse_pattern
from aurora_mysql.manager.services.logs.records import Group, find_arns, find_group, list_groups
from aurora_mysql.manager.services.logs.stream import Event, Position, Scan
from aurora_mysql.query_logs.batches import MAX_BATCH_EVENTS

SERVICE = Service("logs")
READ_LOGS.register(SERVICE, read_local_logs)

#: Instances write their entries a moment late. A client that follows several streams by time would skip the entries
#: that one instance writes after it has seen newer ones of another, so a search leaves out the newest events.
WRITE_DELAY_MS = 500
_MAX_NUMBER = 1 << 62
_GROUP = "logGroupName logGroupIdentifier"
_BAD_TOKEN = "nextToken is not a value that an earlier response returned."


def _find_group(call: Call) -> Group:
    if ("logGroupName" in call.params) == ("logGroupIdentifier" in call.params):
        raise InvalidParameter("Specify either logGroupName or logGroupIdentifier.")
    return find_group(call)


async def _read_group[**P, R](
    call: Call,
    group: Group,
    read: Callable[Concatenate[ClusterLogs, P], R | None],
    *args: P.args,
    **arguments: P.kwargs,
) -> list[R]:
    if group.cluster is None:
        return []
    return await read_logs(call.manager, group.cluster, read, *args, **arguments)


@SERVICE.action("DescribeLogGroups", "logGroupNamePrefix logGroupNamePattern nextToken limit")
async def describe_log_groups(call: Call) -> Params:
    async def describe(group: Group) -> Params:
        sizes = await _read_group(call, group, local_reads.sum_sizes, kind=group.kind)
        return {
            "logGroupName": group.name,
            "arn": f"{group.arn}:*",
            "logGroupArn": group.arn,
            "storedBytes": sum(sizes),
            "metricFilterCount": 0,
            "logGroupClass": "STANDARD",
            **group.attributes,
        }

    prefix, part = call.params.get("logGroupNamePrefix", ""), call.params.get("logGroupNamePattern", "")
    groups = [g for name, g in sorted(list_groups(call.manager).items()) if name.startswith(prefix) and part in name]
    page = paginate(call.params, "logGroups", groups, lambda group: (group.name,), token="nextToken", limit="limit")
    return page | {"logGroups": [await describe(group) for group in page["logGroups"]]}


@SERVICE.action("DescribeLogStreams", f"{_GROUP} logStreamNamePrefix orderBy descending nextToken limit", find_arns)
async def describe_log_streams(call: Call) -> Params:
    params, group = call.params, _find_group(call)
    order = {"LogStreamName": "logStreamName", "LastEventTime": "lastEventTimestamp"}.get(
        params.get("orderBy", "LogStreamName")
    )
    if order is None:
        raise InvalidParameter("orderBy must be LogStreamName or LastEventTime.")
    prefix = params.get("logStreamNamePrefix", "")
    streams = [
        stream | {"arn": f"{group.arn}:log-stream:{stream['logStreamName']}"}
        for found in await _read_group(call, group, local_reads.describe_streams, kind=group.kind, prefix=prefix)
        for stream in found
    ]

    def build_key(stream: Params) -> SortKey:
        return stream.get(order, 0), stream["logStreamName"]

    descending = params.get("descending", False)
    streams.sort(key=build_key, reverse=descending)
    return paginate(
        params, "logStreams", streams, build_key, is_descending=descending, token="nextToken", limit="limit"
    )


@SERVICE.action("GetLogEvents", f"{_GROUP} logStreamName startTime endTime nextToken limit startFromHead", find_arns)
async def get_log_events(call: Call) -> Params:
    """Read one stream. At either end, the response repeats the token of the request, which is how clients stop."""
    params, group, name = call.params, _find_group(call), call.params["logStreamName"]
    is_forward, positions = _parse_token(params, is_forward=params.get("startFromHead", False))
    page = await _search(call, group, params.get("endTime", _MAX_NUMBER), is_forward, positions, names=[name])
    if page is None:
        raise ApiError("ResourceNotFoundException", "The specified log stream does not exist, or its machine is down.")
    events = page.events if is_forward else page.events[::-1]
    before, after = ({name: events[0].position}, {name: events[-1].next_position}) if events else (positions, positions)
    return {
        "events": [_describe_event(event) for event in events],
        "nextForwardToken": _format_token(True, after),
        "nextBackwardToken": _format_token(False, before),
    }


@SERVICE.action(
    "FilterLogEvents",
    f"{_GROUP} logStreamNames logStreamNamePrefix startTime endTime filterPattern nextToken limit"
    " startFromHead interleaved",
    find_arns,
)
async def filter_log_events(call: Call) -> Params:
    params, group = call.params, _find_group(call)
    if "logStreamNames" in params and "logStreamNamePrefix" in params:
        raise InvalidParameter("logStreamNames and logStreamNamePrefix can't be used together.")
    is_forward, positions = _parse_token(params, is_forward=params.get("startFromHead", True))
    pattern, prefix = params.get("filterPattern", ""), params.get("logStreamNamePrefix", "")
    parse_pattern(pattern)
    end_ms = min(params.get("endTime", _MAX_NUMBER) + 1, int(time.time() * 1000) - WRITE_DELAY_MS)
    names = params.get("logStreamNames")
    page = await _search(call, group, end_ms, is_forward, positions, names=names, prefix=prefix, pattern=pattern)
    page = page or Page([], {}, None)
    events = [
        _describe_event(event)
        | {"logStreamName": event.stream, "eventId": "-".join(map(str, (event.stream, *event.position)))}
        for event in page.events
    ]
    token = None if page.next_ms is None else _format_token(is_forward, positions | page.positions)
    return {"events": events, "searchedLogStreams": [], "nextToken": token}


async def _search(
    call: Call,
    group: Group,
    end_ms: int,
    is_forward: bool,
    positions: dict[str, Position],
    *,
    names: list[str] | None,
    prefix: str = "",
    pattern: str = "",
) -> Page | None:
    """Return one page of the selected streams on all machines, or None if there is no such stream."""
    start_ms = max(call.params.get("startTime", 0), group.find_oldest_ms(int(time.time() * 1000)))
    scan = Scan(min(start_ms, _MAX_NUMBER), min(end_ms, _MAX_NUMBER), is_forward)
    limit = min(call.params.get("limit", MAX_BATCH_EVENTS), MAX_BATCH_EVENTS)
    answers = await _read_group(
        call,
        group,
        local_reads.search,
        kind=group.kind,
        scan=scan,
        positions=positions,
        limit=limit,
        names=names,
        prefix=prefix,
        pattern=pattern,
    )
    pages = list(map(Page.from_fields, answers))
    return merge_pages(pages, limit, is_forward=is_forward) if pages else None


def _describe_event(event: Event) -> Params:
    # Only a cut or a damaged file has invalid UTF-8.
    return {
        "timestamp": event.time_ms,
        "ingestionTime": event.time_ms,
        "message": event.message.decode(errors="ignore"),
    }


def _format_token(is_forward: bool, positions: Mapping[str, Position]) -> str:
    return f"{'f' if is_forward else 'b'}/{base64.urlsafe_b64encode(json.dumps(positions).encode()).decode()}"


def _parse_token(params: Params, *, is_forward: bool) -> tuple[bool, dict[str, Position]]:
    """Return the direction and the positions of the request's token, or else `is_forward` and no positions."""
    if "nextToken" not in params:
        return is_forward, {}
    if (match := re.fullmatch(r"([fb])/([\w=-]+)", params["nextToken"])) is None:
        raise InvalidParameter(_BAD_TOKEN)
    try:
        stored = json.loads(base64.urlsafe_b64decode(match[2]))
        positions = {name: (int(file), int(section), int(n)) for name, (file, section, n) in stored.items()}
    except (ValueError, TypeError, AttributeError, OverflowError, RecursionError):
        raise InvalidParameter(_BAD_TOKEN) from None
    if not all(0 <= number < _MAX_NUMBER for position in positions.values() for number in position):
        raise InvalidParameter(_BAD_TOKEN)
    return match[1] == "f", positions
