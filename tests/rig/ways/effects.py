"""Infer a statement's side effects from its text, to decide which execution paths it may take."""

from __future__ import annotations

import re

_FLAGS = re.IGNORECASE | re.DOTALL
_QUERY = re.compile(r"[\s(]*(SELECT|TABLE|VALUES|WITH(?!.*\)\s*(UPDATE|DELETE)\b))\b", _FLAGS)
_WRITE = re.compile(r"\s*(INSERT|REPLACE|UPDATE|DELETE)\b", _FLAGS)
#: Matches statements that change the session or give a different result each time.
_NOT_REPEATABLE = re.compile(
    r":=|\bINTO\s+(@|OUTFILE)|\b(\w+_LOCKS?|SLEEP|LAST_INSERT_ID|RAND|UUID\w*|SYSDATE)\s*\(", _FLAGS
)
_READS_PREVIOUS_RESULT = re.compile(
    r"\b(ROW_COUNT|FOUND_ROWS)\s*\(|_count\b|\bSHOW\s+(COUNT\(\*\)\s*)?(WARNINGS|ERRORS)|\bDIAGNOSTICS\b", _FLAGS
)
_DEFINES = re.compile(
    r"\s*(?:CREATE|ALTER)\b[^(]*?\b(FUNCTION|VIEW|TEMPORARY TABLE)\s+(?:IF NOT EXISTS\s+)?`?(\w+)", _FLAGS
)
#: Matches a query of only literals and built-in functions, which are written in upper case.
_WITHOUT_ROWS = re.compile(r"SELECT (?!.*(\bFROM\b|\b[a-z]\w*\())", re.DOTALL)
_HAS_SIDE_EFFECTS = re.compile(r"\b(INSERT|REPLACE|UPDATE|DELETE|CALL)\b|@", _FLAGS)


def words_of(sql: str) -> set[str]:
    return set(re.findall(r"\w+", sql.lower()))


def reads_previous_result(sql: str) -> bool:
    """Return whether `sql` reports on the previous statement, so that no other statement may run in between."""
    return _READS_PREVIOUS_RESULT.search(sql) is not None


def is_constant(sql: str) -> bool:
    """Return whether `sql` is a query without tables or side effects."""
    return _WITHOUT_ROWS.match(sql) is not None and Effects().only_reads(sql)


class Effects:
    """Tracks the side effects of statements in one database. The caller must record every statement that ran."""

    def __init__(self) -> None:
        #: Functions with side effects, and the views and functions that call them.
        self._with_side_effects: set[str] = set()
        self.temporary: set[str] = set()
        #: True after SET TRANSACTION, whose setting for the next transaction no extra statement may consume.
        self._next_is_set = False
        #: True after LOCK TABLES, whose locks an extra BEGIN would release.
        self.holds_tables = False

    def record(self, sql: str) -> None:
        if verb := re.match(r"\s*(UN)?LOCK\b", sql, re.IGNORECASE):
            self.holds_tables = not verb[1]
        if _QUERY.match(sql) or _WRITE.match(sql):
            self._next_is_set = False
        self._next_is_set |= sql.upper().startswith("SET TRANSACTION")
        defined = _DEFINES.match(sql)
        if defined is None:
            return
        if defined[1].upper() == "TEMPORARY TABLE":
            self.temporary.add(defined[2].lower())
        elif _HAS_SIDE_EFFECTS.search(sql, defined.end()) or not self._is_repeatable(sql):
            self._with_side_effects.add(defined[2].lower())

    def only_reads(self, sql: str) -> bool:
        return _QUERY.match(sql) is not None and self._is_repeatable(sql)

    def only_writes_rows(self, sql: str) -> bool:
        return _WRITE.match(sql) is not None and self._is_repeatable(sql)

    def _is_repeatable(self, sql: str) -> bool:
        return not (
            self._next_is_set
            or _NOT_REPEATABLE.search(sql)
            or reads_previous_result(sql)
            or self._with_side_effects & words_of(sql)
        )
