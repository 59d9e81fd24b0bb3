"""Compare the row executor with DuckDB on generated queries, including the order of the rows."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterator

from tests.rig.access_queries import AccessQueries
from tests.rig.servers import Session

_ZONES = ("+00:00", "+00:00", "+05:30", "Europe/Berlin")
#: The first execution runs on the event loop, and the others in the core with other values.
_EXECUTIONS = 3
_FORMS_PER_TRANSACTION = 25


def differing_executors(session: Session, seed: int, row_count: int, forms: int, counts: Counter[str]) -> Iterator[str]:
    """Yield the differences for `forms` forms of queries. `counts` receives how many queries ran, and where."""
    queries, chance = AccessQueries(row_count, seed), random.Random(seed)
    session.prepare("executors")
    for sql in (*queries.list_setup(), f"SET time_zone = '{chance.choice(_ZONES)}'"):
        assert not session.run(sql).error, sql[:200]
    for number in range(forms):
        if number % _FORMS_PER_TRANSACTION == 0:
            session.run("COMMIT")
            for sql in (*["BEGIN"] * chance.randrange(2), *(queries.make_change() for _ in range(6))):
                assert not session.run(sql).error, sql
        texts = [queries.make_query(seed * forms + number) for _ in range(_EXECUTIONS)]
        session.run(f"SET aurora_memory_plans = OFF, aurora_columnar_copy = {(seed // 2 + number) % 2}")
        expected = [session.run(sql) for sql in texts]
        session.run(f"SET aurora_memory_plans = ON, aurora_columnar_copy = {number // 2 % 2}")
        before = _count_duckdb_statements(session)
        found = [session.run(sql) for sql in texts]
        counts.update(queries=len(texts), in_duckdb=_count_duckdb_statements(session) - before)
        counts.update(errors=sum(bool(answer.error) for answer in found))
        for sql, one, other in zip(texts, found, expected, strict=True):
            if (one.rows, one.columns, one.error) != (other.rows, other.columns, other.error) or one.error:
                answers = (f"{answer.error or answer.rows}"[:400] for answer in (one, other))
                yield "seed {}, {} rows: {}\n    rows:   {}\n    DuckDB: {}".format(seed, row_count, sql, *answers)
                break
    session.run("COMMIT")


def _count_duckdb_statements(session: Session) -> int:
    return sum(int(count) for _, count in session.run("SHOW GLOBAL STATUS LIKE 'Aurora_duckdb_reason%'").rows)
