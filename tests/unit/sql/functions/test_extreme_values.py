"""No value makes a statement fail with error 1815, take unbounded time or memory, or delay other sessions.

`scripts/extremes` runs more rounds, with other seeds.
"""

from __future__ import annotations

from contextlib import closing

import pytest

from aurora_mysql.catalog.type_names import BINARY_TYPES, CHARACTER_TYPES, GEOMETRY_TYPES, INTEGER_BITS
from aurora_mysql.sql.functions.aggregates import WINDOW_ONLY
from tests.support.exhaustive import mark_variants
from tests.support.extremes.opcodes import list_opcodes
from tests.support.extremes.templates import WINDOW_CALLS
from tests.support.extremes.tester import Tester
from tests.support.extremes.values import COLUMNS


@pytest.mark.parametrize(
    ("seed", "duckdb_step"), mark_variants([(1, 8), *((seed, 1) for seed in range(1, 6))], default=[(1, 8)])
)
def test_extreme_values_give_a_result_or_a_mysql_error(tmp_path, seed, duckdb_step):
    with closing(Tester(tmp_path, seed)) as tester:
        findings = [str(finding)[:2000] for finding in tester.run_round(duckdb_step=duckdb_step)]
        usage = tester.server.read_usage()
    assert not findings, "\n\n".join(findings)
    # The PostgreSQL endpoint has opcodes of its own, which test_extreme_opcodes.py calls.
    unused = {name for name in list_opcodes() if not name.startswith("postgresql.")} - usage.opcodes
    # Only stored programs use this opcode, and test_session_values.py gives it extreme values.
    assert unused <= {"session.user_variable"}
    # The statements must reach the functions, instead of failing before them.
    assert tester.outcomes[0] > tester.outcomes.total() / 2
    assert tester.outcomes[1064] < tester.outcomes.total() / 20
    assert usage.native_count > tester.outcomes.total() / 20


def test_every_column_type_and_window_function_is_generated():
    types = {column.definition.split()[0].partition("(")[0].lower() for column in COLUMNS}
    assert types >= {*INTEGER_BITS, *CHARACTER_TYPES, *BINARY_TYPES, *GEOMETRY_TYPES}
    assert {call.partition("(")[0].lower() for call in WINDOW_CALLS} >= WINDOW_ONLY
