"""JSON_SCHEMA_VALID and JSON_SCHEMA_VALIDATION_REPORT, for draft 4 of JSON Schema."""

from __future__ import annotations

import json

from aurora_mysql.catalog.values.json_format import dump_json
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.builtins.documents.schema_validator import Violation, find_violation
from aurora_mysql.sql.builtins.documents.schemas import Schema
from aurora_mysql.sql.functions.parameters import STRING, WARNINGS
from aurora_mysql.sql.functions.registry import builtin
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.json import parse_argument
from aurora_mysql.util.memoize import bounded_cache


@bounded_cache(calls=64, items=1_000_000)
def _load_schema(text: str, function: str) -> Schema:
    root = parse_argument(text, 1, function)
    if not isinstance(root, dict):
        raise mysql_error(ER.INVALID_JSON_TYPE, 1, function, "object")
    return Schema(root)


def _validate(schema: str, document: str, function: str, session: int) -> Violation | None:
    loaded = _load_schema(schema, function)
    # MySQL visits the members of an object in their stored order.
    value = json.loads(dump_json(parse_argument(document, 2, function)))
    return find_violation(loaded, value, len(document), session)


@builtin("json_schema_valid", args=(STRING, STRING, WARNINGS), returns=types.BOOL, slow=True)
def json_schema_valid(schema: str, document: str, session: int) -> bool:
    return _validate(schema, document, "json_schema_valid", session) is None


@builtin("json_schema_validation_report", args=(STRING, STRING, WARNINGS), returns=types.JSON, slow=True)
def json_schema_validation_report(schema: str, document: str, session: int) -> str:
    violation = _validate(schema, document, "json_schema_validation_report", session)
    if violation is None:
        return dump_json({"valid": True})
    reason = (
        f"The JSON document location '{violation.document_location}' failed requirement '{violation.keyword}' "
        f"at JSON Schema location '{violation.schema_location}'"
    )
    return dump_json(
        {
            "valid": False,
            "reason": reason,
            "schema-location": violation.schema_location,
            "document-location": violation.document_location,
            "schema-failed-keyword": violation.keyword,
        }
    )
