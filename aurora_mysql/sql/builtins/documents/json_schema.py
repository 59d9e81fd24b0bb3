"""JSON_SCHEMA_VALID and JSON_SCHEMA_VALIDATION_REPORT, for draft 4 of JSON Schema.

The jsonschema library validates a document against a reduced schema, within limits on time and depth.
"""

from __future__ import annotations

import importlib
import json
import math
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cache, partial
from itertools import islice
from types import ModuleType
from typing import Any, Protocol

import regex

from aurora_mysql.catalog.values.json_format import dump_json
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.builtins.documents.schemas import (
    LOCATION,
    MEMBERS,
    MemberRules,
    Schema,
    Subschema,
    format_pointer,
    is_number,
)
from aurora_mysql.sql.functions.parameters import STRING, WARNINGS
from aurora_mysql.sql.functions.registry import builtin
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.diagnostics import end_if_killed
from aurora_mysql.sql.udf.json import order_key, parse_argument
from aurora_mysql.util.memoize import bounded_cache

#: References can make the work grow exponentially, so the number of applied keywords has a limit.
_BASE_STEPS, _STEPS_PER_CHARACTER = 100_000, 20
#: Enough for a document of the maximum depth with three keywords on each level.
_MAX_DEPTH = 320
_PATTERN_TIMEOUT_S = 0.5


class _Validator(Protocol):
    """The part of the library's validator that the keywords here use."""

    def descend(self, instance: JsonNode, schema: Subschema | bool, path: str | None = None) -> Iterator[Exception]: ...


#: The library's signature of a keyword: (validator, the keyword's value, the document's value, subschema) -> errors.
_Keyword = Callable[[_Validator, Any, JsonNode, Subschema], Iterable[Exception]]


@dataclass(slots=True)
class _Run:
    schema: Schema
    session: int
    steps_left: int
    depth: int = 0


_run: ContextVar[_Run] = ContextVar("json_schema_run")


@bounded_cache(calls=64, items=1_000_000)
def _load_schema(text: str, function: str) -> Schema:
    root = parse_argument(text, 1, function)
    if not isinstance(root, dict):
        raise mysql_error(ER.INVALID_JSON_TYPE, 1, function, "object")
    return Schema(root)


def _find_violation(schema_text: str, document: str, function: str, session: int) -> tuple[str, str, str] | None:
    """Return the first violated keyword, with its locations in the schema and in the document.

    Raises 1235 or 3699 if a limit is exceeded, and 1317 if the statement is killed.
    """
    schema = _load_schema(schema_text, function)
    # MySQL visits the members of an object in their stored order.
    value = json.loads(dump_json(parse_argument(document, 2, function)))
    token = _run.set(_Run(schema, session, _BASE_STEPS + _STEPS_PER_CHARACTER * len(document)))
    try:
        error = next(_validator_class()(schema.root).iter_errors(value), None)
    except RecursionError:
        raise unsupported("JSON schemas that are nested this deeply") from None
    finally:
        _run.reset(token)
    return None if error is None else (error.validator, error.schema[LOCATION], format_pointer(error.path))


_validation = partial(builtin, args=(STRING, STRING), implicit=(WARNINGS,), slow=True)


@_validation("json_schema_valid", returns=types.BOOL)
def json_schema_valid(schema: str, document: str, session: int) -> bool:
    return _find_violation(schema, document, "json_schema_valid", session) is None


@_validation("json_schema_validation_report", returns=types.JSON)
def json_schema_validation_report(schema: str, document: str, session: int) -> str:
    violation = _find_violation(schema, document, "json_schema_validation_report", session)
    if violation is None:
        return dump_json({"valid": True})
    keyword, schema_location, document_location = violation
    reason = (
        f"The JSON document location '{document_location}' failed requirement '{keyword}' "
        f"at JSON Schema location '{schema_location}'"
    )
    return dump_json(
        {
            "valid": False,
            "reason": reason,
            "schema-location": schema_location,
            "document-location": document_location,
            "schema-failed-keyword": keyword,
        }
    )


