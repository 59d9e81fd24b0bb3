"""Test that a sample with its units gives the answer of the whole statement, in both executors."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

import pytest

from aurora_mysql.errors import ER
from aurora_mysql.sql.executor import executor
from aurora_mysql.sql.parse import parser, samples
from aurora_mysql.sql.parse.tokens import statement
from aurora_mysql.sql.planning import statement_plans
from tests.support.exhaustive import mark_variants
from tests.support.fast_path_session import Session, in_session
from tests.support.local_server import query, run_local_server
from tests.support.query_session import rows_in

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
_SMALL = (
    "CREATE TABLE t (id INT PRIMARY KEY, v INT, s VARCHAR(20), u VARCHAR(20) COLLATE utf8mb4_bin, KEY (s))",
    "INSERT INTO t VALUES (1, 5, 'a', 'a'), (2, NULL, 'B', 'B'), (3, 7, NULL, NULL), (4, 3, '4', 'x')",
)
_CONDITIONS = (
    "id IN ({ints})", "v IN ({ints})", "v NOT IN ({ints})", "s IN ({texts})", "NOT s IN ({texts}) OR v IS NULL",
    "id IN ({texts})", "id IN ({quoted})", "s IN ({ints})", "v IN ({ints}) AND s IN ({texts})", "id + 0.5 IN ({ints})",
    "(CASE WHEN v IN ({ints}) THEN 1 ELSE 0 END) = 1", "u IN ({texts})", "id IN ({ints}) AND v > 1",
    "(id, v) IN ({rows})", "(id, v) NOT IN ({rows})", "((id, v) IN ({rows})) IS NULL", "(v, s) IN ({texts_rows})",
    "NOT (v, s) IN ({texts_rows}) OR id = 4", "(id + 0.5, v) IN ({rows})", "ROW(id, v) IN ({rows})",
    "id = 1 OR id = 3 OR id = 4 OR id = 2", "v = 3 AND id = 1 OR id = 2 OR id = 3 OR id = 4 OR id = 1 + 2",
    "id > 1 AND (v = 1 OR v = 7 OR v = 3 OR v = 5)", "s = 'A' OR s = '4' OR s = 'x' OR s = 'y'",
    "v <> 1 AND v <> 5 AND v <> 6 AND v <> 9", "id BETWEEN 0 AND v <> 7 AND v <> 3 AND v <> 1 AND v <> 2 AND v <> 0",
    "(id = 1 AND v = 5) OR (id = 3 AND v = 7) OR (id = 2 AND v = 7) OR (id = 4 AND v = 5)",
    "id = 1 AND s = 'a' OR id = 2 AND s = 'b' OR id = 3 AND s = 'c' OR id = 4 AND s = 'd' OR v IS NULL",
    "id = 9 OR id = 3 OR id = 2 OR id = 7 OR id = 1 XOR id = 3",
    "id = 9 OR v > 6 OR id = 8 OR v > 9 OR id = 2 OR v > 7 OR t.id < 0 OR t.id < 2 OR v > 1 AND 0",
    "id BETWEEN 0 AND v <> 7 AND id <= 3 AND v <> 5 AND id <= 9 AND v <> 0 AND id <= 4 AND v > 1 AND v > 2",
    "1 AND id > 0 AND id = 3 AND v > 1 AND id = 3 AND v > 2 AND id = 3 AND v > 0",
    "NOT (0 OR id > 9 OR v <> 5 OR s > 3 OR v <> 5 OR s > 5 OR v <> 5 OR s > 9)",
    "NOT (v = 1 OR v = 5 OR v = 7 OR v = 8)", "CASE v WHEN 5 THEN 1 WHEN 6 THEN 0 WHEN 7 THEN 1 WHEN 5 THEN 0 END",
)  # fmt: skip
_UNIONS = (
    "SELECT 0 a, 'a' b UNION ALL SELECT 1, 'a' UNION ALL SELECT 1, 'a' UNION ALL SELECT 3, 'c' UNION ALL SELECT 4, '4'",
    "SELECT 0 a, 'a' b UNION SELECT 1, 'a' UNION SELECT 1, 'b' UNION SELECT 3, 'c' UNION SELECT id, v FROM t",
    "SELECT id a, 'a' b FROM t UNION SELECT 1, 2 UNION SELECT 3, 4 UNION SELECT 5, 6 UNION SELECT 1.5, 'x'",
)
#: Select list items.
_ITEMS = (
    "CASE id WHEN 1 THEN 'x' WHEN 2 THEN 'y' WHEN 3 THEN 'z' WHEN 1 THEN 'w' END",
    "CASE WHEN id = 1 THEN 10 WHEN id = 2 THEN 20 WHEN id = 9 THEN 30 ELSE v END",
    "CASE WHEN (t.s = 'A') THEN 10 WHEN (t.s = 'b') THEN 20 WHEN (t.s = 'c') THEN 30 ELSE 'none' END",
    "CASE v + 0.5 WHEN 1 THEN 10 WHEN 2 THEN 20 WHEN 3 THEN 30 WHEN 5 THEN 7 ELSE 1.5 END",
    "CASE u WHEN 'A' THEN 10 WHEN 'a' THEN 20 WHEN 'c' THEN 30 ELSE CASE WHEN v THEN 1 END END",
    "CASE v WHEN 1 THEN 2 WHEN 5 THEN 3 WHEN 7 THEN 4 WHEN s THEN 9 END",
)


@dataclass
class Folding:
    """Folds even runs of three units, and counts the executions that a sample's plan has begun and refused."""

    patch: pytest.MonkeyPatch
    #: "tokens" and "text" fold them as long runs, and "short" as short ones.
    way: str
    uses_rows: bool
    counts: Counter = field(default_factory=Counter)

    def switch(self, is_on: bool) -> None:
        self.patch.setattr(samples, "LONG_UNITS", 3 if is_on and self.way != "short" else 10**6)
        self.patch.setattr(executor, "is_worth_folding", lambda _: is_on and self.way != "tokens")

    @property
    def served(self) -> int:
        return self.counts["begun"] - self.counts["refused"]

    def run(self, table, work) -> None:
        async def begin(session: Session) -> None:
            await session.answer(f"SET aurora_memory_plans = {self.uses_rows}")
            await work(session)

        in_session(table, self.switch, begin)


