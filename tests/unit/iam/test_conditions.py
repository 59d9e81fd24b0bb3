"""Test conditions and policy variables, with keys that are present, absent or unknown."""

from __future__ import annotations

import json

import pytest

from aurora_mysql.iam.policies import PolicyError, evaluate, parse_policy, validate_policy
from aurora_mysql.iam.request_context import Origin, describe_request, describe_request_tags, describe_resource

ALLOW = {"Effect": "Allow", "Action": "*", "Resource": "*"}
NOW_S = 1_800_000_000  # 2027-01-15T08:00:00Z
TAGS = {"Team": "blue", "size": "10", "star": "*", "role": "arn:aws:iam::1:role/a:b", "twice": "a", "TWICE": "b"}
CONTEXT = (
    describe_request(Origin("::ffff:10.1.2.3", False), "us-east-1", NOW_S)
    | describe_resource("arn:aws:rds:us-east-1:1:cluster:shop", TAGS.items())
    | describe_request_tags([("team", "blue"), ("cost", "1")])
)
TEAM, ABSENT, UNKNOWN = "aws:ResourceTag/team", "aws:ResourceTag/none", "aws:SourceVpc"


def format_document(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def find_outcome(change, resource="arn:x", context=CONTEXT):
    """Return whether a statement holds, or None if it doesn't as an Allow but does as a Deny."""
    allows, denies = (
        evaluate(parse_policy(format_document({"Effect": effect, "Action": "*", **change})), "a:b", resource, context)
        is not None
        for effect in ("Allow", "Deny")
    )
    assert denies or not allows
    return allows if allows == denies else None


def check(name, key, value, context=CONTEXT):
    return find_outcome({"Resource": "*", "Condition": {name: {key: value}}}, context=context)


@pytest.mark.parametrize(
    ("name", "key", "holds", "fails"),
    [
        ("StringEquals", TEAM, ["red", "blue"], ["Blue", "b*"]),
        ("StringEquals", "RDS:Cluster-Tag/TEAM", "${aws:RequestTag/team}", "${aws:RequestTag/cost}"),
        ("StringEquals", TEAM, "${aws:RequestTag/none, 'blue'}", "blue${aws:RequestTag/none}"),
        ("StringNotEquals", TEAM, ["red", "${aws:RequestTag/none}"], ["red", "blue"]),
        ("StringEqualsIgnoreCase", TEAM, "BLUE", "red"),
        ("StringNotEqualsIgnoreCase", TEAM, "red", "BLUE"),
        ("StringLike", TEAM, "b?u*", ["[b]lue", "${aws:ResourceTag/star}", "blu${?}"]),
        ("StringNotLike", "aws:ResourceTag/star", "a*", "${*}"),
        ("StringEqualsIfExists", "rds:req-tag/team", "blue", "red"),
        ("NumericLessThan", "aws:ResourceTag/size", 10.5, "9"),
        ("NumericNotEquals", "aws:EpochTime", 1, NOW_S),
        ("DateGreaterThan", "aws:CurrentTime", "2027-01-15T08:59:59+01:00", "2027-01-15T08:00:00Z"),
        ("DateLessThanEquals", "aws:CurrentTime", NOW_S, "2027-01-15"),
        ("DateEquals", "aws:EpochTime", "2027-01-15T08:00:00", NOW_S + 1),
        ("Bool", "aws:SecureTransport", False, "True"),
        ("IpAddress", "aws:SourceIp", ["::1", "10.1.2.200/24"], ["10.1.2.4", "::/0"]),
        ("NotIpAddress", "aws:SourceIp", "10.2.0.0/16", ["10.2.0.0/16", "10.1.2.3"]),
        ("ArnLike", "aws:ResourceTag/role", "arn:aws:iam::*:role/*", "arn:*:*:*:role/a:b"),
        ("ArnNotEquals", "aws:ResourceTag/role", "arn:aws:s3:*", "arn:aws:iam:*"),
        ("Null", TEAM, "false", "true"),
        ("Null", "rds:db-tag/team", True, False),
        ("ForAllValues:StringEquals", "aws:TagKeys", ["team", "cost", "more"], "team"),
        ("ForAnyValue:StringLike", "aws:TagKeys", "c*", "x*"),
        ("ForAnyValue:StringNotEquals", "aws:TagKeys", "team", ["team", "cost"]),
        ("ForAllValues:StringNotEquals", "aws:TagKeys", "more", "team"),
    ],
)
def test_operators(name, key, holds, fails):
    assert (check(name, key, holds), check(name, key, fails)) == (True, False)


@pytest.mark.parametrize(
    ("name", "value", "holds_if_absent"),
    [
        ("StringEquals", "a", False),
        ("StringNotEquals", "a", True),
        ("StringEqualsIfExists", "a", True),
        ("StringNotLikeIfExists", "a", True),
        ("NotIpAddress", "10.0.0.0/8", True),
        ("DateLessThan", "2030-01-01", False),
        ("Bool", "false", False),
        ("BoolIfExists", "false", True),
        ("Null", "true", True),
        ("Null", "false", False),
        ("ForAllValues:StringEquals", "a", True),
        ("ForAnyValue:StringNotEquals", "a", False),
    ],
)
def test_an_absent_key_follows_aws_and_an_unknown_one_never_grants(name, value, holds_if_absent):
    assert check(name, ABSENT, value) is holds_if_absent
    assert check(name, UNKNOWN, value) is check(name, "s3:ExistingObjectTag/a", value) is None


def test_what_cannot_be_compared_never_grants():
    assert check("BinaryEqualsIfExists", ABSENT, "YQ==") is None
    assert check("NumericNotEquals", TEAM, 1) is check("NotIpAddress", TEAM, "::1") is None
    assert check("StringNotEquals", TEAM, "${aws:SourceVpc, 'a'}") is None
    assert check("StringEquals", "aws:ResourceTag/twice", "a") is check("StringEquals", "aws:TagKeys", "team") is None
    for origin in (None, Origin("localhost", True)):
        assert check("NotIpAddress", "aws:SourceIp", "::1", describe_request(origin, "r", NOW_S)) is None


def test_all_conditions_must_hold():
    for other, outcome in (({TEAM: "blue"}, True), ({TEAM: "red", UNKNOWN: "a"}, False), ({UNKNOWN: "a"}, None)):
        condition = {"Bool": {"aws:SecureTransport": "false"}, "StringEquals": other}
        assert find_outcome({"Resource": "*", "Condition": condition}) is outcome


def test_variables_in_resources():
    for key, outcome in ((TEAM, True), ("aws:ResourceTag/star", False), (ABSENT, False), (UNKNOWN, None)):
        pattern = f"arn:aws:rds:*:*:cluster:${{{key}}}-*"
        assert find_outcome({"Resource": pattern}, "arn:aws:rds:r:1:cluster:blue-1") is outcome
        opposite = None if outcome is None else not outcome
        assert find_outcome({"NotResource": pattern}, "arn:aws:rds:r:1:cluster:blue-1") is opposite
    validate_policy(format_document(ALLOW | {"Resource": "arn:aws:iam::${aws:PrincipalAccount}:user/${aws:username}"}))


def test_malformed_conditions_are_refused():
    conditions = [
        *("text", ["a"], {"Bool": {}}, {"Bool": "true"}, {"StringEquals": {"username": "a"}}),
        *({name: {TEAM: "true"}} for name in ("StringEqual", "NullIfExists", "ForAll:Bool", "IpAddress", "DateEquals")),
        *({"StringEquals": {TEAM: value}} for value in ([], None, {"a": 1}, [["a"]], "${aws:username", "${name}")),
        *({name: {TEAM: "NaN"}} for name in ("Bool", "Null", "NumericEquals")),
    ]
    for condition in conditions:
        with pytest.raises(PolicyError):
            validate_policy(format_document(ALLOW | {"Condition": condition}))
    with pytest.raises(PolicyError, match="needs the Version"):
        validate_policy(json.dumps({"Statement": ALLOW | {"Condition": {"StringLike": {TEAM: "${aws:userid}"}}}}))
