"""Test that a collapsed IN list matches the same rows as its individual values, for all value and column types."""

from __future__ import annotations

import pytest

from aurora_mysql.sql.bind.operations import long_lists
from aurora_mysql.sql.parse.bound_values import bind
from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.rewrites import list_parameters
from aurora_mysql.sql.parse.tokens.statement import split
from tests.support.exhaustive import mark_variants
from tests.support.fast_path_session import Session, in_session

_TABLE = """CREATE TABLE t (id INT PRIMARY KEY, i BIGINT, u BIGINT UNSIGNED, n DECIMAL(6, 2), f DOUBLE, g FLOAT,
    s VARCHAR(30), c VARCHAR(30) COLLATE utf8mb4_bin, p VARCHAR(30) COLLATE utf8mb4_general_ci,
    a VARCHAR(30) COLLATE utf8mb4_0900_as_ci, l VARCHAR(30) CHARACTER SET latin1, b VARBINARY(9), e ENUM('a', '5'),
    d DATE, m DATETIME(3), z TIMESTAMP NULL, y YEAR, k BIT(8), KEY (i))"""
_ROWS = f"""INSERT INTO t VALUES
    (1, -9223372036854775808, 18446744073709551615, -1.5, -1.5, 0.1, 'Ä', 'Ä', 'Ä', 'Ä', 'Ä', x'ff00', 'a',
     '2024-01-31', '2024-01-31 01:02:03.5', '2024-01-31', 2024, 65),
    (2, 5, 65, 5, 0.1, 5, 'a ', 'a ', 'a ', 'a', 'a ', 'a', '5', '2023-02-28', '2023-02-28', NULL, 2005, 5),
    (3, 9007199254740993, 0, 9999.99, 0, 0, '5', '', 'x,y', 'ß', '5', '', NULL, NULL, NULL, NULL, 0, 0),
    (4{", NULL" * 17})"""
_COLUMNS = (*"iunfgscpalbedmzyk", "i + 0.5", "i > 0", "LOWER(s)", "s COLLATE utf8mb4_bin", "n / 3", "'a'", "5")
_LISTS = (
    "-9223372036854775808, 18446744073709551615, 9007199254740992, -5", "-1.50, 5.000, 0.1, 9999.99, 5.5",
    "0.001, -7.777, 99999999999999999999999", "-1.5e0, 1e-1, 9007199254740992e0, 0e0", "5, NULL, 7, 65",
    "NULL, NULL, NULL", "'a', 'x,y', ''", "'ä', 'ss', NULL", "'A  ', 'Ä', '5'", "'5', '-1.5', '0x'",
    "x'41', 0x05, X'61'", "_binary x'ff00', _binary 'a', x''", "x'c384', x'c4', 'a'", "5, 0.1e0, '65', -1.5",
    "'2024-01-31', '2023-02-28 00:00:00', '2024-1-31 1:2:3.5'", "'2024-01-31', '0000-00-00', NULL",
    "20240131, 5, 24",
)  # fmt: skip


def lists_are(patch: pytest.MonkeyPatch):
    return lambda gathered: patch.setattr(list_parameters, "LIST_THRESHOLD", 3 if gathered else 10**6)


@pytest.fixture
def bound_at_once(monkeypatch: pytest.MonkeyPatch) -> list[bool]:
    """Record, for each candidate list, whether it was bound as one parameter."""
    found, is_among = [], long_lists.try_bind_mixed_in

    def watched(*arguments):
        made = is_among(*arguments)
        found.append(made is not None)
        return made

    monkeypatch.setattr(long_lists, "try_bind_mixed_in", watched)
    return found


@pytest.mark.parametrize("values", mark_variants(_LISTS, default=_LISTS[::6]))
def test_collapsed_list_matches_individual_values(values: str, monkeypatch, bound_at_once) -> None:
    async def work(session: Session) -> None:
        for column in _COLUMNS:
            for word in ("IN",) if "NULL" in values else ("IN", "NOT IN"):
                await session.compare(f"SELECT id FROM t WHERE {column} {word} ({values}) ORDER BY id")
            await session.compare(f"SELECT {column} IN ({values}) x FROM t ORDER BY id")

    in_session((_TABLE, _ROWS), lists_are(monkeypatch), work)
    assert any(bound_at_once)


def test_collapsed_list_works_in_any_statement(monkeypatch) -> None:
    async def work(session: Session) -> None:
        for values in ("1, 5, 7", "-1, 5, 9007199254740993", "'5', '6', '7'"):
            for sql in (
                f"UPDATE IGNORE t SET u = i IN ({values}) WHERE i IN ({values})",
                f"DELETE FROM t WHERE u IN ({values}, 65)",
                f"SELECT id FROM t WHERE i IN ({values}) ORDER BY id FOR UPDATE",
                f"SELECT t.id FROM t LEFT JOIN t o ON o.i IN ({values}) WHERE (t.i, 1) IN ({values})",
                f"INSERT INTO t (id, u) SELECT id + 10, 1 FROM t WHERE i IN ({values})",
                f"INSERT INTO t (id, u) VALUES (8, 1), (9, SOUNDEX('5') IN ({values}))",
                f"INSERT INTO t (id, u) VALUES (9, (SELECT COUNT(*) FROM (SELECT '5' x) d WHERE x IN ({values})))",
                f"INSERT INTO t (id) SELECT 2 WHERE '5' IN ({values}) ON DUPLICATE KEY UPDATE u = i IN ({values})",
            ):
                await session.compare(sql, "SELECT id, u FROM t ORDER BY id", "DELETE FROM t", _ROWS)
        await session.compare("SELECT id FROM t WHERE i IN (_ANY_OF(5)) FOR UPDATE")

    in_session((_TABLE, _ROWS), lists_are(monkeypatch), work)


def test_bound_values_collapse_into_a_list() -> None:
    values = [-5, 2**63, b"\xff", None] * 300
    statement = split(f"SELECT 1 FROM t WHERE a IN ({', '.join('?' * len(values))})")[0]
    assert parameterize(bind(statement, values)).params == [1, tuple(values)]


@pytest.mark.parametrize("odd", ["a", "1 + 1", "- - 1", "-'1'", "'a' 'b'", "_binary 'é'", "_latin1 'a'", "1" * 40, "-"])
def test_list_with_non_literal_is_not_collapsed(odd: str) -> None:
    assert len(parameterize(split(f"SELECT 1 FROM t WHERE a IN ({'-1, ' * 1200}{odd})")[0]).params) >= 1200
