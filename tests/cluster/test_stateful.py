"""Run the stateful tester briefly: without an oracle on every profile and path, and once beside MySQL."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.stateful import tester
from tests.stateful.difference import Aspect, Difference
from tests.stateful.generator import PROFILES
from tests.stateful.script import format_script, parse_script
from tests.stateful.server import DUCKDB, NATIVE
from tests.support.cluster import Cluster
from tests.support.mysql_server import MISSING, MySqlServer
from tests.support.peer_server import WITHOUT_SYNCS

pytestmark = pytest.mark.cluster

RUNS = [
    ("writes", "known"),
    ("writes", "own_rows"),
    ("schema", "text"),
    ("schema", "reader"),
    ("sessions", "prepared"),
    ("sessions", "duckdb"),
    ("views", "duckdb"),
    ("programs", "prepared"),
    ("partitions", "known"),
    ("sessions", "routing_prepared"),
    ("sessions", "forwarding"),
    ("accounts", "routing_prepared"),
]
#: Other runs have the same profile or the same path, so these need ``--exhaustive``.
FURTHER_RUNS = [
    ("writes", "known"),
    ("schema", "text"),
    ("sessions", "prepared"),
    ("sessions", "duckdb"),
    ("sessions", "routing_prepared"),
]
WARM_RUNS = [("core", "text"), ("core", "prepared")]
LARGE_RUN = ("large", "text")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path_factory.mktemp("stateful"), readers=1)) as cluster:
        cluster.start()
        cluster.wait_all_available()
        yield cluster
        cluster.assert_clean_logs()


def describe(difference: Difference | None) -> str:
    return "" if difference is None else f"{format_script(difference.transcript)}\n-- {difference}"


def test_every_profile_is_run() -> None:
    assert {profile for profile, _ in {*RUNS, *WARM_RUNS, LARGE_RUN} - {*FURTHER_RUNS}} == set(PROFILES)


@pytest.mark.parametrize(
    ("seed", "profile", "path"),
    [
        pytest.param(seed, *run, marks=pytest.mark.exhaustive if run in FURTHER_RUNS else ())
        for seed, run in enumerate(RUNS)
    ],
)
def test_invariants_hold_and_paths_agree(cluster: Cluster, seed: int, profile: str, path: str) -> None:
    cold = tester.Tester(cluster, database=f"seed{seed}", warms=False)
    script, difference = cold.run_seed(seed, profile, path, 40)
    assert difference is None, describe(difference)
    assert len(script) > 40


def test_warm_statements_run_in_the_core_and_agree_with_python(cluster: Cluster) -> None:
    warm = tester.Tester(cluster, database="warm")
    for seed, (profile, path) in enumerate(WARM_RUNS, 1):
        assert not describe(warm.run_seed(seed, profile, path, 12)[1])
    shares = {kind: warm.get_share(NATIVE, kind) for kind in ("reads", "writes")}
    assert min(shares.values()) >= 2 * tester.MIN_SHARES[NATIVE], shares  # this profile favours the core


def test_searches_of_a_large_table_run_in_duckdb(cluster: Cluster) -> None:
    cold = tester.Tester(cluster, database="large", warms=False)
    script, difference = cold.run_seed(1, *LARGE_RUN, 20)
    assert difference is None, describe(difference)
    assert r"\0" in format_script(script)
    shares = {kind: cold.get_share(DUCKDB, kind) for kind in ("reads", "writes")}
    assert min(shares.values()) >= tester.MIN_SHARES[DUCKDB], shares


def test_each_side_runs_a_session_as_its_own_account(cluster: Cluster) -> None:
    # The sides have different names for an account, so the last statement differs unless it is refused.
    script = parse_script("""
        CREATE TABLE t (id INT);
        INSERT INTO t VALUES (1);
        CONNECT account_a;  -- session 2
        GRANT SELECT ON t TO account_a;
        SELECT CURRENT_USER() FROM t;  -- session 2
    """)
    cold = tester.Tester(cluster, database="own", warms=False)
    difference = cold.replay(script)
    assert difference is not None and difference.detail == "[['own_a@%']], reference [['own_reference_a@%']]"
    assert not describe(cold.replay([step for step in script if step.verb != "GRANT"]))


def test_column_headings_are_compared(cluster: Cluster) -> None:
    # The heading has each side's name for the account.
    difference = tester.Tester(cluster, database="headings").replay(parse_script("SELECT 1 AS account_a;"))
    assert difference is not None and difference.aspect is Aspect.HEADINGS


def test_random_tables_survive_a_crash(cluster: Cluster) -> None:
    cold = tester.Tester(cluster, database="crash", warms=False)
    assert not describe(cold.run_seed(100, "schema", "text", 30)[1])
    tables = cluster.query(
        "SELECT table_schema, table_name FROM information_schema.tables WHERE table_type = 'BASE TABLE' "
        "AND (table_schema LIKE 'seed_' OR table_schema = 'crash')"
    )

    def read_all() -> list[list[tuple[object, ...]]]:
        return [sorted(cluster.query(f"SELECT * FROM {database}.{name}"), key=repr) for database, name in tables]

    before = read_all()
    cluster.kill_everything()
    cluster.start()
    cluster.wait_all_available()
    assert any(before)
    assert read_all() == before


@pytest.mark.exhaustive  # tests/golden compares with MySQL's recorded results by default
@pytest.mark.skipif(not MySqlServer.available(), reason=MISSING)
def test_comparison_with_mysql(cluster: Cluster, tmp_path: Path) -> None:
    waiting = parse_script("""
        CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, n INT);
        INSERT INTO t (n) VALUES (1);
        BEGIN;
        UPDATE t SET n = 2 WHERE id = 1;
        UPDATE t SET n = n * 10 WHERE id = 1;  -- session 2
        COMMIT;
    """)
    # The servers have different version comments, so this script always differs.
    differing = [*waiting, *parse_script("UPDATE t SET n = LENGTH(@@version_comment), id = 1;")]
    with closing(MySqlServer(tmp_path / "mysql", options=WITHOUT_SYNCS)) as mysql:
        mysql.start()
        comparison = tester.Tester(cluster, mysql.address, warms=False)
        assert not describe(comparison.replay(waiting))
        difference = comparison.replay(differing)
        assert difference is not None and difference.aspect is Aspect.CONTENTS
        short = comparison.shrink(differing, "text", difference).transcript
        assert [step.verb for step in short] == ["CREATE", "INSERT", "UPDATE"]
        assert not describe(comparison.run_seed(0, "writes", "text", 30)[1])
