"""Statements that applications repeat with new values keep their plans, run in the core, and answer as in Python."""

from __future__ import annotations

import re

import pytest

from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.native_twins import run_twins

LONG_LIST = ", ".join(f"job.id + job.owner AS a_column_with_a_long_alias_{number}" for number in range(220))
LOCKED_PAGE = (
    "SELECT page.id FROM (SELECT * FROM job WHERE id < $number ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) page"
    " LEFT JOIN owner ON owner.id = page.owner"
)
OUTER_JOIN = "SELECT job.id FROM job LEFT JOIN owner ON owner.id = job.owner WHERE job.id < $number"


@pytest.fixture(scope="module")
def twins(tmp_path_factory):
    with run_twins(tmp_path_factory.mktemp("shapes")) as running:
        running.set_up(
            "CREATE TABLE owner (id INT PRIMARY KEY, u INT, name VARCHAR(9))",
            "CREATE TABLE job (id INT PRIMARY KEY, owner INT, u BINARY(2) NOT NULL, s VARCHAR(20), FULLTEXT (s))",
            "CREATE VIEW jobs AS SELECT id, u AS uuid FROM job",
            "INSERT INTO owner VALUES (1, 65, 'a'), (2, 66, 'b')",
            "INSERT INTO job VALUES (1, 1, x'C814', 'word14'), (2, NULL, x'C815', 'word15'), (3, 2, 'ab', 'other')",
        )
        yield running


def compare(twins, shape, number, *, is_binary=False):
    values = {
        "number": number,
        "negative": -number,
        "word": f"word{number}",
        "phrase": f'"word{number}" l\'été',
        "pattern": f"%d{number}%",
        "bytes": bytes.fromhex(f"C8{number}"),
    }
    shape = shape.replace("$hex", "$bytes" if is_binary else ("x'c8{}'", "0xC8{}")[number % 2].format(number))
    given = [values[name] for name in re.findall(r"\$(\w+)", shape)]
    return twins.compare(re.sub(r"\$\w+", "?", shape), given, is_binary=is_binary)


@pytest.mark.parametrize("is_binary", [False, True])
@pytest.mark.parametrize(
    "shape",
    [
        f"{OUTER_JOIN} LIMIT 1 FOR UPDATE OF job SKIP LOCKED",
        LOCKED_PAGE,
        "SELECT id, MATCH (s) AGAINST ($word) AS score FROM job GROUP BY id, score",
        "SELECT COUNT(*) FROM job WHERE id < $number FOR SHARE SKIP LOCKED",
        f"SELECT {LONG_LIST} FROM job WHERE u = $hex",
        "SELECT EXISTS (SELECT 1 FROM job WHERE id > $negative AND u = $bytes) e",
        "SELECT EXISTS (SELECT 1 FROM job WHERE id < $number AND u = $hex)",
        "SELECT id FROM job WHERE $hex = u OR u BETWEEN $hex\nAND $hex",
        "SELECT 1 FROM job JOIN owner USING (id) WHERE job.u = $bytes",
        "SELECT id, uuid = $hex FROM jobs WHERE uuid IN ($hex, $hex)",
        "SELECT u = x'C814' AS e FROM job WHERE u <> x'C815' AND id < $number",
        "SELECT id, MATCH (s) AGAINST ($phrase) FROM job WHERE MATCH (s) AGAINST ($phrase)",
        "SELECT id, s LIKE $pattern AS is_found FROM job ORDER BY is_found, id",
        "SELECT s AS title FROM job HAVING title LIKE $pattern",
        "/* 1 */ SELECT $phrase, id, $number, CONCAT(s, $word) AS c FROM job WHERE id IN (1, $number)",
        f"SELECT s = CONCAT($word, '{'é' * 300}'), id + $number FROM job",
        "SELECT id, s FROM job UNION ALL SELECT $number, $word",
    ],
    ids=lambda shape: shape[:60],
)
def test_new_values_run_in_the_core(twins, shape, is_binary):
    ran_natively = [compare(twins, shape, number, is_binary=is_binary) for number in range(10, 16)]
    assert ran_natively[-2:] == [True, True]


@pytest.mark.parametrize("condition", ["id = 1", "id IN ({})"])
def test_lengths_of_columns_follow_the_literals(twins, condition):
    def run(count, text, number):
        where = condition.format(", ".join(["1"] * count))
        return twins.compare(f"SELECT ? AS a, ? AS b, id = {count} FROM job WHERE {where}", [text, number])

    for count, values in enumerate([("a", 1), ("ab", 1), ("ab", 10)] * 3, 2):
        run(count, *values)
    assert all([run(20, "é", 2), run(21, "cd", 3), run(22, "éé", 99)])


