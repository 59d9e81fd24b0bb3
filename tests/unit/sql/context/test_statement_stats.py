"""Test that statements are counted and timed by statement type, whatever text clients send."""

from __future__ import annotations

import pytest

from aurora_mysql.sql.context.statistics.statement_stats import StatementTimes, counter_of, kind_of


@pytest.mark.parametrize(
    ("verb", "counter", "kind"),
    [
        ("SELECT", "Com_select", "select"),
        ("(", "Com_select", "select"),
        ("WITH", "Com_select", "select"),
        ("REPLACE", "Com_replace", "insert"),
        ("START", "Com_begin", "transaction"),
        ("TRUNCATE", "Com_truncate", "ddl"),
        ("SHOW", "Com_show", "other"),
        ("X4711", "Com_unknown", "other"),
    ],
)
def test_statement_type_maps_to_counter_and_kind(verb: str, counter: str, kind: str) -> None:
    assert (counter_of(verb), kind_of(counter_of(verb))) == (counter, kind)


def test_statement_counts_once() -> None:
    times = StatementTimes()
    times.record("Com_update", 0.0)
    assert times.by_kind["update"].cumulative()[-1] == 1 and times.by_kind["update"].sum_s > 0
