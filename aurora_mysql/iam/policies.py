"""Parse and evaluate IAM policies. This module does no I/O."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass
from functools import lru_cache

from aurora_mysql.errors import AuroraError
from aurora_mysql.iam.arns import find_arn_mistake
from aurora_mysql.iam.conditions import Condition, parse_conditions
from aurora_mysql.iam.request_context import NO_CONTEXT, RequestContext
from aurora_mysql.iam.variables import (
    Outcome,
    has_variable,
    mask_variables,
    match_all,
    match_any,
    match_wildcards,
    negate,
)
from aurora_mysql.util.json_types import JsonObject, JsonValue

MAX_POLICY_CHARS = 10_240
_ELEMENTS = frozenset(("Sid", "Effect", "Action", "NotAction", "Resource", "NotResource", "Principal", "Condition"))
_VERSIONS = ("2012-10-17", "2008-10-17")
#: A mistyped value would match nothing, so that a Deny would have no effect.
_FORMATS = {
    "Action": (re.compile(r"\*|[\w*?-]+:[\w*?]+", re.ASCII), '"*" or of the form "rds:Describe*"'),
    "Resource": (re.compile(r"\*|arn:.+"), '"*" or an ARN'),
    "Principal": (re.compile(r"\*|[0-9]{12}|arn:[^*?]+"), '"*", an account id or an ARN without wildcards'),
}


class PolicyError(AuroraError):
    """A policy is malformed, or uses an element that the evaluator does not support."""


@dataclass(frozen=True, slots=True)
class Patterns:
    """An element such as Action, or with `is_negated` its opposite, such as NotAction."""

    patterns: tuple[str, ...]
    is_negated: bool = False

    def matches(self, text: str, context: RequestContext = NO_CONTEXT) -> Outcome:
        outcome = match_any(match_wildcards(pattern, context, text) for pattern in self.patterns)
        return negate(outcome) if self.is_negated else outcome


@dataclass(frozen=True, slots=True)
class Statement:
    """One statement. Actions are lower case. In a trust policy, `resources` holds the AWS principals."""

    allows: bool
    actions: Patterns
    resources: Patterns
    conditions: tuple[Condition, ...] = ()
    #: The result of :func:`list_services` for the Principal of a trust policy.
    services: tuple[str, ...] = ()

    @property
    def needs_context(self) -> bool:
        return bool(self.conditions) or any(map(has_variable, self.resources.patterns))

    def applies(self, action: str, resource: str, context: RequestContext) -> bool:
        """Return True if the statement covers the request. If that is unknown, a Deny does and an Allow doesn't."""
        if not self.actions.matches(action.lower()):
            return False
        return self._test_conditions(self.resources.matches(resource, context), context)

    def applies_to_service(self, action: str, service: str, context: RequestContext) -> bool:
        """Return True if a trust policy's statement covers the request of a service, such as "rds.amazonaws.com"."""
        is_named = not {service, "*"}.isdisjoint(self.services)
        return bool(self.actions.matches(action.lower())) and self._test_conditions(is_named, context)

    def _test_conditions(self, is_named: Outcome, context: RequestContext) -> bool:
        outcome = match_all((is_named, *(condition.evaluate(context) for condition in self.conditions)))
        return not self.allows if outcome is None else outcome


def count_chars(text: str) -> int:
    """Return the size of a policy, in which white space doesn't count."""
    return len("".join(text.split()))


def validate_policy(text: str, is_trust_policy: bool = False) -> None:
    """Raise PolicyError unless a new policy may be stored. A stored one only has to pass :func:`parse_policy`."""
    if count_chars(text) > MAX_POLICY_CHARS:
        raise PolicyError(f"a policy has at most {MAX_POLICY_CHARS} characters apart from white space")
    for statement in parse_policy(text, is_trust_policy):
        for pattern in statement.resources.patterns:
            if pattern.startswith("arn:") and (mistake := find_arn_mistake(mask_variables(pattern))):
                raise PolicyError(f"the ARN {pattern[:200]!r} {mistake}")


@lru_cache(maxsize=1024)
def parse_policy(text: str, is_trust_policy: bool = False) -> tuple[Statement, ...]:
    """Return the statements of a policy document. Raises PolicyError."""
    try:
        document = json.loads(text, object_pairs_hook=_build_object)
    except json.JSONDecodeError as error:
        problem = error.msg.removesuffix(" at").removesuffix(" starting")
        raise PolicyError(
            f"the policy is not valid JSON at line {error.lineno}, column {error.colno}: {problem}"
        ) from None
    except (ValueError, RecursionError):
        raise PolicyError("the policy is not valid JSON") from None
    if not isinstance(document, dict) or not document.get("Statement"):
        raise PolicyError("the policy has no Statement")
    if document.keys() - {"Version", "Id", "Statement"} or document.get("Version", _VERSIONS[0]) not in _VERSIONS:
        raise PolicyError(f'a policy has only a Statement, an Id and the Version "{_VERSIONS[0]}"')
    statements = document["Statement"] if isinstance(document["Statement"], list) else [document["Statement"]]
    parsed = tuple(_parse_statement(statement, is_trust_policy) for statement in statements)
    for statement in parsed:
        _check_variables(statement, document.get("Version"))
    return parsed