@pytest.fixture(params=[("tokens", False), ("text", True), ("short", False)], ids=str)
def folding(request, monkeypatch: pytest.MonkeyPatch) -> Folding:
    found = Folding(monkeypatch, *request.param)
    apply, refuse = statement_plans.try_apply_plan, samples.PackedParams.refuse

    def count_plan(*arguments):
        planned = apply(*arguments)
        found.counts["begun"] += planned is not None
        return planned

    def count_refusal(params):
        found.counts["refused"] += 1
        refuse(params)

    monkeypatch.setattr(statement_plans, "try_apply_plan", count_plan)
    monkeypatch.setattr(samples.PackedParams, "refuse", count_refusal)
    return found


@pytest.mark.parametrize("values", mark_variants(_LISTS, default=_LISTS[::6]))
def test_list_matches_individual_values(values: str, folding: Folding) -> None:
    async def work(session: Session) -> None:
        for column in _COLUMNS:
            word = "IN" if "NULL" in values else "NOT IN"
            await session.compare(f"SELECT id FROM t WHERE {column} {word} ({values}) ORDER BY id")
            await session.compare(f"SELECT {column} IN ({values}) x FROM t ORDER BY id")

    folding.run((_TABLE, _ROWS), work)


def test_conditions_and_branches_match_the_whole_statement(folding: Folding) -> None:
    lists = {"ints": "1, 4, 5, 3", "quoted": "'1', '04', '5', '3'", "texts": "'A', 'b', '4', '3'"}
    lists |= {"rows": "(1, 5), (2, 5), (3, 3), (4, 3)", "texts_rows": "(5, 'A'), (6, 'b'), (7, 'c'), (3, '4')"}
    queries = [f"SELECT id FROM t WHERE {condition.format(**lists)} ORDER BY id" for condition in _CONDITIONS]
    for item in _ITEMS:
        queries += [f"SELECT id, {item} FROM t ORDER BY id", f"SELECT {item} x, COUNT(*) FROM t GROUP BY 1 ORDER BY 1"]
        queries += [f"SELECT MAX({item}), SUM({item}) FROM t", f"SELECT id FROM t WHERE v > 3 ORDER BY {item}, id"]
    for union in _UNIONS:
        queries += [union, f"SELECT * FROM ({union}) u ORDER BY 1, 2", f"SELECT COUNT(*), MAX(a) FROM ({union}) u"]
        queries.append(f"SELECT id, s FROM t WHERE (id, s) IN ({union})")

    async def work(session: Session) -> None:
        for sql in queries:
            await session.compare(sql, sql.replace("3", "2"))  # The second one finds the plan in the cache.

    folding.run(_SMALL, work)


