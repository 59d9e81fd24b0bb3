"""Notifications from a real manager to a webhook, with the calls that Terraform makes."""

from __future__ import annotations

import base64
import json
import urllib.error
import urllib.request
from contextlib import closing

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding

from tests.support.cluster import wait_for
from tests.support.console import ConsoleClient, get_administrator_key
from tests.support.iam import create_user, format_policy
from tests.support.local_api import NEW_CLUSTER
from tests.support.manager import ManagerProcess
from tests.support.webhook import Webhook

pytestmark = pytest.mark.cluster

TAGS = [{"Key": "team", "Value": "db"}]


@pytest.fixture
def webhook():
    with closing(Webhook()) as webhook:
        yield webhook


@pytest.fixture
def own_manager(tmp_path, webhook):
    config = f'[manager]\nnotification_destinations = "{webhook.url}/hook"\n'
    with closing(ManagerProcess(tmp_path, config=config)) as manager:
        yield manager.start()
        manager.assert_clean_log()


def fetch(url):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=10) as response:
        return response.read()


def verify(body, digest):
    """Check a message's signature by the rules of the SNS Developer Guide."""
    middle = "Subject Timestamp" if body["Type"] == "Notification" else "SubscribeURL Timestamp Token"
    text = "".join(f"{name}\n{body[name]}\n" for name in f"Message MessageId {middle} TopicArn Type".split())
    key = x509.load_pem_x509_certificate(fetch(body["SigningCertURL"])).public_key()
    key.verify(base64.b64decode(body["Signature"]), text.encode(), padding.PKCS1v15(), digest)


def test_messages_and_events_reach_a_subscriber_that_has_confirmed(own_manager, webhook):
    sns, rds = own_manager.client("sns"), own_manager.client("rds")
    topic = sns.create_topic(Name="pager", Tags=TAGS)["TopicArn"]
    sns.set_topic_attributes(TopicArn=topic, AttributeName="HTTPSuccessFeedbackSampleRate", AttributeValue="0")
    assert sns.list_tags_for_resource(ResourceArn=topic)["Tags"] == TAGS
    path = "/hook/a'b&lt"
    endpoint = f"http://ann:secret@127.0.0.1:{webhook.port}{path}"
    subscribed = sns.subscribe(TopicArn=topic, Protocol="http", Endpoint=endpoint, ReturnSubscriptionArn=True)
    arn = subscribed["SubscriptionArn"]

    confirmation = wait_for(lambda: webhook.deliveries, 10, "the confirmation")[0].body
    verify(confirmation, hashes.SHA256())
    with pytest.raises(urllib.error.HTTPError, match="400"):
        fetch(confirmation["SubscribeURL"] + "0")
    assert arn.encode() in fetch(confirmation["SubscribeURL"])
    attributes = sns.get_subscription_attributes(SubscriptionArn=arn)["Attributes"]
    expected = {"PendingConfirmation": "false", "ConfirmationWasAuthenticated": "false", "Endpoint": endpoint}
    assert attributes.items() >= expected.items()
    assert [item["SubscriptionArn"] for item in sns.list_subscriptions_by_topic(TopicArn=topic)["Subscriptions"]] == [
        arn
    ]

    sns.set_topic_attributes(TopicArn=topic, AttributeName="SignatureVersion", AttributeValue="1")
    text, labels = '"}\r\n<b>é', {"raw": {"DataType": "Binary", "BinaryValue": b"\xff"}}
    message_id = sns.publish(TopicArn=topic, Subject="<s>", Message=text, MessageAttributes=labels)["MessageId"]
    [first] = wait_for(lambda: webhook.list_notifications(path), 10, "the message")
    verify(first.body, hashes.SHA1())
    assert (first.body["Message"], first.body["MessageAttributes"]["raw"]) == (
        text,
        {"Type": "Binary", "Value": "/w=="},
    )
    assert (first.headers["x-amz-sns-message-id"], first.headers["x-amz-sns-subscription-arn"]) == (message_id, arn)
    with pytest.raises(urllib.error.HTTPError, match="403"):
        fetch(first.body["UnsubscribeURL"])

    cluster = rds.create_db_cluster(DBClusterIdentifier="shop", **NEW_CLUSTER)["DBCluster"]
    filters = {"SourceType": "db-cluster", "SourceIds": ["shop"], "EventCategories": ["deletion"]}
    created = rds.create_event_subscription(SubscriptionName="Ops", SnsTopicArn=topic, Tags=TAGS, **filters)
    [described] = rds.describe_event_subscriptions(SubscriptionName="Ops")["EventSubscriptionsList"]
    assert described == created["EventSubscription"]
    assert (described["CustSubscriptionId"], described["Status"]) == ("Ops", "active")
    assert rds.list_tags_for_resource(ResourceName=described["EventSubscriptionArn"])["TagList"] == TAGS
    assert "failover" in rds.describe_event_categories()["EventCategoriesMapList"][0]["EventCategories"]
    rds.delete_db_cluster(DBClusterIdentifier="shop", SkipFinalSnapshot=True)
    wait_for(lambda: "DB cluster deleted" in webhook.deliveries[-1].text, 30, "the event")
    event = json.loads(webhook.deliveries[-1].body["Message"])
    verify(webhook.deliveries[-1].body, hashes.SHA1())
    assert event["Source ARN"] == cluster["DBClusterArn"] and event["Event ID"].endswith("#RDS-EVENT-0171")
    assert event["Identifier Link"] == f"{rds.meta.endpoint_url}/console/"

    page = ConsoleClient(own_manager).log_in(*get_administrator_key(own_manager)).request("/console/notifications").text
    assert "pager" in page and "/hook/a&#39;b&amp;lt" in page and "secret" not in page + own_manager.logs()
    key = create_user(own_manager.client("iam"), "viewer", format_policy("rds:Describe*"))
    assert ConsoleClient(own_manager).log_in(*key).request("/console/notifications").status == 403

    rds.delete_event_subscription(SubscriptionName="Ops")
    with pytest.raises(rds.exceptions.SubscriptionNotFoundFault):
        rds.describe_event_subscriptions(SubscriptionName="Ops")
    sns.unsubscribe(SubscriptionArn=arn)
    with pytest.raises(sns.exceptions.NotFoundException):
        sns.get_subscription_attributes(SubscriptionArn=arn)
    sns.delete_topic(TopicArn=topic)
    assert sns.list_topics()["Topics"] == []