def evaluate(
    statements: Iterable[Statement], action: str, resource: str, context: RequestContext = NO_CONTEXT
) -> bool | None:
    """Return False if a statement denies the request, else True if one allows it, else None."""
    outcomes = {s.allows for s in statements if s.applies(action, resource, context)}
    return all(outcomes) if outcomes else None


def list_services(principal: JsonValue) -> tuple[str, ...]:
    """Return the services that a Principal element names, with "*" if it names everyone."""
    if not isinstance(principal, dict):
        return ("*",) if principal == "*" else ()
    return ("*",) if "*" in list_texts(principal.get("AWS")) else list_texts(principal.get("Service"))


def list_texts(value: JsonValue) -> tuple[str, ...]:
    """Return the strings of an element that is a string or a list, and has not been validated."""
    return tuple(item for item in (value if isinstance(value, list) else [value]) if isinstance(item, str))


def _build_object(pairs: list[tuple[str, JsonValue]]) -> JsonObject:
    if len(members := dict(pairs)) < len(pairs):
        raise PolicyError("an object of the policy has two members with the same name")
    return members


def _parse_statement(statement: JsonValue, is_trust_policy: bool) -> Statement:
    if not isinstance(statement, dict) or statement.get("Effect") not in ("Allow", "Deny"):
        raise PolicyError('each statement needs an Effect of "Allow" or "Deny"')
    # Ignoring an element such as NotPrincipal would allow more than the author intended.
    if unsupported := sorted(name for name in statement.keys() - _ELEMENTS if statement[name]):
        raise PolicyError(f"the policy element {unsupported[0][:100]} is not supported")
    if ("Principal" in statement) != is_trust_policy:
        raise PolicyError("a role's trust policy needs a Principal, and no other policy may have one")
    if is_trust_policy and statement.keys() & {"Resource", "NotResource"}:
        raise PolicyError("a role's trust policy has no Resource")
    actions = _parse_element(statement, "Action")
    actions = Patterns(tuple(pattern.lower() for pattern in actions.patterns), actions.is_negated)
    resources = _parse_principal(statement["Principal"]) if is_trust_policy else _parse_element(statement, "Resource")
    try:
        conditions = parse_conditions(statement.get("Condition") or {})
    except ValueError as error:
        raise PolicyError(str(error)) from None
    services = list_services(statement.get("Principal"))
    return Statement(statement["Effect"] == "Allow", actions, resources, conditions, services)


def _check_variables(statement: Statement, version: str | None) -> None:
    """Refuse a variable that would be taken as plain text, so that a Deny would have no effect."""
    texts = (*statement.resources.patterns, *(text for condition in statement.conditions for text in condition.texts))
    for text in filter(has_variable, texts):
        if version != _VERSIONS[0]:
            raise PolicyError(f'a policy with variables needs the Version "{_VERSIONS[0]}"')
        if has_variable(mask_variables(text)):
            raise PolicyError(f"{text[:200]!r} has a variable that is not of the form ${{aws:username}}")


def _parse_element(statement: JsonObject, name: str) -> Patterns:
    if (name in statement) == (f"Not{name}" in statement):
        raise PolicyError(f"each statement needs either {name} or Not{name}")
    return Patterns(_parse_strings(name, statement.get(name, statement.get(f"Not{name}"))), name not in statement)


def _parse_principal(principal: JsonValue) -> Patterns:
    """Return the AWS principals. Other kinds, such as services, never sign a request here."""
    if principal == "*":
        return Patterns(("*",))
    if not isinstance(principal, dict) or principal.keys() - {"AWS", "Service", "Federated", "CanonicalUser"}:
        raise PolicyError('Principal must be "*" or an object such as {"AWS": "arn:..."}')
    return Patterns(_parse_strings("Principal", principal["AWS"]) if "AWS" in principal else ())


def _parse_strings(name: str, value: JsonValue) -> tuple[str, ...]:
    values = value if isinstance(value, list) else [value]
    texts = tuple(item for item in values if isinstance(item, str) and item)
    if not texts or len(texts) < len(values):
        raise PolicyError(f"{name} must be a string or a list of strings")
    if name != "Resource" and any(map(has_variable, texts)):
        raise PolicyError(f"{name} can't have policy variables")
    pattern, description = _FORMATS[name]
    if not all(pattern.fullmatch(item) for item in texts):
        raise PolicyError(f"each {name} must be {description}")
    return texts
