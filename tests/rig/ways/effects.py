"""What a statement does beside answering, told by its words: which ways it may be sent."""

from __future__ import annotations

import re

_FLAGS = re.IGNORECASE | re.DOTALL
_QUERY = re.compile(r"[\s(]*(SELECT|TABLE|VALUES|WITH(?!.*\)\s*(UPDATE|DELETE)\b))\b", _FLAGS)
_WRITE = re.compile(r"\s*(INSERT|REPLACE|UPDATE|DELETE)\b", _FLAGS)
#: It changes the session, or gives something else each time.
_ONCE = re.compile(r":=|\bINTO\s+(@|OUTFILE)|\b(\w+_LOCKS?|SLEEP|LAST_INSERT_ID|RAND|UUID\w*|SYSDATE)\s*\(", _FLAGS)
_LOOKS_BACK = re.compile(
    r"\b(ROW_COUNT|FOUND_ROWS)\s*\(|_count\b|\bSHOW\s+(COUNT\(\*\)\s*)?(WARNINGS|ERRORS)|\bDIAGNOSTICS\b", _FLAGS
)
_DEFINES = re.compile(
    r"\s*(?:CREATE|ALTER)\b[^(]*?\b(FUNCTION|VIEW|TEMPORARY TABLE)\s+(?:IF NOT EXISTS\s+)?`?(\w+)", _FLAGS
)
#: A query of literals and MySQL's own functions, which are written in capitals.
_WITHOUT_ROWS = re.compile(r"SELECT (?!.*(\bFROM\b|\b[a-z]\w*\())", re.DOTALL)
_ACTS = re.compile(r"\b(INSERT|REPLACE|UPDATE|DELETE|CALL)\b|@", _FLAGS)


def words_of(sql: str) -> set[str]:
    return set(re.findall(r"\w+", sql.lower()))


def looks_back(sql: str) -> bool:
    """Whether it tells of the statement before, so that none may come between."""
    return _LOOKS_BACK.search(sql) is not None


def is_constant(sql: str) -> bool:
    """Whether it is a query of no table that changes nothing."""
    return _WITHOUT_ROWS.match(sql) is not None and Effects().only_reads(sql)


class Effects:
    """Of the statements of one database. It must be told of each that ran."""

    def __init__(self) -> None:
        #: Functions that change something, and the views and functions that call them.
        self._acting: set[str] = set()
        self.temporary: set[str] = set()
        #: SET TRANSACTION has said what the next one is like, which no other statement may use up.
        self._next_is_set = False

    def note(self, sql: str) -> None:
        if _QUERY.match(sql) or _WRITE.match(sql):
            self._next_is_set = False
        self._next_is_set |= sql.upper().startswith("SET TRANSACTION")
        defined = _DEFINES.match(sql)
        if defined is None:
            return
        if defined[1].upper() == "TEMPORARY TABLE":
            self.temporary.add(defined[2].lower())
        elif _ACTS.search(sql, defined.end()) or not self._repeats(sql):
            self._acting.add(defined[2].lower())

    def only_reads(self, sql: str) -> bool:
        return _QUERY.match(sql) is not None and self._repeats(sql)

    def only_writes_rows(self, sql: str) -> bool:
        return _WRITE.match(sql) is not None and self._repeats(sql)

    def _repeats(self, sql: str) -> bool:
        return not (self._next_is_set or _ONCE.search(sql) or looks_back(sql) or self._acting & words_of(sql))
