"""SNS topics and subscriptions in an in-process manager."""

from __future__ import annotations

import dataclasses

from aurora_mysql.manager.services.sns import outbox
from aurora_mysql.manager.services.sns.records import SUBSCRIPTIONS


def configure(api, **settings):
    api.manager.config = dataclasses.replace(api.manager.config, **settings)


def create_topic(api, name):
    return api.call("sns:CreateTopic", Name=name)["TopicArn"]


def subscribe(api, topic, endpoint, **params):
    """Return the ARN of a new, confirmed subscription."""
    params |= {"Protocol": endpoint.partition(":")[0], "Endpoint": endpoint, "ReturnSubscriptionArn": True}
    arn = api.call("sns:Subscribe", TopicArn=topic, **params)["SubscriptionArn"]
    api.call("sns:ConfirmSubscription", TopicArn=topic, Token=api.manager.document[SUBSCRIPTIONS][arn]["token"])
    return arn


def describe(api, arn, caller=None):
    return api.call("sns:GetSubscriptionAttributes", caller, SubscriptionArn=arn)["Attributes"]


def list_waiting(api, arn):
    return [message["text"] for message in outbox.list_backlogs(api.manager.document).get(arn, ())]