#: Each of these must run with the plan of its sample.
_SERVED = (
    "SELECT id FROM t WHERE id IN (1, 3, 9) AND s LIKE 'a%'",
    "SELECT id FROM t WHERE id IN (-1, 2.5, 4, NULL, 18446744073709551615, 18446744073709551614)",
    "SELECT id FROM t WHERE id IN ('1', '', '3.5', '04')",
    "SELECT id FROM t WHERE (id, s) NOT IN ((1, 'A'), (3, 'c'), (9, 'x'))",
    "SELECT id FROM t WHERE (t.id = 1 AND `s` = 'A') OR (t.id = 2 AND `s` = 'c') OR (t.id = 4 AND `s` = '4')",
    "SELECT id FROM t WHERE v BETWEEN 0 AND v <> 7 AND v <> 3 AND v <> 1 AND v <> 2 AND v <> 0",
    "SELECT id IN (01, 003, 9) FROM t",
    "SELECT t.id, o.id FROM t LEFT JOIN t o ON o.id = t.id AND o.v IN (1, 5, 7) ORDER BY 1",
    "SELECT v, COUNT(*) FROM t GROUP BY v HAVING COUNT(*) + v IN (4, 8, 9) ORDER BY 1",
    "SELECT CASE id WHEN 1 THEN 'x' WHEN 2 THEN NULL WHEN 1 THEN 'first' WHEN 4 THEN 'longest' ELSE 'no' END c FROM t",
    "SELECT 0 a, 'a' b UNION ALL SELECT 1, 'b' UNION ALL SELECT 100, 'longest' UNION ALL SELECT 3, 'c'",
    "SELECT * FROM (SELECT 0 a UNION ALL SELECT -9 UNION ALL SELECT -1 UNION ALL SELECT -5) d",
    "(SELECT id FROM t WHERE id IN (1, 3, 4) ORDER BY id FOR UPDATE)",
    "SELECT @n := id FROM t WHERE id IN (1, 3, 4) ORDER BY id",
    "UPDATE t SET v = CASE id WHEN 1 THEN 7 WHEN 2 THEN 8 WHEN 3 THEN 9 END WHERE id = 1 OR id = 3 OR id = 4",
    "UPDATE t JOIN (SELECT 0 k, 0 n UNION SELECT 1, 7 UNION SELECT 2, 8 UNION SELECT 3, 9) d ON k = id SET v = n",
    "DELETE FROM t WHERE s IN ('b', 'C', 'd', 'e')",
    "INSERT INTO t (id, v) SELECT id + 10, 1 FROM t WHERE id IN (1, 3, 9)",
)
#: Some part of each of these would see only the sample.
_UNFOLDED = (
    "SELECT id FROM t WHERE id IN (v - 4, v - 9, v + 1)",
    "SELECT id FROM t WHERE s IN (x'61', x'62', x'63')",
    "SELECT id FROM t WHERE v + 0.5 IN ('1', '3.5x', '5.5')",
    "SELECT CASE COUNT(*) WHEN 1 THEN 2 WHEN 4 THEN 3 WHEN 7 THEN 4 END FROM t",
    "SELECT CASE WHEN s LIKE 'x%' THEN NULL WHEN s LIKE 'b%' THEN NULL WHEN s LIKE 'a%' THEN NULL ELSE 1 END FROM t",
    "SELECT @n := 1, (SELECT COUNT(*) FROM t o WHERE o.id IN (1, 2, 4) AND o.id > @n + t.id) FROM t",
    "SELECT 0 a UNION ALL SELECT DISTINCT 1 UNION ALL SELECT DISTINCT 1 UNION ALL SELECT DISTINCT 2",
    "SELECT CASE id WHEN 1 THEN 1 * 10 WHEN 2 THEN 2 * 10 WHEN 9 THEN 9223372036854775807 * 10 END n FROM t",
    "SELECT 0 UNION ALL SELECT MAX(1) UNION ALL SELECT MAX(2) UNION ALL SELECT MAX(3)",
    "UPDATE t SET v = v + 1, u = CASE v WHEN 9 THEN id + 1 WHEN 8 THEN id + 2 WHEN 6 THEN id + 3 END",
    "INSERT INTO t (id, v) VALUES (9, 3 IN (1, 2, 3))",
    "INSERT INTO t SET id = 9, v = (SELECT COUNT(*) FROM (SELECT 5 x) d WHERE x IN (1, 2, 5))",
    "INSERT INTO t (id) SELECT 1 ON DUPLICATE KEY UPDATE v = v IN (1, 2, 5)",
)


