"""The SNS actions on subscriptions. In a policy, the resource of each is the subscription's topic."""

from __future__ import annotations

import secrets
import time
import uuid
from collections.abc import Mapping

from aurora_mysql.cluster.state.webhook_urls import MAX_URL_CHARS, hide_password, is_allowed, try_parse_url
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import paginate
from aurora_mysql.manager.services.sns import outbox
from aurora_mysql.manager.services.sns.delivery import Dispatcher
from aurora_mysql.manager.services.sns.records import (
    SUBSCRIPTIONS,
    find_topic_arn,
    get_topic,
    list_subscriptions,
)
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.notifications import Subscription

SERVICE = Service("sns")

MAX_SUBSCRIPTIONS = 100
TOKEN_LIFETIME_S = 2 * 86400
#: A client may clear these attributes, but not set them.
_UNSUPPORTED = ("DeliveryPolicy", "FilterPolicy", "RedrivePolicy", "ReplayPolicy", "SubscriptionRoleArn")


def _find_own_topic(call: Call) -> list[str]:
    return [call.params["SubscriptionArn"].rpartition(":")[0] or "*"]


def _get_subscription(document: Document, arn: str) -> Subscription:
    if arn not in document[SUBSCRIPTIONS]:
        raise ApiError("NotFound", f"The subscription {arn[:400]} does not exist.", status=404)
    return document[SUBSCRIPTIONS][arn]


def _parse_raw_delivery(attributes: Mapping[str, str]) -> bool | None:
    """Return RawMessageDelivery, the only supported attribute, or None if it is absent. Raises InvalidParameter."""
    is_raw = None
    for name, value in attributes.items():
        if name == "RawMessageDelivery":
            if value.lower() not in ("true", "false"):
                raise InvalidParameter("RawMessageDelivery must be true or false.")
            is_raw = value.lower() == "true"
        elif name not in _UNSUPPORTED or value not in ("", "{}"):
            raise InvalidParameter(f"aurora-mysql does not support the subscription attribute {name[:100]}.")
    return is_raw


def _check_endpoint(protocol: str, endpoint: str, destinations: str) -> None:
    if protocol not in ("http", "https"):
        raise InvalidParameter(f"aurora-mysql delivers only by the protocols http and https, not {protocol[:100]}.")
    url = try_parse_url(endpoint)
    if url is None or url.scheme != protocol:
        raise InvalidParameter(
            f"Endpoint must be a URL that starts with {protocol}://, of at most {MAX_URL_CHARS} characters, with"
            " special characters percent-encoded, and with no fragment and no . or .. in its path."
        )
    if not is_allowed(url, destinations):
        raise InvalidParameter(
            f"The manager's configuration does not allow this endpoint at {url.origin}. Add it, with its path or one"
            " above, to `[manager] notification_destinations`, and restart."
        )


@SERVICE.action("Subscribe", "TopicArn Protocol Endpoint Attributes ReturnSubscriptionArn", find_topic_arn)
async def subscribe(call: Call) -> Params:
    """Add a subscription. A repeated request sends the confirmation again, unless the subscriber has confirmed."""
    params = call.params
    topic, protocol, endpoint = params["TopicArn"], params["Protocol"], params.get("Endpoint", "")
    _check_endpoint(protocol, endpoint, call.manager.config.notification_destinations)
    is_raw = _parse_raw_delivery(params.get("Attributes", {}))
    async with call.manager.store.change() as document:
        get_topic(document, topic)
        same = (arn for arn, record in list_subscriptions(document, topic).items() if record["endpoint"] == endpoint)
        arn = next(same, None) or _add_subscription(document, topic, protocol, endpoint, is_raw=bool(is_raw))
        record = document[SUBSCRIPTIONS][arn]
        if is_raw not in (None, record["is_raw"]):
            raise InvalidParameter("The subscription already exists with other attributes.")
        if not record["is_confirmed"]:
            if record["token_expiry_s"] < time.time():
                record["token"] = secrets.token_hex(32)
            record["token_expiry_s"] = time.time() + TOKEN_LIFETIME_S
            outbox.request_confirmation(document, arn)
    is_shown = record["is_confirmed"] or params.get("ReturnSubscriptionArn")
    return {"SubscriptionArn": arn if is_shown else "pending confirmation"}


def _add_subscription(document: Document, topic: str, protocol: str, endpoint: str, *, is_raw: bool) -> str:
    if len(document[SUBSCRIPTIONS]) >= MAX_SUBSCRIPTIONS:
        raise ApiError("SubscriptionLimitExceeded", f"There can be at most {MAX_SUBSCRIPTIONS} subscriptions.")
    arn = f"{topic}:{uuid.uuid4()}"
    document[SUBSCRIPTIONS][arn] = {
        "topic": topic,
        "protocol": protocol,
        "endpoint": endpoint,
        "is_raw": is_raw,
        "is_confirmed": False,
        "was_authenticated": False,
        "token": "",
        "token_expiry_s": 0,
        "dropped": 0,
    }
    return arn


