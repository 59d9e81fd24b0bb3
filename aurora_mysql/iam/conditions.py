"""Parse and evaluate the Condition of a policy's statement. This module does no I/O."""

from __future__ import annotations

import ipaddress
import operator
import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from fnmatch import fnmatchcase
from typing import Any

from aurora_mysql.iam.request_context import RequestContext
from aurora_mysql.iam.variables import (
    Outcome,
    match_all,
    match_any,
    match_pattern,
    match_text,
    match_wildcards,
    negate,
)
from aurora_mysql.util.json_types import JsonValue

_FOR_ALL, _FOR_ANY, _IF_EXISTS, _NULL = "ForAllValues", "ForAnyValue", "IfExists", "Null"
_NUMBER = re.compile(r"[+-]?[0-9]{1,40}(\.[0-9]{1,40})?")
_ARN_FIELDS = 6


@dataclass(frozen=True, slots=True)
class _Operator:
    """`compare` gets a value of the policy, as `parse` has returned it, and one of the request.

    Both functions raise ValueError for a value of another type.
    """

    parse: Callable[[str], object]
    compare: Callable[[Any, RequestContext, str], Outcome]
    is_negated: bool = False


@dataclass(frozen=True, slots=True)
class Condition:
    """One operator on one key. `texts` are the policy's values, and `values` the same after parsing."""

    name: str
    key: str
    texts: tuple[str, ...]
    values: tuple[object, ...]
    quantifier: str
    if_exists: bool

    def evaluate(self, context: RequestContext) -> Outcome:
        if (given := context.find(self.key)) is None or self.name == "BinaryEquals":
            return None
        if self.name == _NULL:
            return (not given) in self.values
        if not given:
            is_true_for_nothing = self.quantifier == _FOR_ALL if self.quantifier else _OPERATORS[self.name].is_negated
            return self.if_exists or is_true_for_nothing
        outcomes = {self._test(context, value) for value in given}
        if self.quantifier:
            return (match_all if self.quantifier == _FOR_ALL else match_any)(outcomes)
        # Without a quantifier, the policy doesn't say which of several values counts.
        return outcomes.pop() if len(outcomes) == 1 else None

    def _test(self, context: RequestContext, given: str) -> Outcome:
        rule = _OPERATORS[self.name]
        try:
            outcome = match_any(rule.compare(value, context, given) for value in self.values)
        except ValueError:
            return None
        return negate(outcome) if rule.is_negated else outcome


def parse_conditions(block: JsonValue) -> tuple[Condition, ...]:
    """Return the conditions of a Condition element, all of which must hold. Raises ValueError with the reason."""
    items = block.items() if isinstance(block, dict) else ()
    operators = {name: keys for name, keys in items if isinstance(keys, dict) and keys}
    if operators != block:
        raise ValueError('a Condition has the form {"OPERATOR": {"KEY": "VALUE"}}')
    return tuple(_parse_condition(name, key, value) for name, keys in operators.items() for key, value in keys.items())


def _parse_condition(full_name: str, key: str, value: JsonValue) -> Condition:
    quantifier, _, rest = full_name.rpartition(":")
    name = rest.removesuffix(_IF_EXISTS)
    if name not in _OPERATORS or quantifier not in ("", _FOR_ALL, _FOR_ANY) or name == _NULL != full_name:
        raise ValueError(f"{full_name[:100]!r} is not a condition operator")
    if not re.fullmatch(r"[^\s:]+:\S.*", key):
        raise ValueError(f"the condition key {key[:100]!r} is not of the form aws:SourceIp")
    items = value if isinstance(value, list) else [value]
    if not items or not all(isinstance(item, str | int | float) for item in items):
        raise ValueError(f"the condition on {key[:100]!r} needs a value or a list of values")
    texts = tuple(str(item).lower() if isinstance(item, bool) else str(item) for item in items)
    try:
        values = tuple(map(_OPERATORS[name].parse, texts))
    except ValueError:
        raise ValueError(f"the condition on {key[:100]!r} has a value that {name} can't compare") from None
    return Condition(name, key, texts, values, quantifier, name != rest)


def _parse_bool(text: str) -> bool:
    if text.lower() not in ("true", "false"):
        raise ValueError(text)
    return text.lower() == "true"


def _parse_number(text: str) -> Decimal:
    if not _NUMBER.fullmatch(text):
        raise ValueError(text)
    return Decimal(text)


def _parse_time_s(text: str) -> float:
    """Parse Unix seconds or ISO 8601, which is in UTC unless it has an offset."""
    if _NUMBER.fullmatch(text):
        return float(text)
    moment = datetime.fromisoformat(text)
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()


def _parse_network(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
    return ipaddress.ip_network(text, strict=False)


def _match_equal(template: str, context: RequestContext, given: str) -> Outcome:
    return match_text(template, context, lambda text: text == given)


def _match_any_case(template: str, context: RequestContext, given: str) -> Outcome:
    return match_text(template, context, lambda text: text.lower() == given.lower())


def _match_arn(template: str, context: RequestContext, given: str) -> Outcome:
    """Match each field by itself, so that a wildcard stays in its field, unless the pattern omits fields."""

    def test(pattern: str) -> bool:
        patterns, fields = pattern.split(":", _ARN_FIELDS - 1), given.split(":", _ARN_FIELDS - 1)
        if len(patterns) < _ARN_FIELDS:
            return fnmatchcase(given, pattern)
        return len(fields) == _ARN_FIELDS and all(map(fnmatchcase, fields, patterns, strict=False))

    return match_pattern(template, context, test)


def _match_address(network: ipaddress.IPv4Network | ipaddress.IPv6Network, _: RequestContext, given: str) -> Outcome:
    return ipaddress.ip_address(given) in network


def _define_comparison(parse: Callable[[str], object], test: Callable[[Any, Any], bool]) -> _Operator:
    return _Operator(parse, lambda value, _, given: test(parse(given), value))


def _define_operators() -> dict[str, _Operator]:
    operators = dict.fromkeys(("Bool", _NULL), _define_comparison(_parse_bool, operator.eq))
    # No key has a binary value, so this operator is valid but can't be evaluated.
    operators["BinaryEquals"] = _Operator(str, _match_equal)
    pairs = [
        ("StringEquals", "StringNotEquals", _Operator(str, _match_equal)),
        ("StringEqualsIgnoreCase", "StringNotEqualsIgnoreCase", _Operator(str, _match_any_case)),
        ("StringLike", "StringNotLike", _Operator(str, match_wildcards)),
        ("ArnEquals", "ArnNotEquals", _Operator(str, _match_arn)),
        ("ArnLike", "ArnNotLike", _Operator(str, _match_arn)),
        ("IpAddress", "NotIpAddress", _Operator(_parse_network, _match_address)),
    ]
    for family, parse in (("Numeric", _parse_number), ("Date", _parse_time_s)):
        pairs.append((f"{family}Equals", f"{family}NotEquals", _define_comparison(parse, operator.eq)))
        operators[f"{family}LessThan"] = _define_comparison(parse, operator.lt)
        operators[f"{family}LessThanEquals"] = _define_comparison(parse, operator.le)
        operators[f"{family}GreaterThan"] = _define_comparison(parse, operator.gt)
        operators[f"{family}GreaterThanEquals"] = _define_comparison(parse, operator.ge)
    for name, opposite, rule in pairs:
        operators |= {name: rule, opposite: _Operator(rule.parse, rule.compare, is_negated=True)}
    return operators


_OPERATORS = _define_operators()