def test_hexadecimal_literal_takes_the_type_of_its_column(twins):
    with twins.server.connect() as session:
        for digits, found in [("41", 1), ("42", 2)] * 3:
            for condition in (f"u = x'{digits}'", f"name = x'{digits}'", f"u IN (x'00', x'01', x'{digits}')"):
                sql = f"SELECT (SELECT id FROM (SELECT * FROM owner) d WHERE {condition}) AS id"
                assert query(session, sql) == query(session, in_duckdb(sql)) == [(found,)]
                assert query(session, f"SELECT id FROM owner WHERE {condition}") == [(found,)]
        query(session, "CREATE TABLE copied AS SELECT id, (0x41) + 0 AS n FROM owner WHERE u = 0x42")
        assert query(session, "SELECT * FROM copied") == [(2, 65)]


@pytest.mark.parametrize("rest", ["", " UNION SELECT 1"])
def test_column_is_named_by_the_spelling_of_its_literal(twins, rest):
    with twins.server.connect() as session, session.cursor() as cursor:
        for item in ["u = x'4A'", "u = 0x4A", "u = X'4A'", "u = _binary x'4B'"] * 3:
            cursor.execute(f"SELECT {item} FROM job{rest}")
            name, *_, is_nullable = cursor.description[0]
            assert (name, is_nullable) == (item, False)


@pytest.mark.parametrize("shape", [LOCKED_PAGE, f"{OUTER_JOIN} ORDER BY job.id LIMIT 1 FOR UPDATE OF job SKIP LOCKED"])
def test_sessions_that_share_a_plan_in_duckdb_skip_each_others_rows(twins, shape):
    sql = in_duckdb(shape.replace("$number", "9"))
    with twins.server.connect(autocommit=False) as first, twins.server.connect(autocommit=False) as second:
        assert [query(session, sql) for session in (first, second, first)] == [[(1,)], [(2,)], [(1,)]]
        first.rollback()
        second.rollback()


@pytest.mark.parametrize("key", ["score", "MATCH (s) AGAINST ('word14')"])
def test_grouped_search_uses_its_own_terms(twins, key):
    with twins.server.connect() as session:
        for word, found in [("word14", 1), ("word15", 2), ("other", 3)]:
            sql = f"SELECT id, MATCH (s) AGAINST ('{word}') AS score FROM job GROUP BY id, {key} HAVING score > 0"
            assert [row[0] for text in (sql, in_duckdb(sql)) for row in query(session, text)] == [found, found]


def test_binary_connection_runs_in_the_core(twins):
    twins.set_up("CREATE TABLE page (title VARBINARY(20) PRIMARY KEY, s VARCHAR(20))", "SET NAMES binary")
    try:
        for sql in ("INSERT INTO page VALUES (?, ?)", "SELECT *, s = ? FROM page WHERE title = ?"):
            ran_natively = [twins.compare(sql, [title, title]) for title in ("a", "A", "b", "c", "d", "é", "😀")]
            assert ran_natively[4]
        twins.compare("INSERT INTO page VALUES ('\udcff', 'x')")
        twins.compare("SELECT *, s = 'X' FROM page WHERE title = '\udcff'")
    finally:
        twins.set_up("SET NAMES utf8mb4")


def test_commented_set_and_select_of_a_variable_are_replayed(twins):
    for length in (4, 1024) * 4:
        is_native = twins.compare(f"SET /* Rdbms\\Database::open */ `group_concat_max_len` = {length}")
        is_native &= twins.compare("SELECT /* Rdbms\\Database::get */ @@group_concat_max_len")
    assert is_native


@pytest.mark.parametrize("item", ["CAST(u AS CHAR)", "CAST(u AS SIGNED)"])
def test_alias_with_the_name_of_a_binary_column_has_its_own_type(twins, item):
    sql = "SELECT id, {0} = x'4142' FROM (SELECT id, {1} AS {0} FROM job WHERE id = 3) d"
    with twins.server.connect() as session:
        assert query(session, sql.format("u", item)) == query(session, sql.format("other", item))


def test_prepare_plans_a_list_once_for_all_lengths(tmp_path):
    with run_local_server(tmp_path) as server, server.connect() as connection:
        query(connection, "CREATE TABLE listed (id INT PRIMARY KEY)")
        for length in range(1, 20):
            query(connection, f"PREPARE s FROM 'SELECT id FROM listed WHERE id IN ({','.join('?' * length)})'")
        assert server.services.planning_counters.foreground.plans <= 2
