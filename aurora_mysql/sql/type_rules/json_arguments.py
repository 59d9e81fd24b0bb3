"""Finds the arguments of JSON functions that are accepted here, but that MySQL refuses."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.type_rules.types import SqlType


def list_refusals(function: str, documents: Sequence[SqlType]) -> Iterator[MySQLError]:
    """Yield MySQL's error for each document that is neither JSON nor text."""
    for position, t in enumerate(documents, 1):
        if t.kind == "binary":
            yield mysql_error(ER.INVALID_JSON_CHARSET, "binary")
        elif t.kind not in ("string", "json", "null"):
            yield mysql_error(
                ER.INCORRECT_TYPE if function.endswith("quote") else ER.INVALID_TYPE_FOR_JSON, position, function
            )
