"""What topics, event subscriptions and alarms accept and queue, and for whom. Nothing is delivered here."""

from __future__ import annotations

import json

import pytest

from aurora_mysql.manager.console.routes import ROOT
from aurora_mysql.manager.core.clusters import CLUSTERS
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.cloudwatch.alarm_states import ALARMS
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.lifecycle import remove_cluster_record
from aurora_mysql.manager.services.rds.renames import rename_cluster
from aurora_mysql.manager.services.sns import outbox, signing, topics
from aurora_mysql.manager.services.sns.messages import build_request
from aurora_mysql.manager.services.sns.records import SUBSCRIPTIONS
from tests.support.local_api import NEW_CLUSTER, NEW_INSTANCE, open_api
from tests.support.topics import configure, create_topic, describe, list_waiting, subscribe

HOOK = "https://hooks.example"
INVALID = "InvalidParameterValue"
ALLOW = {"Effect": "Allow", "Action": "*", "Resource": "*"}
ALARM = {
    "AlarmName": 'busy "<b>',
    "Namespace": "AWS/RDS",
    "MetricName": "CPUUtilization",
    "Statistic": "Average",
    "Period": 60,
    "EvaluationPeriods": 1,
    "Threshold": 80,
    "ComparisonOperator": "GreaterThanThreshold",
}


@pytest.fixture(scope="module")
def signer():
    return signing.generate_signer()


@pytest.fixture
def api(tmp_path, signer, monkeypatch):
    """Return the API with the attributes `topic` and `subscription`."""
    monkeypatch.setattr(topics, "generate_signer", lambda: signer)
    with open_api(tmp_path) as api:
        configure(api, notification_destinations=HOOK)
        api.topic = create_topic(api, "pager")
        api.subscription = subscribe(api, api.topic, HOOK)
        yield api


def create_denied_user(api, action, resource="*"):
    return api.create_user("ann", ALLOW, {"Effect": "Deny", "Action": action, "Resource": resource})


def set_state(api, state, caller=None):
    params = {"AlarmName": ALARM["AlarmName"], "StateValue": state, "StateReason": 'a\n"drill"'}
    return api.try_call("cloudwatch:SetAlarmState", caller, **params)


def test_a_deny_on_a_topic_covers_its_subscriptions(api):
    ann, own = create_denied_user(api, "sns:*", api.topic), {"SubscriptionArn": api.subscription}
    for action, params in {
        "Publish": {"TargetArn": api.topic, "Message": "m"},
        "Subscribe": {"TopicArn": api.topic, "Protocol": "https", "Endpoint": HOOK},
        "CreateTopic": {"Name": "pager"},
        "Unsubscribe": own,
        "GetSubscriptionAttributes": own,
        "SetSubscriptionAttributes": own | {"AttributeName": "RawMessageDelivery", "AttributeValue": "true"},
    }.items():
        assert api.try_call(f"sns:{action}", ann, **params) == "AccessDenied"
    assert api.try_call("sns:CreateTopic", ann, Name="other") is None


@pytest.mark.parametrize(
    ("params", "message"),
    [
        ({"Protocol": "email", "Endpoint": "ann@hooks.example"}, "only by the protocols http and https"),
        ({"Protocol": "http"}, "starts with http://"),
        ({"Endpoint": "https://ann:secret@other.example/x"}, r"at https://other.example:443\. .*destinations"),
        ({"Attributes": {"FilterPolicy": '{"a": ["b"]}'}}, "does not support the subscription attribute"),
        ({"Attributes": {"RawMessageDelivery": "true"}}, "exists with other attributes"),
    ],
)
def test_an_unusable_subscription_is_refused(api, params, message):
    with pytest.raises(ApiError, match=message):
        api.call("sns:Subscribe", **{"TopicArn": api.topic, "Protocol": "https", "Endpoint": HOOK} | params)


