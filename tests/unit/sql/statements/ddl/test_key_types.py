"""Test that the applier supports every type as a row key, and conversions between all types."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.exhaustive import mark_variants
from tests.support.outcomes import outcomes_of

#: Each type has a value that some other types cannot hold.
TYPES = {
    "INT": "5",
    "BIGINT UNSIGNED": "18446744073709551615",
    "DECIMAL(10,2)": "1.5",
    "DECIMAL(65,30)": "1.5",
    "DOUBLE": "1e300",
    "BIT(8)": "b'101'",
    "VARCHAR(20)": "'äß'",
    "TEXT": "'5'",
    "VARBINARY(20)": "'5'",
    "BLOB": "'5'",
    "ENUM('a','5')": "'5'",
    "DATETIME(6)": "'2024-01-02 03:04:05.678'",
    "TIME": "'-800:00:01'",
    "YEAR": "2024",
}
#: Acceptable errors when a column changes type: the new type cannot hold the values or be part of the key.
ACCEPTED_ERRORS = {1062, 1170, 1264, 1265, 1292, 1366, 1406}


def statements(kind: str, value: str) -> Iterator[str]:
    key = "a(5)" if kind in ("TEXT", "BLOB") else "a"
    yield f"CREATE TABLE p (a {kind}, b INT, PRIMARY KEY ({key}))"
    yield f"CREATE TABLE n (a {kind} NOT NULL, b INT, UNIQUE KEY ({key}, b))"
    yield f"INSERT INTO p VALUES ({value}, 1)"
    yield f"INSERT INTO p VALUES ({value}, 2) ON DUPLICATE KEY UPDATE b = 3"
    yield f"INSERT INTO n VALUES ({value}, 1), ({value}, 2)"
    yield "DELETE FROM n WHERE b = 1"
    yield "ALTER TABLE p MODIFY b VARCHAR(9)"
    for number, other in enumerate(TYPES):
        yield f"CREATE TABLE m{number} (id INT PRIMARY KEY, a {kind}, UNIQUE KEY k ({key}))"
        yield f"INSERT INTO m{number} VALUES (1, {value}), (2, NULL)"
        yield f"ALTER TABLE m{number} MODIFY a {other}"
        yield f"ALTER TABLE m{number} ADD b INT, MODIFY a {other}"


@pytest.mark.parametrize(
    "kind",
    mark_variants(TYPES, default=("DECIMAL(65,30)", "VARCHAR(20)", "BLOB", "DATETIME(6)")),
)
def test_every_type_can_be_a_key(tmp_path: Path, kind: str) -> None:
    counted = ["SELECT COUNT(*), MAX(b) FROM p", "SELECT COUNT(*), MAX(b) FROM n"]
    found = outcomes_of(tmp_path, [*statements(kind, TYPES[kind]), *counted])
    for sql, outcome, _ in found:
        if isinstance(outcome, tuple) and outcome[0] >= 1000:
            assert outcome[0] in ACCEPTED_ERRORS, (sql, outcome)
            assert " MODIFY a " in sql, (sql, outcome)
    assert [rows for _, rows, _ in found[-2:]] == [[(1, "3")], [(1, 2)]]


def test_columns_may_use_internal_column_names(tmp_path: Path) -> None:
    statements = [
        "CREATE TABLE t (k1 INT, k0 INT, rowid INT, lsn INT, `k0 ` INT, PRIMARY KEY (k1, k0), UNIQUE KEY (rowid))",
        "CREATE TABLE t (k1 INT, k0 INT, rowid INT, lsn INT, PRIMARY KEY (k1, k0), UNIQUE KEY (rowid))",
        f"INSERT INTO t VALUES {', '.join(f'({n}, 1, {n}, 3)' for n in range(9))}",
        "UPDATE t SET k0 = k0 + 1",
        "ALTER TABLE t ADD v0 VARCHAR(5) DEFAULT 'a', ADD UNIQUE KEY (v0, k1)",
        "ALTER TABLE t ADD UNIQUE KEY (v0)",
        "DELETE FROM t WHERE rowid > 1",
        "SELECT * FROM t ORDER BY k1",
    ]
    found = [outcome for _, outcome, _ in outcomes_of(tmp_path, statements)]
    assert [outcome[0] for outcome in found[:-1]] == [1166, 0, 9, 9, 0, 1062, 7]
    assert found[-1] == [(0, 2, 0, 3, "a"), (1, 2, 1, 3, "a")]
