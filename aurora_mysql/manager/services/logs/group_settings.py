"""The CloudWatch Logs actions that create and delete groups, and set their retention and tags. None changes a file."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping

from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.tags import add_tags, list_tags, remove_tags
from aurora_mysql.manager.services.logs.records import DELETIONS, GROUPS, find_arns, find_group, format_group_arn
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.monitoring import LogGroupAttributes

SERVICE = Service("logs")

MAX_GROUPS = 1000
RETENTION_DAYS = (
    *(1, 3, 5, 7, 14, 30, 60, 90, 120, 150, 180, 365, 400, 545),
    *(731, 1096, 1827, 2192, 2557, 2922, 3288, 3653),
)
_CLASSES = ("STANDARD", "INFREQUENT_ACCESS")


@SERVICE.action("CreateLogGroup", "logGroupName tags logGroupClass", find_arns)
async def create_log_group(call: Call) -> Params:
    """Record a group, also one that a cluster already exports: AWS would create that only with its first event."""
    name, group_class = call.params["logGroupName"], call.params.get("logGroupClass") or _CLASSES[0]
    if not re.fullmatch(r"[\w./#-]{1,512}", name, re.ASCII):
        raise InvalidParameter("A log group's name has up to 512 letters, digits and characters of _-/.#")
    if group_class not in _CLASSES:
        raise InvalidParameter(f"logGroupClass must be {' or '.join(_CLASSES)}.")
    if tags := call.params.get("tags", {}):
        call.require("logs:TagResource", *find_arns(call))
    async with call.manager.store.change() as document:
        if name in document[GROUPS]:
            raise ApiError("ResourceAlreadyExistsException", "The specified log group already exists.")
        _add_record(document, name, {"creationTime": int(time.time() * 1000), "logGroupClass": group_class})
        _add_tags(document, format_group_arn(call.manager, name), tags)
    return {}


@SERVICE.action("DeleteLogGroup", "logGroupName", find_arns)
async def delete_log_group(call: Call) -> Params:
    """Forget a group. As in AWS, one that a cluster still exports comes back without its events and settings."""
    async with call.manager.store.change() as document:
        group = find_group(call)
        document[GROUPS].pop(group.name, None)
        remove_tags(document, group.arn)
        for resource_id in document[DELETIONS].keys() - {c.resource_id for c in call.manager.clusters.values()}:
            del document[DELETIONS][resource_id]
        if group.cluster is not None:
            document[DELETIONS].setdefault(group.cluster.resource_id, {})[group.kind] = int(time.time() * 1000)
    return {}


@SERVICE.action("PutRetentionPolicy", "logGroupName retentionInDays", find_arns)
async def put_retention_policy(call: Call) -> Params:
    if (days := call.params["retentionInDays"]) not in RETENTION_DAYS:
        raise InvalidParameter(f"retentionInDays must be one of {', '.join(map(str, RETENTION_DAYS))}.")
    async with call.manager.store.change() as document:
        group = find_group(call)
        _add_record(document, group.name, group.attributes)["retentionInDays"] = days
    return {}


@SERVICE.action("DeleteRetentionPolicy", "logGroupName", find_arns)
async def delete_retention_policy(call: Call) -> Params:
    async with call.manager.store.change() as document:
        document[GROUPS].get(find_group(call).name, {}).pop("retentionInDays", None)
    return {}


@SERVICE.action("TagResource", "resourceArn tags", find_arns)
@SERVICE.action("TagLogGroup", "logGroupName tags", find_arns)
async def tag_group(call: Call) -> Params:
    async with call.manager.store.change() as document:
        group = find_group(call)
        _add_record(document, group.name, group.attributes)  # the tags must not outlive their group
        _add_tags(document, group.arn, call.params["tags"])
    return {}


@SERVICE.action("UntagResource", "resourceArn tagKeys", find_arns)
@SERVICE.action("UntagLogGroup", "logGroupName tags", find_arns)
async def untag_group(call: Call) -> Params:
    async with call.manager.store.change() as document:
        remove_tags(document, find_group(call).arn, call.params.get("tagKeys") or call.params.get("tags", ()))
    return {}


@SERVICE.action("ListTagsForResource", "resourceArn", find_arns)
@SERVICE.action("ListTagsLogGroup", "logGroupName", find_arns)
async def list_group_tags(call: Call) -> Params:
    return {"tags": {tag["Key"]: tag["Value"] for tag in list_tags(call.manager.document, find_group(call).arn)}}


def _add_record(document: Document, name: str, attributes: LogGroupAttributes) -> LogGroupAttributes:
    """Return a group's record, which is added with `attributes` if there is none. Raises ApiError."""
    record = document[GROUPS].setdefault(name, attributes.copy())
    if len(document[GROUPS]) > MAX_GROUPS:
        raise ApiError("LimitExceededException", f"A manager records at most {MAX_GROUPS} log groups.")
    return record


def _add_tags(document: Document, arn: str, tags: Mapping[str, str]) -> None:
    add_tags(document, arn, ({"Key": key, "Value": value} for key, value in tags.items()))
