"""Build the HTTP request that carries a message to a subscriber, in the format of SNS. This module does no I/O."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from urllib.parse import urlencode

from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.sns.outbox import CONFIRMATION
from aurora_mysql.manager.services.sns.records import SUBSCRIPTIONS, TOPICS
from aurora_mysql.manager.services.sns.signing import SIGNER, sign
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.notifications import Message

CERTIFICATE_PATH = "/SimpleNotificationService.pem"


def format_time(time_s: float, separator: str = "T") -> str:
    """Return a time in UTC, with milliseconds and without a zone."""
    return datetime.fromtimestamp(time_s, UTC).replace(tzinfo=None).isoformat(separator, "milliseconds")


def build_request(document: Document, arn: str, message: Message, manager_url: str) -> tuple[dict[str, str], bytes]:
    """Return the headers and the body for the subscription `arn`. No header contains a user's free text."""
    subscription, topic = document[SUBSCRIPTIONS][arn], message["topic"]
    headers = {
        "Content-Type": "text/plain; charset=UTF-8",
        "x-amz-sns-message-type": message["type"],
        "x-amz-sns-message-id": message["id"],
        "x-amz-sns-topic-arn": topic,
    }
    body: Params = {
        "Type": message["type"],
        "MessageId": message["id"],
        "TopicArn": topic,
        "Message": message["text"],
        "Timestamp": f"{format_time(message['time_s'])}Z",
        "SignatureVersion": document[TOPICS][topic]["SignatureVersion"],
        "SigningCertURL": manager_url + CERTIFICATE_PATH,
    }
    if message["type"] == CONFIRMATION:
        body["Token"] = token = subscription["token"]
        body["SubscribeURL"] = _format_link(manager_url, Action="ConfirmSubscription", TopicArn=topic, Token=token)
    else:
        headers["x-amz-sns-subscription-arn"] = arn
        body["Message"] = message["texts"].get(subscription["protocol"], message["text"])
        if links := {name: manager_url + path for name, path in message.get("links", {}).items()}:
            body["Message"] = json.dumps(json.loads(body["Message"]) | links, ensure_ascii=False)
        if subscription["is_raw"]:
            return headers | {"x-amz-sns-rawdelivery": "true"}, body["Message"].encode()
        body["UnsubscribeURL"] = _format_link(manager_url, Action="Unsubscribe", SubscriptionArn=arn)
        optional = {"Subject": message["subject"], "MessageAttributes": message["attributes"]}
        body |= {name: value for name, value in optional.items() if value}
    body["Signature"] = sign(body, document[SIGNER]["key"])
    return headers, json.dumps(body).encode()


def _format_link(manager_url: str, **params: str) -> str:
    return f"{manager_url}/?{urlencode(params, safe=':')}"
