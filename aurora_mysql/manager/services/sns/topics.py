"""The SNS actions on topics and their tags."""

from __future__ import annotations

import asyncio
import re

from aurora_mysql.manager.core import tags
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.services.sns import outbox
from aurora_mysql.manager.services.sns.records import (
    SUBSCRIPTIONS,
    TOPICS,
    find_topic_arn,
    get_topic,
    list_confirmed,
    list_subscriptions,
)
from aurora_mysql.manager.services.sns.signing import SIGNER, generate_signer
from aurora_mysql.manager.services.sns.topic_attributes import build_defaults, check_attribute
from aurora_mysql.manager.tables.document import Document

SERVICE = Service("sns")

MAX_TOPICS = 100


def _find_new_arn(call: Call) -> list[str]:
    return [call.manager.format_arn("sns", call.params["Name"])]


def _find_tagged_arn(call: Call) -> list[str]:
    return [call.params["ResourceArn"]]


@SERVICE.action("CreateTopic", "Name Attributes Tags", _find_new_arn)
async def create_topic(call: Call) -> Params:
    """Create a topic. As in AWS, it is no error if the topic exists with the same attributes."""
    manager, [arn], attributes = call.manager, _find_new_arn(call), call.params.get("Attributes", {})
    if not re.fullmatch(r"[A-Za-z0-9_-]{1,256}", call.params["Name"]):
        raise InvalidParameter("Name has 1 to 256 letters, digits, hyphens and underscores. There are no FIFO topics.")
    for name, value in attributes.items():
        check_attribute(name, value, manager.account)
    if call.params.get("Tags"):
        call.require("sns:TagResource", arn)
    signer = manager.document[SIGNER] or await asyncio.to_thread(generate_signer)
    async with manager.store.change() as document:
        if arn not in document[TOPICS]:
            if len(document[TOPICS]) >= MAX_TOPICS:
                raise ApiError("TopicLimitExceeded", f"There can be at most {MAX_TOPICS} topics.")
            document[TOPICS][arn] = build_defaults(arn, manager.account) | attributes
        elif not attributes.items() <= document[TOPICS][arn].items():
            raise InvalidParameter("The topic already exists with other attributes.")
        document[SIGNER] = document[SIGNER] or signer
        tags.add_tags(document, arn, call.params.get("Tags", ()))
    return {"TopicArn": arn}


@SERVICE.action("DeleteTopic", "TopicArn", find_topic_arn)
async def delete_topic(call: Call) -> Params:
    """Delete a topic with its subscriptions and their messages. As in AWS, a missing topic is no error."""
    arn = call.params["TopicArn"]
    async with call.manager.store.change() as document:
        if document[TOPICS].pop(arn, None) is not None:
            tags.remove_tags(document, arn)
            for subscription in list_subscriptions(document, arn):
                outbox.remove(document, subscription)
                del document[SUBSCRIPTIONS][subscription]
    return {}


@SERVICE.action("ListTopics", "NextToken")
async def list_topics(call: Call) -> Params:
    topics = [{"TopicArn": arn} for arn in call.manager.document[TOPICS]]
    return paginate(call.params, "Topics", topics, by_members("TopicArn"), token="NextToken")


@SERVICE.action("GetTopicAttributes", "TopicArn", find_topic_arn)
async def get_topic_attributes(call: Call) -> Params:
    document, arn = call.manager.document, call.params["TopicArn"]
    confirmed = len(list_confirmed(document, arn))
    derived = {
        "TopicArn": arn,
        "Owner": call.manager.account,
        "SubscriptionsConfirmed": str(confirmed),
        "SubscriptionsPending": str(len(list_subscriptions(document, arn)) - confirmed),
        "SubscriptionsDeleted": "0",
    }
    return {"Attributes": get_topic(document, arn) | derived}


@SERVICE.action("SetTopicAttributes", "TopicArn AttributeName AttributeValue", find_topic_arn)
async def set_topic_attributes(call: Call) -> Params:
    name, value = call.params["AttributeName"], call.params.get("AttributeValue", "")
    check_attribute(name, value, call.manager.account)
    async with call.manager.store.change() as document:
        get_topic(document, call.params["TopicArn"])[name] = value
    return {}


def _require_tagged_arn(call: Call, document: Document) -> str:
    [arn] = _find_tagged_arn(call)
    if arn not in document[TOPICS]:
        raise ApiError("ResourceNotFound", f"The topic {arn[:400]} does not exist.", status=404)
    return arn


@SERVICE.action("TagResource", "ResourceArn Tags", _find_tagged_arn)
async def tag_resource(call: Call) -> Params:
    async with call.manager.store.change() as document:
        tags.add_tags(document, _require_tagged_arn(call, document), call.params["Tags"])
    return {}


@SERVICE.action("UntagResource", "ResourceArn TagKeys", _find_tagged_arn)
async def untag_resource(call: Call) -> Params:
    async with call.manager.store.change() as document:
        tags.remove_tags(document, _require_tagged_arn(call, document), call.params["TagKeys"])
    return {}


@SERVICE.action("ListTagsForResource", "ResourceArn", _find_tagged_arn)
async def list_tags_for_resource(call: Call) -> Params:
    document = call.manager.document
    return {"Tags": tags.list_tags(document, _require_tagged_arn(call, document))}