def test_only_a_current_token_confirms_and_only_then_messages_are_queued(api):
    request = {"TopicArn": api.topic, "Protocol": "https", "Endpoint": f"{HOOK}/new"}
    assert api.call("sns:Subscribe", **request) == {"SubscriptionArn": "pending confirmation"}
    arn = api.call("sns:Subscribe", **request, ReturnSubscriptionArn=True)["SubscriptionArn"]
    api.call("sns:Publish", TopicArn=api.topic, Message="early")
    [confirmation] = list_waiting(api, arn)
    assert "SubscribeURL" in confirmation and describe(api, arn)["PendingConfirmation"] == "true"
    token = api.manager.document[SUBSCRIPTIONS][arn]["token"]
    for topic, wrong in ((api.topic, ""), (api.topic, "é"), (create_topic(api, "other"), token)):
        assert api.try_call("sns:ConfirmSubscription", TopicArn=topic, Token=wrong) == INVALID
    api.edit_state(lambda document: document[SUBSCRIPTIONS][arn].update(token_expiry_s=1))
    assert api.try_call("sns:ConfirmSubscription", TopicArn=api.topic, Token=token) == INVALID
    assert subscribe(api, api.topic, f"{HOOK}/new") == arn and not list_waiting(api, arn)


def test_a_password_is_shown_only_to_who_may_change_the_subscription(api):
    arn = subscribe(api, api.topic, endpoint := "https://ann:secret@hooks.example")
    assert "secret" not in str(api.call("sns:ListSubscriptions"))
    reader = create_denied_user(api, "sns:SetSubscriptionAttributes")
    assert describe(api, arn, reader)["Endpoint"] == "https://ann:****@hooks.example"
    assert describe(api, arn, api.find_principal("admin"))["Endpoint"] == endpoint


