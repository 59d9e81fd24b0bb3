"""The attributes that a topic may have. This module does no I/O."""

from __future__ import annotations

import json
import re
from typing import Any

from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.services.sns.signing import DIGESTS

MAX_DISPLAY_NAME_CHARS, MAX_POLICY_CHARS = 100, 8192
#: The attributes of features that don't exist here, with the value that turns each off. Terraform sends some of them.
_TURNED_OFF = {
    r"(Application|Firehose|HTTP|Lambda|SQS)SuccessFeedbackSampleRate": "0",
    r"(Application|Firehose|HTTP|Lambda|SQS)(Success|Failure)FeedbackRoleArn|DeliveryPolicy|KmsMasterKeyId": "",
    r"FifoTopic|ContentBasedDeduplication": "false",
    r"TracingConfig": "PassThrough",
}
#: A condition that compares these keys with the only account always holds.
_ACCOUNT_KEYS = ("aws:sourceowner", "aws:sourceaccount", "aws:principalaccount")


def build_defaults(arn: str, account: str) -> dict[str, str]:
    """Return the attributes of a new topic. Its policy leaves every decision to the account's IAM policies."""
    principal = {"AWS": f"arn:aws:iam::{account}:root"}
    statement = {"Effect": "Allow", "Principal": principal, "Action": "sns:*", "Resource": arn}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    return {"DisplayName": "", "Policy": policy, "SignatureVersion": "2"}


def check_attribute(name: str, value: str, account: str) -> None:
    """Raise InvalidParameter unless a topic can have this attribute."""
    if name == "DisplayName":
        if len(value) > MAX_DISPLAY_NAME_CHARS or not value.isprintable():
            raise InvalidParameter(f"DisplayName has at most {MAX_DISPLAY_NAME_CHARS} printable characters.")
    elif name == "SignatureVersion":
        if value not in DIGESTS:
            raise InvalidParameter("SignatureVersion must be 1 or 2.")
    elif name == "Policy":
        _check_policy(value, account)
    elif not any(re.fullmatch(names, name) and value in ("", off) for names, off in _TURNED_OFF.items()):
        raise InvalidParameter(f"aurora-mysql does not support the topic attribute {name[:100]}.")


def _check_policy(text: str, account: str) -> None:
    try:
        statements = json.loads(text, object_pairs_hook=_build_object)["Statement"]
    except (ValueError, TypeError, KeyError, RecursionError):
        statements = None
    if not statements or len(text) > MAX_POLICY_CHARS:
        raise InvalidParameter(f"Policy must be JSON with a Statement, of at most {MAX_POLICY_CHARS} characters.")
    if not all(_only_grants(item, account) for item in (statements if isinstance(statements, list) else [statements])):
        raise InvalidParameter(
            "aurora-mysql does not enforce topic policies, so it refuses one with a Deny, or with a Condition on"
            " anything but this account. Restrict the topic in IAM policies."
        )


def _build_object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    if len(members := dict(pairs)) < len(pairs):
        raise ValueError("a repeated key could hide a Deny")
    return members


def _only_grants(statement: Any, account: str) -> bool:
    if not isinstance(statement, dict) or statement.get("Effect") != "Allow":
        return False
    if statement.keys() - {"Sid", "Effect", "Principal", "Action", "Resource", "Condition"}:
        return False
    condition = statement.get("Condition", {})
    return isinstance(condition, dict) and all(
        operator == "StringEquals"
        and isinstance(tests, dict)
        and all(key.lower() in _ACCOUNT_KEYS and value in (account, [account]) for key, value in tests.items())
        for operator, tests in condition.items()
    )
