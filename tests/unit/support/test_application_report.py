"""The application benchmark divides rounds among phases, compares answers, and computes its figures."""

from __future__ import annotations

from dataclasses import replace
from datetime import date

import pytest
from pymysql.constants import COMMAND, FIELD_TYPE

from tests.support.applications.answers import Difference, compare
from tests.support.applications.capture import APPLICATIONS
from tests.support.applications.phases import PHASES, assign_rounds
from tests.support.applications.protocol import Response
from tests.support.applications.recorder import Event
from tests.support.applications.report import Cost, PhaseResult, Usage, format_differences, format_phases, summarize
from tests.support.applications.shapes import count_planned_shapes, format_shapes, group_by_shape

QUERY = Event(1, COMMAND.COM_QUERY, sql="SELECT a FROM t WHERE b IN (1, 2) AND c = 'x'")
EXECUTION = Event(1, COMMAND.COM_STMT_EXECUTE, sql="SELECT /* list */ a FROM t WHERE b IN (?) AND c = ?")
RESULT = PhaseResult(
    "shop",
    "steady",
    [QUERY, EXECUTION, Event(1, COMMAND.COM_QUIT)],
    Cost(Usage(1.3, 10), Usage(0.3, 2), 0.05, latencies_s=[0.001, 0.003, 9], plan_count=1, planning_s=0.02),
    Cost(Usage(2.1, 10), Usage(0.01, 1), 0.01, latencies_s=[0.004, 0.004, 9]),
)


def make_rows(types: list[int], *rows: bytes) -> Response:
    return Response(row_count=len(rows), results=[(bytes(types), list(rows))])


@pytest.mark.parametrize("warm_up_share", [0, 0.5, 0.99])
def test_every_round_runs_once_and_every_phase_has_one(warm_up_share: float) -> None:
    for application in APPLICATIONS.values():
        steps = assign_rounds(application.round_count, PHASES, warm_up_share)
        assert [number for rounds in steps.values() for number in rounds] == list(range(application.round_count))
        assert all(steps[phase] for phase in PHASES.keys() - {"install"})


def test_a_choice_of_phases_skips_no_round() -> None:
    expected = {"first": range(2), "warm-up": range(2, 6), "steady": range(6, 10), "restart": range(10, 11)}
    assert assign_rounds(16, ["restart"], 0.5) == expected


def test_the_ratio_excludes_idle_time_and_includes_deferred_work() -> None:
    summary = summarize(RESULT)
    assert summary.cpu_ms == pytest.approx([1000, 2000])
    assert summary.deferred_ms == pytest.approx([200, 0])
    assert (summary.mean_latency_ms, summary.p99_latency_ms) == ([2, 4], [3, 4])
    *_, row, _, mean = (line.split() for line in format_phases([summary, replace(summary, ratio=8)]))
    assert row[:2] + row[-4:] == ["shop", "2.00", "2.0%", "1/1", "=", "100%"]
    assert mean == ["geometric", "mean", "4.00"]


def test_a_time_below_the_idle_rate_gives_no_ratio_and_no_mean() -> None:
    summary = summarize(replace(RESULT, us=replace(RESULT.peer, idle_rate=1)))
    *_, row, mean = (line.split() for line in format_phases([summarize(RESULT), summary]))
    assert row[1] == row[-2] == row[-1] == mean[-1] == "-"


def test_shapes_ignore_literals_comments_and_the_lengths_of_lists() -> None:
    events = [QUERY, EXECUTION._replace(command=COMMAND.COM_STMT_PREPARE), EXECUTION, QUERY._replace(sql="COMMIT")]
    shapes = group_by_shape("shop", events, [1, 2, 3, 9], [1, 1, 1, 1])
    kinds = {"read of one table": [1, 3], "prepare, close": [2], "SET, transaction control": [9]}
    assert {shape.kind: shape.us_s for shape in shapes} == kinds
    assert count_planned_shapes(events) == 1
    assert list(format_shapes(shapes, 1))[-1].endswith("shop: COMMIT")


def test_other_errors_and_row_counts_are_failures() -> None:
    assert compare(QUERY, Response(1235), Response(), []).is_failure
    assert compare(QUERY, Response(row_count=1), Response(), []).is_failure
    assert compare(QUERY, Response(1146), Response(1146), []).is_failure
    assert compare(QUERY._replace(error=1146), Response(1146), Response(1146), []) is None
    assert compare(QUERY._replace(sql="SHOW COLLATION"), Response(row_count=1), Response(), []) is None


def test_text_rows_are_compared_without_their_order_and_the_current_time() -> None:
    ours = make_rows([FIELD_TYPE.DATETIME], b"\xfb", b"\x132027-01-02 10:00:00")
    theirs = make_rows([FIELD_TYPE.DATETIME], b"\x132027-01-02 10:00:07", b"\xfb")
    assert compare(QUERY, ours, theirs, [date(2027, 1, 2)]) is None
    assert "10:00:07" in compare(QUERY, ours, theirs, [date(2027, 1, 3)]).description


def test_binary_rows_are_compared_by_value() -> None:
    ours = make_rows([FIELD_TYPE.LONG, FIELD_TYPE.TINY], b"\0\x04\x07")
    types = [FIELD_TYPE.LONG, FIELD_TYPE.SHORT]
    assert compare(EXECUTION, ours, make_rows(types, b"\0\x04\x07\0"), []) is None
    expected = Difference("the row (None, 7) instead of MySQL's (None, 8)", False)
    assert compare(EXECUTION, ours, make_rows(types, b"\0\x04\x08\0"), []) == expected


def test_a_shape_is_listed_once_with_its_worst_difference() -> None:
    differences = [(EXECUTION, Difference("a value", False)), (QUERY, Difference("an error", True))]
    example, totals = format_differences([replace(RESULT, differences=differences)], 5)
    assert example == f"shop, steady: an error: {QUERY.sql}"
    assert totals == "Of 3 commands, 1 differed in their outcome, and 1 in their values."
