"""The stored topics and subscriptions."""

from __future__ import annotations

from typing import Final

from aurora_mysql.manager.core.context import Call
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.notifications import Subscription

#: By ARN, the attributes of each topic, under their names in the API.
TOPICS: Final = "sns.topics"
#: By ARN.
SUBSCRIPTIONS: Final = "sns.subscriptions"
PUBLISH = "sns:Publish"


def get_topic(document: Document, arn: str) -> dict[str, str]:
    """Return a topic's attributes. Raises ApiError."""
    if arn not in document[TOPICS]:
        raise ApiError("NotFound", f"The topic {arn[:400]} does not exist.", status=404)
    return document[TOPICS][arn]


def list_subscriptions(document: Document, topic: str) -> dict[str, Subscription]:
    return {arn: record for arn, record in document[SUBSCRIPTIONS].items() if record["topic"] == topic}


def list_confirmed(document: Document, topic: str) -> list[str]:
    return [arn for arn, record in list_subscriptions(document, topic).items() if record["is_confirmed"]]


def find_topic_arn(call: Call) -> list[str]:
    return [call.params["TopicArn"]]