@pytest.mark.parametrize("sql", _SERVED + _UNFOLDED)
def test_any_statement_matches_the_whole_statement(sql: str, folding: Folding) -> None:
    async def work(session: Session) -> None:
        await session.compare(sql, "SELECT * FROM t ORDER BY id", "DELETE FROM t", _SMALL[1])

    folding.run(_SMALL, work)
    assert folding.served == 1 or sql not in _SERVED or folding.way == "short"


def test_chain_compares_as_its_operator_does(folding: Folding) -> None:
    sql = "SELECT id FROM t WHERE d = '1999-01-01' OR d = '1999-01-02' OR d = 'oops'"

    async def work(session: Session) -> None:
        await session.compare(sql)
        assert (await session.answer(sql))[0] == ER.WRONG_VALUE

    folding.run((_TABLE, _ROWS), work)


def test_unfolded_chain_locks_only_its_rows(tmp_path) -> None:
    chain = " OR ".join(f"id = {key}" for key in range(4, 1_200))
    with run_local_server(tmp_path) as server, server.connect() as first, server.connect() as second:
        for sql in (*_SMALL, f"CREATE PROCEDURE p() UPDATE t SET v = 1 WHERE {chain}", "BEGIN", "CALL p()"):
            query(first, sql)
        assert query(second, "SELECT id FROM t FOR UPDATE SKIP LOCKED") == [(1,), (2,), (3,)]


def test_short_list_keeps_other_conditions_from_warning(folding: Folding) -> None:
    async def work(session: Session) -> None:
        folding.way = "short"
        await session.compare("SELECT id FROM t WHERE v IN (3, 8, 9) AND s < 5")

    folding.run(_SMALL, work)
    assert folding.served == 1


def test_bound_values_keep_their_meaning(folding: Folding) -> None:
    async def work(session: Session) -> None:
        runs, ctx = session.executor, session.ctx
        sql = "SELECT id, v + ?, ? FROM t WHERE id IN (?, ?, ?, ?, ?) AND id <> ? ORDER BY id LIMIT ?"
        answers = []
        for is_on in (False, True):
            folding.switch(is_on)
            prepared = await runs.prepare(ctx, ctx.make_source(sql))
            result = await runs.execute_prepared(ctx, prepared, ["1", "x", "1", 4, -3, None, 2**63, b"4", "3"])
            answers.append((result.columns, await rows_in(result)))
        assert answers[0] == answers[1]
        assert answers[0][1] == [(1, 6, "x")]

    folding.run(_SMALL, work)


def test_list_items_do_not_count_towards_the_limit_of_tokens(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(statement, "MAX_TOKENS", 100)
    monkeypatch.setattr(parser, "MAX_TOKENS", 100)
    items = ", ".join(map(str, range(3, 2_000)))

    async def work(session: Session) -> None:
        assert await session.rows(f"SELECT SUM(id IN ({items})) n FROM t") == [(2,)]
        assert (await session.answer(f"SELECT COALESCE({items})"))[0] == ER.CAPACITY_EXCEEDED

    in_session(_SMALL, lambda _: None, work)
