"""Find the mistakes that make an ARN in a policy match nothing, so that a Deny would have no effect."""

from __future__ import annotations

import re

_FORM = "arn:PARTITION:SERVICE:REGION:ACCOUNT:RESOURCE"
_NAME_FIELDS = {"partition": r"[a-z0-9?-]+", "service": r"[a-z0-9?.-]+", "region": r"[a-z0-9?-]*"}
_ACCOUNT = "[0-9?]{12}"
#: By service of the manager, the valid account fields. Other services of AWS have rules of their own.
_ACCOUNTS = {
    **dict.fromkeys(("rds", "rds-db", "sts", "logs", "cloudwatch", "secretsmanager"), _ACCOUNT),
    "application-autoscaling": _ACCOUNT,
    "iam": f"{_ACCOUNT}|aws",
    "ec2": f"({_ACCOUNT}|aws|amazon)?",
}


def find_arn_mistake(pattern: str) -> str | None:
    """Return what is wrong with an ARN that may have wildcards, or None.

    A `*` also matches colons, so only the fields before the first one have a known position.
    """
    if pattern != pattern.rstrip():
        return "ends with white space"
    start, wildcard, _ = pattern.partition("*")
    *fields, rest = start.split(":", 5)[1:]
    if not wildcard and (len(fields) < 4 or not rest):
        return f"lacks a field of {_FORM}"
    rules = _NAME_FIELDS | {"account": _ACCOUNTS.get(fields[1] if len(fields) > 1 else "", r"\S*")}
    for (name, rule), field in zip(rules.items(), fields, strict=False):
        if not re.fullmatch(rule, field):
            return f"has no valid {name} in {_FORM}"
    return None
