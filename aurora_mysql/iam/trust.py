"""Decide which services a role trusts, and keep its trust policy bound to the users and roles that it was written for.

A trust policy names them by ARN, which a later user or role can have too. So the policy is rewritten when an identity
gives up its ARN. The functions take and return its stored form. This module does no I/O.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection

from aurora_mysql.iam.request_context import RequestContext
from aurora_mysql.iam.stored_policies import parse_stored_policy, unwrap_policy, wrap_policy


def trusts_service(policy: str, service: str, context: RequestContext) -> bool:
    """Return True if a statement lets a service, such as "rds.amazonaws.com", assume the role, and none denies it."""
    statements = parse_stored_policy(policy, is_trust_policy=True)
    return {s.allows for s in statements if s.applies_to_service("sts:AssumeRole", service, context)} == {True}


def rename_principal(policy: str, old_arn: str, new_arn: str) -> str:
    """Return the trust policy after a user's ARN has changed."""
    return _replace_principals(policy, ("Allow", "Deny"), lambda arn: new_arn if arn == old_arn else arn)


def revoke_principal(policy: str, deleted_arn: str) -> str:
    """Return the trust policy after a user or role has been deleted. A Deny keeps applying to the name."""
    *_, account, resource = deleted_arn.split(":", 5)
    sessions = f"arn:aws:sts::{account}:assumed-role/{resource.rpartition('/')[2]}/"

    def revoke(arn: str) -> str:
        if arn == deleted_arn or (resource.startswith("role/") and arn.startswith(sessions)):
            return arn.replace(f":{account}:", f":{account}:deleted-", 1)
        return arn

    return _replace_principals(policy, ("Allow",), revoke)


def _replace_principals(policy: str, effects: Collection[str], replace: Callable[[str], str]) -> str:
    """Return a valid trust policy with other AWS principals. If none changes, the text stays as it was written."""
    text = unwrap_policy(policy)
    document = json.loads(text)
    statements = document["Statement"]
    for statement in statements if isinstance(statements, list) else [statements]:
        principal = statement["Principal"]
        if statement["Effect"] in effects and isinstance(principal, dict) and (arns := principal.get("AWS")):
            principal["AWS"] = list(map(replace, arns)) if isinstance(arns, list) else replace(arns)
    return policy if document == json.loads(text) else wrap_policy(json.dumps(document), is_trust_policy=True)
