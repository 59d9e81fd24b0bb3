"""Test which parts of a condition are evaluated before another part may raise a warning."""

from __future__ import annotations

import pytest

from aurora_mysql.sql.lower.duckdb.connectives import guard_warnings
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.facts import WARN, SqlFacts, label_warnings
from aurora_mysql.sql.type_rules import types

FIRST, SECOND = frozenset((1,)), frozenset((2,))
MAY_WARN = label_warnings(f"(my_num(r1.v, {WARN}) < 5)", FIRST)
OTHER = label_warnings(f"(my_num(r2.v, {WARN}) = r1.id)", SECOND)
FACTS = {
    "(r2.a = 1)": SqlFacts(SECOND),
    OTHER: SqlFacts(FIRST | SECOND),
    "EXISTS (SELECT 1)": SqlFacts(has_subquery=True),
    "my_call_int(1, 2)": SqlFacts(has_row_call=True),
}


def _with_guard(call: str, guard: str, *, left_out: bool = False) -> str:
    listening, deaf = label_warnings(WARN, SECOND if call == OTHER else FIRST), "CAST(0 AS BIGINT)"
    first, second = (deaf, listening) if left_out else (listening, deaf)
    return call.replace(listening, f"CASE WHEN {guard} THEN {first} ELSE {second} END")


@pytest.mark.parametrize(
    ("op", "parts", "joining", "made"),
    [
        ("AND", ["(r1.a = 1)", "(r1.b = 2)"], False, ["(r1.a = 1)", "(r1.b = 2)"]),
        ("AND", ["(r1.a = 1)", MAY_WARN], False, ["(r1.a = 1)", _with_guard(MAY_WARN, "(r1.a = 1)")]),
        ("AND", [MAY_WARN, "(r1.a = 1)"], False, [_with_guard(MAY_WARN, "(r1.a = 1)"), "(r1.a = 1)"]),
        ("AND", [MAY_WARN, MAY_WARN], False, [MAY_WARN, MAY_WARN]),
        ("OR", ["(r1.a = 1)", MAY_WARN], False, ["(r1.a = 1)", _with_guard(MAY_WARN, "(r1.a = 1)", left_out=True)]),
        ("OR", [MAY_WARN, "(r1.a = 1)"], False, [MAY_WARN, "(r1.a = 1)"]),
        # A condition on another table may guard a filter, but not a join condition.
        ("AND", ["(r2.a = 1)", MAY_WARN], False, ["(r2.a = 1)", _with_guard(MAY_WARN, "(r2.a = 1)")]),
        ("AND", ["(r2.a = 1)", MAY_WARN], True, ["(r2.a = 1)", MAY_WARN]),
        ("AND", ["(r1.a = 1)", OTHER], False, ["(r1.a = 1)", OTHER]),
        ("AND", ["(r2.a = 1)", OTHER], False, ["(r2.a = 1)", _with_guard(OTHER, "(r2.a = 1)")]),
        # Expensive conditions and stored function calls run only once.
        ("AND", ["EXISTS (SELECT 1)", MAY_WARN], False, ["EXISTS (SELECT 1)", MAY_WARN]),
        ("AND", ["my_call_int(1, 2)", MAY_WARN], False, ["my_call_int(1, 2)", MAY_WARN]),
    ],
)
def test_warnings_are_guarded_by_earlier_conditions(op: str, parts: list[str], joining: bool, made: list[str]) -> None:
    operands = [TypedSql(sql, types.BOOL, facts=FACTS.get(sql, SqlFacts(FIRST))) for sql in parts]
    assert [e.sql for e in guard_warnings(op, operands, joining=joining)] == made
