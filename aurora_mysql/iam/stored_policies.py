"""Store policies so that a release without conditions denies what it can't evaluate. This module does no I/O.

Such a release fails on a Condition or a variable, and its manager then stops updating the clusters' settings, in which
revoked permissions would live on. So a policy that has either is stored as the Id of a policy that denies everything.
The prefixes are part of the stored format.
"""

from __future__ import annotations

from contextlib import suppress
from functools import lru_cache

from aurora_mysql.iam.policies import MAX_POLICY_CHARS, PolicyError, Statement, count_chars, parse_policy

DENY_ALL = '{"Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}'
_PREFIX = '{"Statement":{"Effect":"Deny","Action":"*","Resource":"*"},"Id":'
_TRUST_PREFIX = '{"Statement":{"Effect":"Deny","Action":"*","Principal":"*"},"Id":'
#: An older release applies MAX_POLICY_CHARS to the stored text.
MAX_CONDITIONAL_POLICY_CHARS = MAX_POLICY_CHARS - 140


def check_size(text: str, is_trust_policy: bool = False) -> None:
    """Raise PolicyError if a new, valid policy is too long to be wrapped."""
    if wrap_policy(text, is_trust_policy) != text and count_chars(text) > MAX_CONDITIONAL_POLICY_CHARS:
        limit = f"{MAX_CONDITIONAL_POLICY_CHARS} characters apart from white space"
        raise PolicyError(f"a policy with a Condition or a variable has at most {limit}")


def wrap_policy(text: str, is_trust_policy: bool = False) -> str:
    """Return the stored form of a policy. Raises PolicyError."""
    is_plain = not any(statement.needs_context for statement in parse_policy(text, is_trust_policy))
    if is_plain and unwrap_policy(text) == text:
        return text
    return f"{_TRUST_PREFIX if is_trust_policy else _PREFIX}{text}}}"


def unwrap_policy(stored: str) -> str:
    """Return a stored policy as its author wrote it."""
    for prefix in (_PREFIX, _TRUST_PREFIX):
        if stored.startswith(prefix):
            return stored[len(prefix) : -1]
    return stored


@lru_cache(maxsize=1024)
def parse_stored_policy(stored: str, is_trust_policy: bool = False) -> tuple[Statement, ...]:
    """Return the statements of a stored policy. One that wraps what only a later release knows denies everything."""
    with suppress(PolicyError):
        return parse_policy(unwrap_policy(stored), is_trust_policy)
    return parse_policy(stored, is_trust_policy)
