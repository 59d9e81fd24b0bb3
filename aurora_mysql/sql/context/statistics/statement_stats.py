"""Statement counters (MySQL's ``Com_...`` variables) and latencies by kind of statement."""

from __future__ import annotations

from collections.abc import Mapping
from time import perf_counter

from aurora_mysql.util.histogram import DurationHistogram

_KEYWORDS = {
    "select": ("SELECT", "WITH", "(", "TABLE", "VALUES"),
    "insert": ("INSERT", "REPLACE", "LOAD"),
    "update": ("UPDATE",),
    "delete": ("DELETE",),
    "ddl": ("CREATE", "ALTER", "DROP", "TRUNCATE", "RENAME"),
    "transaction": ("BEGIN", "START", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE"),
    "other": (
        "ANALYZE", "CALL", "CHECK", "CHECKSUM", "DEALLOCATE", "DESC", "DESCRIBE", "DO", "EXECUTE", "EXPLAIN", "FLUSH",
        "GRANT", "HANDLER", "HELP", "KILL", "LOCK", "OPTIMIZE", "PREPARE", "REPAIR", "RESET", "REVOKE", "SET", "SHOW",
        "SHUTDOWN", "UNLOCK", "USE", "XA",
    ),
}  # fmt: skip
KINDS = tuple(_KEYWORDS)
#: Leading keywords that are counted under another name.
_COUNTED_AS = {"WITH": "select", "(": "select", "TABLE": "select", "VALUES": "select", "START": "begin"}
#: The counter for unknown keywords, so that client input cannot create status variables.
_UNKNOWN = "Com_unknown"
_COUNTERS = {verb: f"Com_{_COUNTED_AS.get(verb, verb.lower())}" for verbs in _KEYWORDS.values() for verb in verbs}
COUNTER_NAMES = frozenset(_COUNTERS.values())
_KIND_OF = {_COUNTERS[verb]: kind for kind, verbs in _KEYWORDS.items() for verb in verbs}


def counter_of(keyword: str) -> str:
    """Return the status variable that counts statements starting with `keyword` (upper case)."""
    return _COUNTERS.get(keyword, _UNKNOWN)


def is_known_keyword(keyword: str) -> bool:
    """Return True if a statement can start with `keyword` (upper case)."""
    return keyword in _COUNTERS or keyword in ("GET", "SIGNAL", "RESIGNAL")


def kind_of(counter: str) -> str:
    """Return the entry of :data:`KINDS` that the status variable `counter` belongs to."""
    return _KIND_OF.get(counter, "other")


class StatementTimes:
    """Statement latencies, from arrival in the SQL layer until there is a result, excluding row streaming."""

    __slots__ = ("by_kind",)

    def __init__(self) -> None:
        self.by_kind: Mapping[str, DurationHistogram] = {kind: DurationHistogram() for kind in KINDS}

    def record(self, counter: str, began_s: float) -> None:
        """Record the latency of a statement that has run in Python."""
        self.by_kind[kind_of(counter)].add(perf_counter() - began_s)
