"""Finds the arguments of JSON functions that are accepted here, but that MySQL refuses."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.type_rules.types import SqlType

#: The number of leading arguments that are documents, or None if all are.
DOCUMENT_COUNTS: dict[str, int | None] = {
    **dict.fromkeys(("json_merge_preserve", "json_merge_patch", "json_overlaps"), None),
    "json_contains": 2,
    **dict.fromkeys((
        "json_extract", "json_length", "json_depth", "json_type", "json_keys", "json_pretty", "json_contains_path",
        "json_search", "json_set", "json_insert", "json_replace", "json_remove", "json_array_append",
        "json_array_insert", "json_storage_size", "json_storage_free", "json_value", "json_quote", "json_unquote",
    ), 1),
}  # fmt: skip


def list_refusals(function: str, arguments: Sequence[SqlType]) -> Iterator[MySQLError]:
    """Yield MySQL's error for each document that is neither JSON nor text."""
    for position, t in enumerate(arguments[: DOCUMENT_COUNTS[function]], 1):
        if t.kind == "binary":
            yield mysql_error(ER.INVALID_JSON_CHARSET, "binary")
        elif t.kind not in ("string", "json", "null"):
            yield mysql_error(
                ER.INCORRECT_TYPE if function.endswith("quote") else ER.INVALID_TYPE_FOR_JSON, position, function
            )
