"""The stored topics and subscriptions."""

from __future__ import annotations

from typing import Any

from aurora_mysql.manager.core.context import Call
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.store import Document

Record = dict[str, Any]

#: By ARN, the attributes of each topic, under their names in the API.
TOPICS = "sns.topics"
#: By ARN, records with `topic`, `protocol`, `endpoint`, `is_raw`, `is_confirmed`, `was_authenticated`, `token`,
#: `token_expiry_s` and `dropped`, which counts the messages that were given up.
SUBSCRIPTIONS = "sns.subscriptions"
PUBLISH = "sns:Publish"


def get_topic(document: Document, arn: str) -> dict[str, str]:
    """Return a topic's attributes. Raises ApiError."""
    if arn not in document[TOPICS]:
        raise ApiError("NotFound", f"The topic {arn[:400]} does not exist.", status=404)
    attributes: dict[str, str] = document[TOPICS][arn]
    return attributes


def list_subscriptions(document: Document, topic: str) -> dict[str, Record]:
    return {arn: record for arn, record in document[SUBSCRIPTIONS].items() if record["topic"] == topic}


def list_confirmed(document: Document, topic: str) -> list[str]:
    return [arn for arn, record in list_subscriptions(document, topic).items() if record["is_confirmed"]]


def find_topic_arn(call: Call) -> list[str]:
    return [call.params["TopicArn"]]
