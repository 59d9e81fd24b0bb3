"""Queries over user tables give the answers of a real PostgreSQL."""

from contextlib import ExitStack
from pathlib import Path

import psycopg
import pytest

from aurora_mysql.postgresql.translate.context import DUCKDB_ONLY_VARIABLE, MIRROR_ONLY_VARIABLE
from tests.postgresql.fuzz.comparison import FAILURES, Case, Verdict, describe, judge, observe, observe_warm
from tests.postgresql.fuzz.data import create_tables
from tests.postgresql.fuzz.rounds import run_round
from tests.support.exhaustive import mark_variants
from tests.support.postgresql import run_endpoint

SECTIONS = {
    section.splitlines()[0]: section.splitlines()[1:]
    for section in ("\n" + Path(__file__).with_name("queries.sql").read_text()).split("\n-- ")[1:]
}
AGREEMENTS = (Verdict.SAME, Verdict.SAME_ERROR)
#: The numbers of random statements in a round.
SHORT_ROUND = 25
FULL_ROUND = 70


@pytest.fixture(scope="module")
def duckdb_endpoint(programs, tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch, ExitStack() as cleanup:
        patch.setenv(DUCKDB_ONLY_VARIABLE, "1")
        server = cleanup.enter_context(run_endpoint(tmp_path_factory.mktemp("duckdb")))
        patch.undo()
        yield server


@pytest.fixture(scope="module", params=["endpoint", "duckdb_endpoint"])
def servers(request, reference):
    endpoint = request.getfixturevalue(request.param)
    database = endpoint.create_database()
    with endpoint.connect(database) as pg, reference.connect(reference.create_database()) as oracle:
        with endpoint.connect_mysql(database) as mysql:
            create_tables(mysql, pg, oracle, seed=1)
        pg.execute("SET statement_timeout = '20s'")
        oracle.execute("SET jit = off")
        pg.is_warm = request.param == "endpoint"
        yield pg, oracle


def assert_same(servers, cases, expected=Verdict.SAME):
    pg, oracle = servers
    answers = [(case, observe(oracle, case)) for case in cases]
    results = [(case, observe_warm(pg, case, one) if pg.is_warm else observe(pg, case), one) for case, one in answers]
    differences = [describe(*result)[-900:] for result in results if judge(*result[1:]) != expected]
    assert not differences, "\n".join(differences)


@pytest.mark.parametrize("section", SECTIONS)
@pytest.mark.parametrize(
    ("zone", "is_binary"), [("UTC", False), pytest.param("America/New_York", True, marks=pytest.mark.exhaustive)]
)
def test_written_queries(servers, section, zone, is_binary):
    for server in servers:
        server.execute(f"SET TimeZone = '{zone}'")
    cases = [Case(sql, is_binary=is_binary) for sql in SECTIONS[section]]
    assert_same(servers, cases, Verdict.SAME_ERROR if section == "errors" else Verdict.SAME)


def test_parameters_of_any_size(servers):
    numbers = [str(number) for number in range(3, 2000)]
    array = "{" + ",".join(numbers) + "}"
    cases = [
        Case("SELECT id, n = ANY ($1), v = ANY ($2), g <> ALL ($3) FROM t", [array] * 3),
        Case(f"SELECT n FROM t WHERE i IN ({', '.join(f'${at + 1}' for at in range(len(numbers)))})", numbers),
        Case(f"SELECT id FROM t WHERE (id, g) IN ({', '.join(f'({number}, 1)' for number in range(1100))})"),
        *(Case("SELECT n * $1 FROM t ORDER BY id LIMIT $2", [factor, "3"]) for factor in ("2", "0.125", "NaN", None)),
    ]
    assert_same(servers, cases)


def test_results_of_many_batches_keep_their_order(servers):
    sql = "SELECT k, v, n / k FROM u, generate_series(1, 2000) k ORDER BY k DESC, id"
    assert_same(servers, [Case(sql), Case(sql, is_binary=True)])


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT ctid FROM t",
        "SELECT (SELECT id FROM u ORDER BY id LIMIT 1 OFFSET t.id) FROM t",
        "SELECT id FROM t WHERE pg_try_advisory_lock(id)",
        "SELECT * FROM (TABLE t) s FOR UPDATE",
        "SELECT * FROM t TABLESAMPLE SYSTEM (50)",
        "SELECT relname FROM t, pg_class",
        "SELECT v COLLATE ucs_basic FROM t",
        "SELECT id FROM t ORDER BY int4range(0, id)",
    ],
)
def test_refusals_have_a_hint(servers, sql):
    with pytest.raises(psycopg.errors.FeatureNotSupported) as raised:
        servers[0].execute(sql)
    assert raised.value.diag.message_hint


def mark_rounds(seeds, *, default):
    """Return a short round of the seed `default`, and full rounds of all seeds for ``--exhaustive``."""
    short = (default, SHORT_ROUND)
    return mark_variants([short, *((seed, FULL_ROUND) for seed in seeds)], default=[short])


def check_round(endpoint, reference, seed, count, *, is_warm=False):
    results = list(run_round(endpoint, reference, seed, count, is_warm=is_warm))
    assert not [description for verdict, description in results if verdict in FAILURES]
    # Some seeds choose this style, in which the endpoint refuses every write, as documented.
    results = [(verdict, text) for verdict, text in results if "IntervalStyle = sql_standard is not" not in text]
    others = [f"{verdict.value}: {text}" for verdict, text in results if verdict not in AGREEMENTS]
    assert len(others) <= 0.1 * len(results), "\n".join(others)


@pytest.mark.parametrize(("seed", "count"), mark_rounds(range(8), default=0))
def test_random_statements(endpoint, reference, seed, count):
    check_round(endpoint, reference, seed, count, is_warm=True)


@pytest.mark.parametrize(("seed", "count"), mark_rounds(range(8), default=1))
def test_random_statements_in_duckdb(duckdb_endpoint, reference, seed, count):
    check_round(duckdb_endpoint, reference, seed, count)


@pytest.mark.parametrize(("seed", "count"), mark_rounds([0], default=0))
def test_random_statements_without_native_functions(reference, tmp_path, monkeypatch, seed, count):
    monkeypatch.setenv(DUCKDB_ONLY_VARIABLE, "1")
    monkeypatch.setenv(MIRROR_ONLY_VARIABLE, "1")
    with run_endpoint(tmp_path) as endpoint:
        check_round(endpoint, reference, seed, count)
