"""The SNS action Publish."""

from __future__ import annotations

import base64
import json
import re

from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.sns import outbox
from aurora_mysql.manager.services.sns.delivery import Dispatcher
from aurora_mysql.manager.services.sns.records import get_topic

SERVICE = Service("sns", tasks=[lambda manager: manager.get_component(Dispatcher).run()])

MAX_MESSAGE_BYTES, MAX_SUBJECT_CHARS = 32 << 10, 100


def _find_topic(call: Call) -> list[str]:
    return [call.params.get("TopicArn") or call.params.get("TargetArn") or "*"]


@SERVICE.action("Publish", "TopicArn TargetArn Message Subject MessageStructure MessageAttributes", _find_topic)
async def publish(call: Call) -> Params:
    params, [topic] = call.params, _find_topic(call)
    if bool(params.get("TopicArn")) == bool(params.get("TargetArn")):
        raise InvalidParameter("Set either TopicArn or TargetArn.")
    subject = params.get("Subject", "")
    if len(subject) > MAX_SUBJECT_CHARS or not subject.isprintable():
        raise InvalidParameter(f"Subject has at most {MAX_SUBJECT_CHARS} characters, and no control characters.")
    attributes = {name: _convert_attribute(name, value) for name, value in params.get("MessageAttributes", {}).items()}
    size_bytes = len(params["Message"].encode()) + (len(json.dumps(attributes)) if attributes else 0)
    if not params["Message"] or size_bytes > MAX_MESSAGE_BYTES:
        raise InvalidParameter(f"Message must have 1 to {MAX_MESSAGE_BYTES} bytes, including its attributes.")
    texts = _split_by_protocol(params["Message"], params.get("MessageStructure"))
    async with call.manager.store.change() as document:
        get_topic(document, topic)
        if outbox.is_congested(document, topic):
            raise ApiError("Throttled", "Every subscriber of the topic has too many messages waiting.", status=429)
        text = texts.pop("default")
        message_id = outbox.publish(document, topic, subject, text, texts=texts, attributes=attributes)
    return {"MessageId": message_id}


def _convert_attribute(name: str, attribute: Params) -> dict[str, str]:
    """Return a message attribute in the form that subscribers receive."""
    if not re.fullmatch(r"[A-Za-z0-9_.-]{1,256}", name):
        raise InvalidParameter("The name of a message attribute has letters, digits, hyphens, underscores and periods.")
    kind = attribute["DataType"].partition(".")[0]
    value = attribute.get("BinaryValue" if kind == "Binary" else "StringValue")
    if kind not in ("String", "Number", "Binary") or not value:
        raise InvalidParameter(f"The attribute {name} needs the DataType String, Number or Binary, and such a value.")
    return {"Type": attribute["DataType"], "Value": base64.b64encode(value).decode() if kind == "Binary" else value}


def _split_by_protocol(message: str, structure: str | None) -> dict[str, str]:
    if not structure:
        return {"default": message}
    try:
        given = json.loads(message)
        texts = {key: given[key] for key in ("default", "http", "https") if isinstance(given.get(key), str)}
        "".join(texts.values()).encode()  # JSON can contain half of a surrogate pair
    except (ValueError, AttributeError, RecursionError):
        texts = {}
    if structure != "json" or "default" not in texts:
        raise InvalidParameter('MessageStructure must be "json", and Message then an object with a "default" string.')
    return texts
