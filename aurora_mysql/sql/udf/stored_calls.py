"""Answer calls of stored functions inside DuckDB from known results, and record the calls that have none yet.

A stored function runs statements, so it can't run while DuckDB executes the query that calls it. The query therefore
runs in rounds: a call without a known result is recorded and returns NULL, the recorded calls are evaluated, and the
query runs again until no call misses. Anything computed from such a NULL is unreliable. So after the first miss only
calls from the same call site are recorded, because their arguments can't depend on an unknown result.
"""

from __future__ import annotations

import itertools
import threading
from collections import Counter
from collections.abc import Sequence
from weakref import WeakValueDictionary

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.udf.registry import udf

_tokens = itertools.count(1)
_open: WeakValueDictionary[int, CallResults] = WeakValueDictionary()

#: The most distinct calls in one statement, which bounds its memory.
MAX_CALLS = 1_000_000

Arguments = tuple[Value, ...]


class CallResults:
    """The results of one running statement's calls. DuckDB's threads look them up, and the event loop supplies them.

    Args:
        each_time: for each call site, whether every call is evaluated, because the function has side effects or is not
            deterministic. Otherwise equal arguments share one result.
        one_by_one: the statement is recursive, so a call's arguments may depend on a call from the same site.
    """

    def __init__(self, each_time: Sequence[bool], *, one_by_one: bool) -> None:
        self.token = next(_tokens)
        self._each_time = each_time
        self._one_by_one = one_by_one
        self._results: list[dict[Arguments, Value]] = [{} for _ in each_time]
        self._lock = threading.Lock()
        self.begin_round()
        _open[self.token] = self

    def begin_round(self) -> None:
        self._pending: dict[Arguments, Arguments] = {}
        self._site = -1
        self._is_recording = True
        self._call_counts: Counter[tuple[int, Arguments]] = Counter()

    @property
    def missed(self) -> bool:
        """True if a call of this round had no result, which makes the round's result invalid."""
        return self._site >= 0

    def pending(self) -> tuple[int, list[tuple[Arguments, Arguments]]]:
        """Return the call site that missed first, and the (key, arguments) of its pending calls, in order."""
        return self._site, list(self._pending.items())

    def answer(self, site: int, key: Arguments, value: Value) -> None:
        self._results[site][key] = value

    def find(self, site: int, arguments: Arguments) -> Value:
        """Return the result of a call, or record it and return NULL. Raises 1041 beyond `MAX_CALLS`."""
        key = arguments
        results = self._results[site]
        if self._each_time[site]:
            with self._lock:
                self._call_counts[site, arguments] += 1
                key = (self._call_counts[site, arguments], *arguments)
        if key in results:
            return results[key]
        with self._lock:
            if self._site < 0:
                self._site = site
            elif self._site != site or self._one_by_one:
                self._is_recording = False
            if self._is_recording:
                if len(self._pending) + len(results) >= MAX_CALLS:
                    raise mysql_error(ER.OUT_OF_RESOURCES)
                self._pending[key] = arguments
        return None


def _call(token: int, site: int, *arguments: Value) -> Value:
    return _open[token].find(site, arguments)


#: The UDF that calls a stored function, by DuckDB result type.
RESULT_TYPES = {
    "BIGINT": "my_call_int", "UBIGINT": "my_call_uint", "DOUBLE": "my_call_double", "VARCHAR": "my_call_text",
    "BLOB": "my_call_blob", "DATE": "my_call_date", "TIMESTAMP": "my_call_datetime", "INTERVAL": "my_call_time",
}  # fmt: skip
for _type, _name in RESULT_TYPES.items():
    udf(_name, None, _type, nulls=True, volatile=True)(_call)