@cache
def _library() -> ModuleType:
    """Import jsonschema on first use, because the import would add a tenth of a second to every process start."""
    return importlib.import_module("jsonschema")


@cache
def _validator_class() -> Any:
    draft = _library().Draft4Validator
    keywords = draft.VALIDATORS | {
        "$ref": _reference,
        MEMBERS: _members,
        "pattern": _pattern,
        "multipleOf": _multiple_of,
        "uniqueItems": _unique_items,
        **{name: _as_one_violation(draft.VALIDATORS[name]) for name in ("allOf", "dependencies")},
    }
    limited = {name: _with_limits(keyword) for name, keyword in keywords.items()}
    return _library().validators.create({}, limited, type_checker=draft.TYPE_CHECKER)


def _with_limits(keyword: _Keyword) -> _Keyword:
    def apply(validator: _Validator, value: object, instance: JsonNode, schema: Subschema) -> list[Exception]:
        run = _run.get()
        end_if_killed(run.session)
        run.steps_left -= 1
        if run.steps_left < 0:
            raise unsupported("JSON schemas that take this many steps")
        if run.depth >= _MAX_DEPTH:
            raise RecursionError
        run.depth += 1
        errors = list(islice(keyword(validator, value, instance, schema), 1))
        run.depth -= 1
        return errors

    return apply


def _errors_if(is_violated: bool) -> list[Exception]:
    return [_library().ValidationError("")] if is_violated else []


def _as_one_violation(keyword: _Keyword) -> _Keyword:
    """Report a violation within the subschemas of `keyword` as one of the keyword itself, as MySQL does."""
    return lambda *arguments: _errors_if(any(True for _ in keyword(*arguments)))


def _reference(validator: _Validator, location: str, instance: JsonNode, _: Subschema) -> Iterator[Exception]:
    yield from validator.descend(instance, _run.get().schema.targets[location])


def _matches(pattern: regex.Pattern[str], text: str) -> bool:
    end_if_killed(_run.get().session)
    try:
        return pattern.search(text, concurrent=True, timeout=_PATTERN_TIMEOUT_S) is not None
    except TimeoutError:
        raise mysql_error(ER.REGEXP_TIME_OUT) from None
    except MemoryError:
        raise mysql_error(ER.REGEXP_STACK_OVERFLOW) from None


def _pattern(_: _Validator, pattern: regex.Pattern[str], instance: JsonNode, __: Subschema) -> list[Exception]:
    return _errors_if(isinstance(instance, str) and not _matches(pattern, instance))


def _members(validator: _Validator, rules: MemberRules, instance: JsonNode, _: Subschema) -> Iterator[Exception]:
    properties, patterns, additional = rules
    for name, member in instance.items() if isinstance(instance, dict) else ():
        schemas: list[Subschema | bool] = [properties[name]] if name in properties else []
        schemas += [schema for pattern, schema in patterns if _matches(pattern, name)]
        if not schemas and additional is False:
            yield _library().ValidationError("", validator="additionalProperties", path=[name])
        for schema in schemas or [additional]:
            yield from validator.descend(member, schema, path=name)


def _multiple_of(_: _Validator, divisor: float, instance: JsonNode, __: Subschema) -> list[Exception]:
    if not is_number(instance):
        return []
    if isinstance(instance, int) and isinstance(divisor, int):
        return _errors_if(instance % divisor != 0)
    # This is MySQL's arithmetic, with its rounding errors.
    quotient = abs(instance) / divisor
    return _errors_if(math.isfinite(quotient) and abs(instance) - math.floor(quotient) * divisor > 0)


def _unique_items(_: _Validator, __: bool, instance: JsonNode, ___: Subschema) -> list[Exception]:
    """Find equal items in linear time. The library compares all pairs of objects."""
    if not isinstance(instance, list):
        return []
    keys = {item if type(item) in (int, float) else order_key(item) for item in instance}
    return _errors_if(len(keys) < len(instance))
