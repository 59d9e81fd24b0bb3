"""Check a topic's policy, and decide which resources' events and alarms it admits. This module does no I/O.

IAM policies decide what users and roles may do, so a topic's policy grants nothing. It only restricts a service for
which it has a condition on the source.
"""

from __future__ import annotations

import json

from aurora_mysql.iam.conditions import parse_conditions
from aurora_mysql.iam.policies import Patterns, list_services, list_texts
from aurora_mysql.iam.request_context import RequestContext, describe_source
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.services.sns.records import PUBLISH, TOPICS
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.util.json_types import JsonObject, JsonValue

MAX_POLICY_CHARS = 8192
_ELEMENTS = frozenset(("Sid", "Effect", "Principal", "Action", "Resource", "Condition"))
#: A condition that compares these keys with the only account always holds.
_ACCOUNT_KEYS = ("aws:sourceowner", "aws:sourceaccount", "aws:principalaccount")
_SOURCE_KEYS = ("aws:sourcearn", *_ACCOUNT_KEYS)


def check_policy(text: str, account: str) -> None:
    """Raise InvalidParameter if a policy is malformed, or has a restriction that would not be enforced."""
    try:
        statements = _list_statements(text)
    except (ValueError, TypeError, KeyError, RecursionError):
        statements = []
    if not statements or len(text) > MAX_POLICY_CHARS:
        raise InvalidParameter(f"Policy must be JSON with a Statement, of at most {MAX_POLICY_CHARS} characters.")
    for statement in statements:
        if not isinstance(statement, dict) or statement.get("Effect") != "Allow" or statement.keys() - _ELEMENTS:
            raise InvalidParameter(
                "A topic's policy can have only Allow statements with Principal, Action, Resource and Condition."
                " Deny access to the topic in IAM policies."
            )
        if _restricts(statement, account):
            _check_restriction(statement)


def admits_source(document: Document, topic: str, service: str, source_arn: str) -> bool:
    """Return True if the topic exists, and lets a service such as "cloudwatch.amazonaws.com" publish for a resource."""
    if topic not in document[TOPICS]:
        return False
    account = document["iam"]["account"]
    statements = [
        one
        for one in _list_statements(document[TOPICS][topic]["Policy"])
        if isinstance(one, dict) and _covers(one, service)
    ]
    if not any(_restricts(statement, account) for statement in statements):
        return True
    context = describe_source(source_arn) | RequestContext({"aws:principalaccount": (account,)})
    return any(
        Patterns(list_texts(statement.get("Resource", "*"))).matches(topic)
        and (not _restricts(statement, account) or _holds(statement["Condition"], context))
        for statement in statements
    )


def _list_statements(text: str) -> list[JsonValue]:
    statements = json.loads(text, object_pairs_hook=_build_object)["Statement"]
    return statements if isinstance(statements, list) else [statements]


def _build_object(pairs: list[tuple[str, JsonValue]]) -> JsonObject:
    if len(members := dict(pairs)) < len(pairs):
        raise ValueError("a repeated key could hide a Deny")
    return members


def _restricts(statement: JsonObject, account: str) -> bool:
    """Return True if a statement has a condition other than those that always hold."""
    condition = statement.get("Condition", {})
    return not isinstance(condition, dict) or not all(
        operator == "StringEquals"
        and isinstance(tests, dict)
        and all(key.lower() in _ACCOUNT_KEYS and value in (account, [account]) for key, value in tests.items())
        for operator, tests in condition.items()
    )


def _check_restriction(statement: JsonObject) -> None:
    try:
        conditions = parse_conditions(statement["Condition"])
    except ValueError as error:
        raise InvalidParameter(f"Policy is invalid: {error}.") from None
    if any(condition.key.lower() not in _SOURCE_KEYS for condition in conditions):
        raise InvalidParameter(
            "A topic's policy can have conditions only on aws:SourceArn, aws:SourceAccount, aws:SourceOwner and"
            " aws:PrincipalAccount. Put other conditions in IAM policies."
        )
    if not (list_services(statement.get("Principal")) and _names_publish(statement)):
        raise InvalidParameter(
            f'A condition on the source needs the Action {PUBLISH}, and a service or "*" as its Principal.'
            " Restrict users and roles in IAM policies."
        )


def _covers(statement: JsonObject, service: str) -> bool:
    return not {service, "*"}.isdisjoint(list_services(statement.get("Principal"))) and _names_publish(statement)


def _names_publish(statement: JsonObject) -> bool:
    return bool(Patterns(tuple(map(str.lower, list_texts(statement.get("Action"))))).matches(PUBLISH.lower()))


def _holds(block: JsonValue, context: RequestContext) -> bool:
    return all(condition.evaluate(context) for condition in parse_conditions(block))
