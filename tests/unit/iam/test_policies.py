"""Test how policies are parsed and evaluated."""

from __future__ import annotations

import json

import pytest

from aurora_mysql.iam.managed_policies import AWS_POLICIES
from aurora_mysql.iam.policies import MAX_POLICY_CHARS, PolicyError, evaluate, parse_policy, validate_policy

ALLOW = {"Effect": "Allow", "Action": "*", "Resource": "*"}


def decide(statements, action, resource):
    return evaluate(parse_policy(json.dumps({"Statement": statements})), action, resource)


def test_a_deny_wins_and_nothing_is_allowed_by_default():
    statements = [ALLOW | {"Action": "RDS:*"}, {"Effect": "Deny", "Action": "rds:Delete*", "Resource": "arn:x:pro?"}]
    assert decide(statements, "rds:DeleteDBCluster", "arn:x:prod") is False
    assert decide(statements, "rds:DeleteDBCluster", "arn:x:prod2") is True
    assert decide(statements, "rds-db:connect", "arn:x:prod") is None


def test_negations_and_literal_characters():
    statement = {"Effect": "Allow", "NotAction": "iam:*", "NotResource": ["arn:[ab]", "arn:C"]}
    assert decide(statement, "iam:GetUser", "arn:a") is None
    assert decide(statement, "rds:X", "arn:[ab]") is None
    assert decide(statement, "rds:X", "arn:a") and decide(statement, "rds:X", "arn:c")


def test_policies_that_could_be_misread_are_refused():
    changes = [
        *({"Effect": value} for value in ("allow", ["Allow"], None)),
        *({"Action": value} for value in ([], [1], "", "DeleteDBCluster", "rds: Delete", {"a": 1})),
        *({"Resource": value} for value in ("shop", "arn:${aws:username}", "arn:*" + "x" * MAX_POLICY_CHARS)),
        *({"Condition": {"Bool": {"a": "b"}}}, {"NotAction": "*"}, {"Principal": "*"}, {"NotPrincipal": "*"}),
    ]
    texts = [json.dumps({"Statement": ALLOW | change}) for change in changes]
    texts += [json.dumps({"Statement": ALLOW, **extra}) for extra in ({"Version": "1"}, {"Statements": []})]
    texts += ['{"Statement": {"Effect": "Deny", "Effect": "Allow", "Action": "*", "Resource": "*"}}']
    for text in (*texts, "", "[]", "[" * 5000, '{"Statement": []}', '{"Statement": [5]}'):
        with pytest.raises(PolicyError):
            validate_policy(text)
    trust = {"Effect": "Allow", "Action": "sts:AssumeRole"}
    principals = ("me", {"aws": "*"}, {"AWS": "arn:aws:iam::1:user/*"})
    for extra in ({}, {"Principal": "*", "Resource": "*"}, *({"Principal": value} for value in principals)):
        with pytest.raises(PolicyError):
            parse_policy(json.dumps({"Statement": trust | extra}), is_trust_policy=True)


@pytest.mark.parametrize(
    ("name", "allowed"),
    [
        ("AdministratorAccess", 5),
        ("AmazonRDSFullAccess", 2),
        ("AmazonRDSReadOnlyAccess", 1),
        ("AmazonRDSDataFullAccess", 0),
    ],
)
def test_built_in_policies(name, allowed):
    statements = parse_policy(AWS_POLICIES[f"arn:aws:iam::aws:policy/{name}"]["versions"]["v1"])
    actions = ["rds:DescribeDBClusters", "rds:DeleteDBCluster", "rds-db:connect", "iam:CreateUser", "sts:AssumeRole"]
    assert [action for action in actions if evaluate(statements, action, "arn:x")] == actions[:allowed]
    assert bool(evaluate(statements, "rds-data:ExecuteStatement", "arn:x")) == (allowed in (0, 5))