def test_a_topic_accepts_no_guard_that_is_not_enforced(api):
    def try_set(name, value):
        return api.try_call("sns:SetTopicAttributes", TopicArn=api.topic, AttributeName=name, AttributeValue=value)

    def try_policy(**members):
        statement = {"Effect": "Allow", "Principal": {"Service": "events.rds.amazonaws.com"}, "Action": "sns:Publish"}
        return try_set("Policy", json.dumps({"Statement": [statement | members]}))

    assert try_set("Policy", api.call("sns:GetTopicAttributes", TopicArn=api.topic)["Attributes"]["Policy"]) is None
    assert try_policy(Condition={"StringEquals": {"AWS:SourceOwner": api.manager.account}}) is None
    assert try_set("LambdaSuccessFeedbackSampleRate", "0") is None  # Terraform sets this for every topic
    refused = [
        try_policy(Effect="Deny"),
        try_policy(NotPrincipal="*"),
        try_policy(Condition={"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}),
        *(try_set("Policy", text) for text in ("", "[]", '{"Statement": 1}')),
        try_set("KmsMasterKeyId", "alias/aws/sns"),
        try_set("FifoTopic", "true"),
    ]
    assert set(refused) == {INVALID}


def test_the_queue_is_bounded_at_the_cost_of_the_subscriber_that_is_behind(api):
    def publish(document):
        for number in range(100):
            outbox.publish(document, busy, None, f"{number:<30000}")
            outbox.remove(document, healthy)

    busy = create_topic(api, "busy")
    dead, healthy = (subscribe(api, busy, f"{HOOK}/{name}") for name in ("dead", "healthy"))
    api.call("sns:Publish", TopicArn=api.topic, Message="oldest")
    api.edit_state(publish)
    waiting = list_waiting(api, dead)
    assert len(json.dumps(api.manager.document["sns.outbox"])) < 1.01 * outbox.MAX_QUEUE_BYTES
    assert int(waiting[-1]) == 99 and int(waiting[0]) == int(describe(api, dead)["DroppedMessages"]) > 0
    assert list_waiting(api, api.subscription) == ["oldest"] and describe(api, healthy)["DroppedMessages"] == "0"
    assert api.try_call("sns:Publish", TopicArn=busy, Message="m") is None
    api.call("sns:Unsubscribe", SubscriptionArn=healthy)
    assert api.try_call("sns:Publish", TopicArn=busy, Message="m") == "Throttled"
    assert api.try_call("sns:Publish", TopicArn=api.topic, Message="m" * 40_000) == INVALID
    for topic in (busy, api.topic):
        api.call("sns:DeleteTopic", TopicArn=topic)
    assert not api.manager.document["sns.outbox"] and not api.manager.document[SUBSCRIPTIONS]


def test_events_are_filtered_by_type_source_and_category(api):
    def list_notified():
        def record(document):
            outbox.remove(document, api.subscription)
            record_event(document, "db-cluster", "shop", ["failover"], "a")
            record_event(document, "db-cluster", "shop", ["backup", "failure"], "b")
            record_event(document, "db-cluster", "other", ["failover"], "c")
            record_event(document, "db-instance", "shop", ["failover"], "d")

        api.edit_state(record)
        return "".join(json.loads(text)["Event Message"] for text in list_waiting(api, api.subscription))

    name = {"SubscriptionName": "Ops"}
    api.call("rds:CreateDBCluster", DBClusterIdentifier="shop", **NEW_CLUSTER)
    api.call("rds:CreateEventSubscription", **name, SnsTopicArn=api.topic)
    assert list_notified() == "abcd"
    for action, params, expected in (
        ("ModifyEventSubscription", {"SourceType": "db-cluster"}, "abc"),
        ("AddSourceIdentifierToSubscription", {"SourceIdentifier": "SHOP"}, "ab"),
        ("ModifyEventSubscription", {"EventCategories": ["failover", "creation"]}, "a"),
        ("RemoveSourceIdentifierFromSubscription", {"SourceIdentifier": "shop"}, "ac"),
        ("ModifyEventSubscription", {"Enabled": False}, ""),
        ("ModifyEventSubscription", {"Enabled": True, "EventCategories": [], "SourceType": ""}, "abcd"),
    ):
        api.call(f"rds:{action}", **name, **params)
        assert list_notified() == expected
    api.call("sns:DeleteTopic", TopicArn=api.topic)
    [described] = api.call("rds:DescribeEventSubscriptions")["EventSubscriptionsList"]
    assert described["Status"] == "topic-not-exist" and list_notified() == ""


def test_a_wrong_event_subscription_is_refused(api):
    request = {"SubscriptionName": "ops", "SnsTopicArn": api.topic}
    for wrong, code in (
        ({"SnsTopicArn": f"{api.topic}-2"}, "SNSTopicArnNotFoundFault"),
        ({"SourceType": "db-proxy"}, INVALID),
        ({"SourceIds": ["shop"]}, INVALID),
        ({"SourceType": "db-cluster", "SourceIds": ["shop"]}, "SourceNotFoundFault"),
        ({"SourceType": "db-parameter-group", "EventCategories": ["failover"]}, "SubscriptionCategoryNotFoundFault"),
    ):
        assert api.try_call("rds:CreateEventSubscription", **request | wrong) == code
    codes = [api.try_call("rds:CreateEventSubscription", **request) for _ in range(2)]
    assert codes == [None, "SubscriptionAlreadyExistFault"]


@pytest.mark.parametrize("denied", ["sns:Publish", "rds:DescribeEvents"])
def test_an_event_subscription_gives_no_further_permission(api, denied):
    ann, name = create_denied_user(api, denied), {"SubscriptionName": "ops"}
    assert api.try_call("rds:CreateEventSubscription", ann, **name, SnsTopicArn=api.topic) == "AccessDenied"
    api.call("rds:CreateEventSubscription", **name, SnsTopicArn=api.topic)
    assert api.try_call("rds:AddSourceIdentifierToSubscription", ann, **name, SourceIdentifier="a") == "AccessDenied"
    assert api.try_call("rds:ModifyEventSubscription", ann, **name, Enabled=False) is None
    for change in ({"Enabled": True}, {"SnsTopicArn": api.topic}):
        assert api.try_call("rds:ModifyEventSubscription", ann, **name, **change) == "AccessDenied"


def test_an_alarm_publishes_the_transitions_that_have_an_enabled_action(api):
    actions = {"AlarmActions": [api.topic, "arn:aws:automate:us-east-1:ec2:stop"], "OKActions": [api.topic]}
    api.call("cloudwatch:PutMetricAlarm", **ALARM, **actions)
    for state in ("ALARM", "ALARM", "OK", "INSUFFICIENT_DATA"):
        assert set_state(api, state) is None
    api.call("cloudwatch:DisableAlarmActions", AlarmNames=[ALARM["AlarmName"]])
    assert set_state(api, "ALARM") is None
    first, second = map(json.loads, list_waiting(api, api.subscription))
    assert (first["AlarmName"], first["NewStateReason"]) == (ALARM["AlarmName"], 'a\n"drill"')
    assert (first["NewStateValue"], second["OldStateValue"], second["NewStateValue"]) == ("ALARM", "ALARM", "OK")
    history = api.call("cloudwatch:DescribeAlarmHistory", HistoryItemType="Action")["AlarmHistoryItems"]
    assert [json.loads(item["HistoryData"])["actionState"] for item in history] == ["Succeeded", "Failed", "Succeeded"]


def test_an_alarm_gives_no_permission_to_publish(api):
    ann = create_denied_user(api, "sns:Publish")
    assert api.try_call("cloudwatch:PutMetricAlarm", ann, **ALARM, OKActions=[api.topic]) == "AccessDenied"
    api.call("cloudwatch:PutMetricAlarm", **ALARM, OKActions=[api.topic])
    assert set_state(api, "OK", ann) == "AccessDenied"
    api.call("cloudwatch:PutMetricAlarm", ann, **ALARM, OKActions=[f"{api.topic}-later"])
    later = subscribe(api, create_topic(api, "pager-later"), HOOK)
    assert set_state(api, "OK", ann) is None
    assert not list_waiting(api, later) and not list_waiting(api, api.subscription)


def test_an_alarm_of_an_earlier_release_changes_state_and_publishes_once_it_is_put_again(api):
    request = ALARM | {"AlarmActions": [api.topic, "no ARN"]}
    api.call("cloudwatch:PutMetricAlarm", **request)
    api.edit_state(lambda document: document[ALARMS][ALARM["AlarmName"]].pop("topics"))
    assert [set_state(api, "ALARM"), set_state(api, "OK")] == [None, None] and not list_waiting(api, api.subscription)
    api.call("cloudwatch:PutMetricAlarm", **request)
    assert set_state(api, "ALARM") is None and len(list_waiting(api, api.subscription)) == 1


def set_policy(api, *statements):
    policy = json.dumps({"Version": "2008-10-17", "Statement": statements})
    return api.try_call("sns:SetTopicAttributes", TopicArn=api.topic, AttributeName="Policy", AttributeValue=policy)


def admit(api, service, pattern, account=None):
    """Return a statement of a topic's policy that admits a service for some resources."""
    tests = {
        "ArnLike": {"aws:SourceArn": pattern},
        "StringEquals": {"aws:SourceAccount": account or api.manager.account},
    }
    principal = {"Service": f"{service}.amazonaws.com"}
    return ALLOW | {"Principal": principal, "Action": ["SNS:Publish"], "Resource": api.topic, "Condition": tests}


def test_a_topic_admits_only_the_events_of_the_sources_in_its_policy(api):
    def record(document):
        outbox.remove(document, api.subscription)
        record_event(document, "db-instance", "shop-1", ["failover"], "a")
        record_event(document, "db-instance", "other-1", ["failover"], "b")
        record_event(document, "db-cluster", "shop", ["failover"], "c")

    api.call("rds:CreateEventSubscription", SubscriptionName="ops", SnsTopicArn=api.topic)
    [default] = json.loads(api.call("sns:GetTopicAttributes", TopicArn=api.topic)["Attributes"]["Policy"])["Statement"]
    shop = admit(api, "events.rds", "arn:aws:rds:*:*:db:shop-*")
    for statements, expected in (
        ([shop], "a"),
        ([default, shop], "a"),
        ([shop | {"Principal": {"AWS": "*"}}], "a"),
        ([shop, admit(api, "events.rds", "arn:aws:rds:*:*:cluster:*")], "ac"),
        ([shop, shop | {"Condition": {}}], "abc"),
        ([shop | {"Resource": f"{api.topic}-2"}], ""),
        ([admit(api, "events.rds", "arn:*", account="1" * 12)], ""),
        ([admit(api, "cloudwatch", "arn:aws:cloudwatch:*:*:alarm:*")], "abc"),
    ):
        assert set_policy(api, *statements) is None
        api.edit_state(record)
        assert "".join(json.loads(text)["Event Message"] for text in list_waiting(api, api.subscription)) == expected
    for unenforced in ({"Principal": default["Principal"]}, {"Action": "sns:Subscribe"}, {"Condition": {"Like": {}}}):
        assert set_policy(api, shop | unenforced) == INVALID


def test_a_topic_admits_only_the_alarms_in_its_policy(api):
    api.call("cloudwatch:PutMetricAlarm", **ALARM, AlarmActions=[api.topic], OKActions=[api.topic])
    for pattern, state in (("other", "ALARM"), ("busy*", "OK")):
        assert set_policy(api, admit(api, "cloudwatch", f"arn:aws:cloudwatch:*:*:alarm:{pattern}")) is None
        assert set_state(api, state) is None
    assert [json.loads(text)["NewStateValue"] for text in list_waiting(api, api.subscription)] == ["OK"]
    history = api.call("cloudwatch:DescribeAlarmHistory", HistoryItemType="Action")["AlarmHistoryItems"]
    assert sorted(json.loads(item["HistoryData"])["actionState"] for item in history) == ["Failed", "Succeeded"]


def test_full_access_to_rds_can_set_up_notifications(api):
    ann = api.create_user("ann")
    api.call("iam:AttachUserPolicy", UserName="ann", PolicyArn="arn:aws:iam::aws:policy/AmazonRDSFullAccess")
    for action, params in {
        "sns:ListTopics": {},
        "sns:ListSubscriptions": {},
        "rds:CreateEventSubscription": {"SubscriptionName": "ops", "SnsTopicArn": api.topic},
        "cloudwatch:PutMetricAlarm": ALARM | {"AlarmActions": [api.topic]},
    }.items():
        assert api.try_call(action, ann, **params) is None, action
    assert api.try_call("sns:DeleteTopic", ann, TopicArn=api.topic) == "AccessDenied"


def test_an_event_has_auroras_id_and_a_link_to_the_console(api):
    def rename(document):
        document[CLUSTERS]["shop"]["attributes"]["Status"] = "available"
        rename_cluster(api.manager, document, document[CLUSTERS]["shop"], "store")
        record_event(document, "db-instance", "one", ["availability"], "DB instance restarted")
        remove_cluster_record(api.manager, document, "store")

    api.call("rds:CreateEventSubscription", SubscriptionName="ops", SnsTopicArn=api.topic)
    raw = {"AttributeName": "RawMessageDelivery", "AttributeValue": "true"}
    api.call("sns:SetSubscriptionAttributes", SubscriptionArn=api.subscription, **raw)
    api.call("rds:CreateDBCluster", DBClusterIdentifier="shop", **NEW_CLUSTER)
    api.call("rds:CreateDBInstance", DBClusterIdentifier="shop", DBInstanceIdentifier="one", **NEW_INSTANCE)
    api.edit_state(rename)
    document, url = api.manager.document, "https://db.example:3300"
    messages = outbox.list_backlogs(document)[api.subscription]
    events = [json.loads(build_request(document, api.subscription, message, url)[1]) for message in messages]
    described = {(event["Event ID"].partition("#")[2], event["Identifier Link"]) for event in events}
    assert described >= {
        ("RDS-EVENT-0000", f"{url}{ROOT}clusters/shop/overview"),
        ("RDS-EVENT-0172", f"{url}{ROOT}clusters/store/overview"),
        ("RDS-EVENT-0006", f"{url}{ROOT}clusters/store/overview"),
        ("RDS-EVENT-0003", f"{url}{ROOT}"),
        ("RDS-EVENT-0171", f"{url}{ROOT}"),
    }