@SERVICE.action("ConfirmSubscription", "TopicArn Token AuthenticateOnUnsubscribe", find_topic_arn)
async def confirm_subscription(call: Call) -> Params:
    """Confirm a subscription. Unsubscribe always needs a signature, whatever AuthenticateOnUnsubscribe says."""
    # Anyone can send a SubscribeURL, so only the first use of a valid token may start a change.
    arn = _find_by_token(call.manager.document, call.params["TopicArn"], call.params["Token"])
    if not call.manager.document[SUBSCRIPTIONS][arn]["is_confirmed"]:
        async with call.manager.store.change() as document:
            if not (record := _get_subscription(document, arn))["is_confirmed"]:
                record |= {"is_confirmed": True, "was_authenticated": call.principal is not None}
                outbox.remove(document, arn)
    return {"SubscriptionArn": arn}


def _find_by_token(document: Document, topic: str, token: str) -> str:
    for arn, record in list_subscriptions(document, topic).items():
        if (
            token.isascii()
            and secrets.compare_digest(record["token"], token)
            and time.time() < record["token_expiry_s"]
        ):
            return arn
    raise InvalidParameter("The token is wrong or has expired. Subscribe again to get a new one.")


@SERVICE.action("Unsubscribe", "SubscriptionArn", _find_own_topic)
async def unsubscribe(call: Call) -> Params:
    """Delete a subscription, confirmed or not, with its waiting messages. A missing one is no error."""
    arn = call.params["SubscriptionArn"]
    if arn.count(":") != 6:
        raise InvalidParameter("SubscriptionArn must be the ARN of a subscription.")
    async with call.manager.store.change() as document:
        outbox.remove(document, arn)
        document[SUBSCRIPTIONS].pop(arn, None)
    return {}


@SERVICE.action("ListSubscriptions", "NextToken")
async def list_all_subscriptions(call: Call) -> Params:
    return _list_page(call, call.manager.document[SUBSCRIPTIONS])


@SERVICE.action("ListSubscriptionsByTopic", "TopicArn NextToken", find_topic_arn)
async def list_subscriptions_by_topic(call: Call) -> Params:
    document, topic = call.manager.document, call.params["TopicArn"]
    get_topic(document, topic)
    return _list_page(call, list_subscriptions(document, topic))


def _list_page(call: Call, records: Mapping[str, Subscription]) -> Params:
    page = paginate(call.params, "Subscriptions", list(records), lambda arn: (arn,), token="NextToken")
    listed = [
        _describe(call, arn if records[arn]["is_confirmed"] else "PendingConfirmation", records[arn])
        for arn in page["Subscriptions"]
    ]
    return page | {"Subscriptions": listed}


def _describe(call: Call, arn: str, record: Subscription) -> dict[str, str]:
    return {
        "SubscriptionArn": arn,
        "Owner": call.manager.account,
        "TopicArn": record["topic"],
        "Protocol": record["protocol"],
        "Endpoint": hide_password(record["endpoint"]),
    }


@SERVICE.action("GetSubscriptionAttributes", "SubscriptionArn", _find_own_topic)
async def get_subscription_attributes(call: Call) -> Params:
    manager, arn = call.manager, call.params["SubscriptionArn"]
    record = _get_subscription(manager.document, arn)
    attributes = _describe(call, arn, record) | {
        "PendingConfirmation": str(not record["is_confirmed"]).lower(),
        "ConfirmationWasAuthenticated": str(record["was_authenticated"]).lower(),
        "RawMessageDelivery": str(record["is_raw"]).lower(),
        "WaitingMessages": str(len(outbox.list_backlogs(manager.document).get(arn, ()))),
        "DroppedMessages": str(record["dropped"]),
    }
    if error := manager.get_component(Dispatcher).errors.get(arn):
        attributes["LastDeliveryError"] = error
    # Terraform replaces a subscription whose endpoint differs from its configuration.
    if call.is_allowed("sns:SetSubscriptionAttributes", record["topic"]):
        attributes["Endpoint"] = record["endpoint"]
    return {"Attributes": attributes}


@SERVICE.action("SetSubscriptionAttributes", "SubscriptionArn AttributeName AttributeValue", _find_own_topic)
async def set_subscription_attributes(call: Call) -> Params:
    is_raw = _parse_raw_delivery({call.params["AttributeName"]: call.params.get("AttributeValue", "")})
    async with call.manager.store.change() as document:
        record = _get_subscription(document, call.params["SubscriptionArn"])
        if is_raw is not None:
            record["is_raw"] = is_raw
    return {}
