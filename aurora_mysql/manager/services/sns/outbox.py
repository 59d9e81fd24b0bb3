"""The messages that wait for delivery.

They are part of the state, so a message commits with the change that causes it, and the next leader continues where the
last one stopped. A message is stored once, with the subscriptions that still lack it in `waiting`.
"""

from __future__ import annotations

import json
import logging
import time
import uuid
from collections import Counter, defaultdict, deque
from collections.abc import Collection
from typing import Final, Unpack

from aurora_mysql.manager.services.sns.records import SUBSCRIPTIONS, list_confirmed
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.notifications import Message, MessageContent, NotificationOptions

log = logging.getLogger(__name__)


NOTIFICATION, CONFIRMATION = "Notification", "SubscriptionConfirmation"
MAX_QUEUE_BYTES, MAX_BACKLOG_BYTES = 1 << 20, 256 << 10
_TABLE: Final = "sns.outbox"


def publish(
    document: Document, topic: str, subject: str | None, text: str, **fields: Unpack[NotificationOptions]
) -> str:
    """Queue a notification for a topic's confirmed subscribers, inside a `store.change()`. Return its id."""
    # The text of an operating system's error may contain bytes that are not UTF-8.
    text = text.encode(errors="replace").decode()
    content: MessageContent = {"subject": subject, "text": text, "attributes": {}, "texts": {}, **fields}
    return _add(document, NOTIFICATION, topic, list_confirmed(document, topic), content)


def request_confirmation(document: Document, subscription: str) -> None:
    """Queue the request to confirm a subscription, in place of an earlier one."""
    topic = document[SUBSCRIPTIONS][subscription]["topic"]
    text = f"Visit the SubscribeURL in this message to confirm the subscription to the topic {topic}."
    remove(document, subscription)
    _add(document, CONFIRMATION, topic, [subscription], {"text": text})


def list_backlogs(document: Document) -> dict[str, list[Message]]:
    """Return the waiting messages by subscription, oldest first."""
    backlogs = defaultdict(list)
    for message in _list_messages(document):
        for subscription in message["waiting"]:
            backlogs[subscription].append(message)
    return dict(backlogs)


def is_congested(document: Document, topic: str) -> bool:
    """Return True if all subscribers of a topic are far behind. A single one must not stop the others' messages."""
    backlogs = list_backlogs(document)
    sizes = [sum(m["size_bytes"] for m in backlogs.get(arn, ())) for arn in list_confirmed(document, topic)]
    return min(sizes, default=0) >= MAX_BACKLOG_BYTES


def remove(document: Document, subscription: str, ids: Collection[str] | None = None) -> int:
    """Take the messages with these ids, or all, out of a subscription's backlog. Return their number."""
    messages = _list_messages(document)
    found = [m for m in messages if (ids is None or m["id"] in ids) and subscription in m["waiting"]]
    for message in found:
        message["waiting"].remove(subscription)
    _store(document, [message for message in messages if message["waiting"]])
    return len(found)


def _list_messages(document: Document) -> list[Message]:
    return document[_TABLE].get("messages", [])


def _store(document: Document, messages: list[Message]) -> None:
    document[_TABLE] = {"messages": messages} if messages else {}


def _add(document: Document, kind: str, topic: str, waiting: list[str], content: MessageContent) -> str:
    message_id = str(uuid.uuid4())
    if waiting:
        message: Message = {
            "id": message_id,
            "type": kind,
            "topic": topic,
            "time_s": time.time(),
            "waiting": waiting,
            **content,
            "size_bytes": 0,
        }
        message["size_bytes"] = len(
            json.dumps({name: value for name, value in message.items() if name != "size_bytes"})
        )
        _store(document, _trim(document, [*_list_messages(document), message]))
    return message_id


def _trim(document: Document, messages: list[Message]) -> list[Message]:
    """Drop the oldest messages of the topics that take the most space, until the rest fits."""
    excess_bytes = sum(message["size_bytes"] for message in messages) - MAX_QUEUE_BYTES
    if excess_bytes <= 0:
        return messages
    queues: dict[str, deque[Message]] = defaultdict(deque)
    sizes: Counter[str] = Counter()
    for message in messages:
        queues[message["topic"]].append(message)
        sizes[message["topic"]] += message["size_bytes"]
    dropped = set()
    while excess_bytes > 0:
        [(topic, _)] = sizes.most_common(1)
        oldest = queues[topic].popleft()
        sizes[topic] -= oldest["size_bytes"]
        excess_bytes -= oldest["size_bytes"]
        dropped.add(oldest["id"])
        for subscription in oldest["waiting"]:
            document[SUBSCRIPTIONS][subscription]["dropped"] += 1
    log.warning("the queue of notifications is full, so %d undelivered messages are dropped", len(dropped))
    return [message for message in messages if message["id"] not in dropped]
