"""Test `aurora_mysql.testing` as an application's tests use it, including the examples in docs/develop/testing.md."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pymysql
import pytest

from aurora_mysql.testing.cluster import TemporaryCluster
from aurora_mysql.testing.endpoint import Endpoint
from aurora_mysql.testing.process import ClusterError
from tests.support.cluster import ROOT, wait_for
from tests.support.skips import needs_mysqlclient

pytestmark = pytest.mark.cluster

ENVIRONMENT = {**os.environ, "PYTHONPATH": str(ROOT)}


@pytest.fixture(scope="module")
def temporary() -> Iterator[TemporaryCluster]:
    with TemporaryCluster(config="[sessions]\nmax_connections = 77") as cluster:
        yield cluster


def query(endpoint: Endpoint, *statements: str) -> list[tuple[Any, ...]]:
    """Run the statements in one session and return the rows of the last."""
    with endpoint.connect(autocommit=True) as connection, connection.cursor() as cursor:
        for statement in statements:
            cursor.execute(statement)
        return list(cursor.fetchall())


def read_state(endpoint: Endpoint) -> list[Any]:
    accounts = "SELECT User FROM mysql.user ORDER BY 1"
    return [query(endpoint, sql) for sql in ("SHOW DATABASES", "SHOW TABLES", "SHOW GLOBAL VARIABLES", accounts)]


def find_processes(directory: Path) -> list[str]:
    """Return the command lines of all processes that mention `directory`."""
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            found.append(path.read_text(errors="replace"))
        except OSError:
            continue
    return [line for line in found if f"{directory}/aurora-mysql-" in line]


def test_reset_undoes_what_a_test_left_behind(temporary: TemporaryCluster) -> None:
    writer, reader = temporary.writer, temporary.reader
    initial = read_state(writer), read_state(reader)
    query(
        writer,
        "CREATE TABLE parent (id INT PRIMARY KEY)",
        "CREATE DATABASE `z``%s`",
        "CREATE TABLE `z``%s`.child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES test.parent (id))",
        "CREATE USER 'o''brien'@localhost",
        "CREATE ROLE everyone",
        "SET PERSIST mandatory_roles = 'everyone', PERSIST group_concat_max_len = 5",
        "SET GLOBAL max_connections = 50, GLOBAL long_query_time = 0.5, GLOBAL time_zone = '+02:00'",
    )
    temporary.wait_for_readers()
    query(reader, "SET GLOBAL sql_mode = 'ANSI'")
    query(writer, "SET GLOBAL read_only = ON, offline_mode = ON")
    writing, locking, reading = writer.connect(), writer.connect(), reader.connect()
    writing.cursor().execute("INSERT INTO parent VALUES (1)")
    reading.cursor().execute("SELECT * FROM parent")
    for statement in (
        "ALTER USER test IDENTIFIED BY 'forgotten'",
        "CREATE TABLE locked (id INT)",
        "LOCK TABLES locked WRITE",
        "SET GLOBAL transaction_read_only = ON, GLOBAL sql_select_limit = 1, GLOBAL autocommit = OFF",
    ):
        locking.cursor().execute(statement)
    # Force the reset to open a new session, which inherits those global values.
    with locking.cursor() as cursor:
        cursor.execute("SELECT id FROM information_schema.processlist WHERE user = 'admin'")
        cursor.execute("KILL %s", cursor.fetchone())

    temporary.reset()

    assert (read_state(writer), read_state(reader)) == initial
    assert query(writer, "SELECT @@max_connections") == [(77,)]
    for connection in (writing, locking, reading):
        with pytest.raises(pymysql.OperationalError):
            connection.cursor().execute("SELECT 1")


def test_the_new_writer_accepts_writes_when_failover_returns(temporary: TemporaryCluster) -> None:
    query(temporary.writer, "DROP USER test")
    temporary.reset()
    query(temporary.writer, "CREATE TABLE writers (n INT PRIMARY KEY, id TEXT)")
    writers = [temporary.writer_id()]
    for number, crash in enumerate((True, False)):
        writers.append(temporary.failover(crash=crash))
        query(temporary.writer, f"INSERT INTO writers VALUES ({number}, @@aurora_server_id)")
        assert writers[-1] != writers[-2]
    temporary.wait_for_readers()
    assert query(temporary.reader, "SELECT id, @@innodb_read_only FROM writers ORDER BY n") == [
        (name, 1) for name in writers[1:]
    ]


@pytest.mark.parametrize("change", ["crash", "planned failover", "new reader"])
def test_the_reader_endpoint_leads_only_to_readers_after(temporary: TemporaryCluster, change: str) -> None:
    if change == "new reader":
        temporary.run("reader", "remove", query(temporary.reader, "SELECT @@aurora_server_id")[0][0])
        temporary.run("reader", "add")
    else:
        temporary.failover(crash=change == "crash")
    assert {query(temporary.reader, "SELECT @@innodb_read_only")[0] for _ in range(10)} == {(1,)}
    instances = json.loads(temporary.run("status", "--json"))["instances"]
    assert {item["role"]: item["listens_on"] for item in instances} == {"writer": ["cluster"], "reader": ["reader"]}


def test_the_status_names_the_modes_that_are_on(temporary: TemporaryCluster) -> None:
    def list_modes() -> list[str]:
        return re.findall(r"(?m)^modes +(.*)$", temporary.run("status"))

    query(temporary.writer, "SET GLOBAL super_read_only = ON, offline_mode = ON")
    wait_for(lambda: list_modes() == ["read_only, super_read_only, offline_mode"], 30, "the modes to be shown")
    temporary.reset()
    wait_for(lambda: not list_modes(), 30, "the modes to disappear")


def test_a_failed_command_raises_its_message(temporary: TemporaryCluster) -> None:
    with pytest.raises(ClusterError, match=r"exited with code 1: .*instance-9"):
        temporary.run("failover", "--target", "instance-9")


def test_a_failed_start_explains_why_and_leaves_nothing(tmp_path: Path) -> None:
    cluster = TemporaryCluster(config="[engine]\nno_such_setting = 1", parent_dir=tmp_path)
    with pytest.raises(ClusterError, match=r"(?s)failed to start.*no_such_setting"):
        cluster.start()
    with pytest.raises(ClusterError, match="timed out"):
        TemporaryCluster(parent_dir=tmp_path, timeout_s=0).start()
    assert not find_processes(tmp_path) and not list(tmp_path.iterdir())
    with pytest.raises(ClusterError, match="not running"):
        cluster.reset()


def test_an_exception_leaves_nothing(tmp_path: Path) -> None:
    with (
        pytest.raises(ClusterError, match="needs at least one reader"),
        TemporaryCluster(readers=0, parent_dir=tmp_path) as cluster,
    ):
        assert find_processes(tmp_path)
        cluster.failover()
    assert not find_processes(tmp_path) and not list(tmp_path.iterdir())


def test_a_killed_test_process_leaves_nothing(tmp_path: Path) -> None:
    script = (
        "import sys; sys.modules['pytest'] = None\n"  # makes `import pytest` fail
        "from aurora_mysql.testing import TemporaryCluster\n"
        "with TemporaryCluster(readers=0, parent_dir=sys.argv[1]): print('started', flush=True); input()"
    )
    command = [sys.executable, "-c", script, str(tmp_path)]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=ENVIRONMENT, start_new_session=True
    ) as process:
        assert process.stdout.readline() == b"started\n"
        assert len(find_processes(tmp_path)) >= 3  # the watchdog, the supervisor and the instance
        os.killpg(process.pid, signal.SIGKILL)
    wait_for(lambda: not find_processes(tmp_path), 30, "the cluster's processes to exit")
    assert not list(tmp_path.iterdir())


def test_urls_escape_special_characters() -> None:
    assert Endpoint("::1", 1, "a@b", "p:/", "d").url("mysql") == "mysql://a%40b:p%3A%2F@[::1]:1/d"


def run_example(directory: Path, *arguments: str) -> str:
    """Write the manual's examples to the files that their first lines name, and run Python there."""
    for name, code in re.findall(
        r"(?ms)^```python\n# (\S+)\n(.*?)^```", (ROOT / "docs/develop/testing.md").read_text()
    ):
        (directory / name).write_text(code)
    environment = {name: value for name, value in ENVIRONMENT.items() if not name.startswith("PYTEST_")}
    environment |= {"TMPDIR": str(directory), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run([sys.executable, *arguments], cwd=directory, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert not find_processes(directory)
    return done.stdout


@pytest.mark.parametrize("workers", [1, pytest.param(2, marks=pytest.mark.exhaustive)])
def test_the_pytest_example_passes_with_xdist(tmp_path: Path, workers: int) -> None:
    pytest.importorskip("sqlalchemy")
    # "each" runs both tests on every worker. The tests create the same table, so they need the reset between them.
    output = run_example(tmp_path, "-m", "pytest", "-p", "xdist.plugin", "-n", str(workers), "--dist", "each")
    assert f"{2 * workers} passed" in output


@pytest.mark.exhaustive  # the pytest example runs by default
@needs_mysqlclient
def test_the_django_example_runs(tmp_path: Path) -> None:
    run_example(tmp_path, "django_example.py")
