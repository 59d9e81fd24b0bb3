"""The recent events of all RDS resources. They are part of the state, so an event commits with its change.

The same change queues the event's notifications.
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Sequence
from datetime import datetime
from typing import Final
from urllib.parse import quote

from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES
from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.services.rds.event_ids import format_event_id
from aurora_mysql.manager.services.rds.names import format_arn, is_hidden
from aurora_mysql.manager.services.sns import outbox
from aurora_mysql.manager.services.sns.messages import format_time
from aurora_mysql.manager.services.sns.topic_policy import admits_source
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.monitoring import EventRecord, EventSubscription

log = logging.getLogger(__name__)

SERVICE = Service("rds")

MAX_EVENTS, MAX_MESSAGE_CHARS = 500, 500
_TABLE: Final = "rds.events"
#: By name in lower case.
EVENT_SUBSCRIPTIONS: Final = "rds.event_subscriptions"
_DEFAULT_DURATION_MINUTES = 60
#: By source type, the kind in the source's ARN.
ARN_KINDS = {
    "db-cluster": "cluster",
    "db-instance": "db",
    "db-cluster-snapshot": "cluster-snapshot",
    "db-parameter-group": "pg",
    "blue-green-deployment": "deployment",
}


def record_event(document: Document, source_type: str, name: str, categories: Sequence[str], message: str) -> None:
    """Add an event inside a `store.change()`. `source_type` is a key of ARN_KINDS.

    The beginning of `message` selects the event's id in event_ids.py.
    """
    if source_type == "db-instance" and is_hidden(name):
        return
    event: EventRecord = {
        "SourceType": source_type,
        "SourceIdentifier": name,
        "EventCategories": list(categories),
        "Message": message[:MAX_MESSAGE_CHARS],
        "Date": time.time(),
    }
    document[_TABLE]["events"] = [*document[_TABLE].get("events", ()), event][-MAX_EVENTS:]
    for subscription in document[EVENT_SUBSCRIPTIONS].values():
        if _is_subscribed(subscription, event):
            _notify(document, subscription, event)


def _is_subscribed(subscription: EventSubscription, event: EventRecord) -> bool:
    sources, categories = subscription["SourceIdsList"], set(subscription["EventCategoriesList"])
    return (
        subscription["Enabled"]
        and subscription["SourceType"] in ("", event["SourceType"])
        and (not sources or event["SourceIdentifier"].lower() in sources)
        and (not categories or not categories.isdisjoint(event["EventCategories"]))
    )


def _notify(document: Document, subscription: EventSubscription, event: EventRecord) -> None:
    name, topic = event["SourceIdentifier"], subscription["SnsTopicArn"]
    arn = f"{subscription['EventSubscriptionArn'].rsplit(':', 2)[0]}:{ARN_KINDS[event['SourceType']]}:{name}"
    if not admits_source(document, topic, "events.rds.amazonaws.com", arn):
        log.info("an event of %s is not published, because %s doesn't exist or its policy doesn't admit it", arn, topic)
        return
    content = {
        "Event Source": event["SourceType"],
        "Event Time": format_time(event["Date"], " "),
        "Source ID": name,
        "Source ARN": arn,
        "Event ID": format_event_id(event["SourceType"], event["Message"]),
        "Event Categories": event["EventCategories"],
        "Event Message": event["Message"],
    }
    links = {"Identifier Link": _find_console_path(document, event["SourceType"], name)}
    outbox.publish(document, topic, "RDS Notification Message", json.dumps(content, ensure_ascii=False), links=links)


def _find_console_path(document: Document, source_type: str, name: str) -> str:
    """Return the page of the cluster that a source is or belongs to, or else the list of clusters."""
    if source_type == "db-instance" and name in document[INSTANCES]:
        source_type, name = "db-cluster", document[INSTANCES][name]["attributes"]["DBClusterIdentifier"]
    has_page = source_type == "db-cluster" and name in document[CLUSTERS]
    return f"/console/clusters/{quote(name)}/overview" if has_page else "/console/"


async def commit_event(manager: Manager, source_type: str, name: str, categories: Sequence[str], message: str) -> None:
    """Add an event outside any `store.change()`."""
    async with manager.store.change() as document:
        record_event(document, source_type, name, categories, message)


@SERVICE.action(
    "DescribeEvents", "SourceIdentifier SourceType StartTime EndTime Duration EventCategories MaxRecords Marker"
)
async def describe_events(call: Call) -> Params:
    params = call.params
    name, source_type = params.get("SourceIdentifier", "").lower(), params.get("SourceType")
    if name and not source_type:
        raise InvalidParameter("SourceIdentifier needs SourceType.")
    end_s = _to_seconds(params.get("EndTime"), time.time())
    start_s = _to_seconds(params.get("StartTime"), end_s - 60 * params.get("Duration", _DEFAULT_DURATION_MINUTES))
    categories = set(params.get("EventCategories", ()))
    events = [
        {**event, "SourceArn": _format_source_arn(call.manager, event)}
        for event in call.manager.document[_TABLE].get("events", ())
        if start_s <= event["Date"] <= end_s
        and source_type in (None, event["SourceType"])
        and name in ("", event["SourceIdentifier"])
        and (not categories or categories.intersection(event["EventCategories"]))
    ]
    return paginate(params, "Events", events, by_members("Date", "SourceIdentifier", "Message"))


def _to_seconds(moment: datetime | None, default_s: float) -> float:
    return default_s if moment is None else moment.timestamp()


def _format_source_arn(manager: Manager, event: EventRecord) -> str | None:
    kind = ARN_KINDS.get(event["SourceType"])
    return None if kind is None else format_arn(manager, kind, event["SourceIdentifier"])
