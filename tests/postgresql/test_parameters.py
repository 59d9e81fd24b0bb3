"""The endpoint's parameters have the effects that they have in PostgreSQL."""

import re
import select
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
import pytest

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.group_parameters import PARAMETERS
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.postgresql.session.log_format import LogFormat
from tests.support.cluster import ask_process, wait_for
from tests.support.postgresql import WARM_EXECUTIONS, Endpoint, run_endpoint, run_reference

pytestmark = pytest.mark.cluster
CONFIG = '[postgresql]\ntimezone = "Asia/Tokyo"\nstatement_timeout_s = 90\n'
DEFAULTS = {
    "statement_timeout": 120_000,
    "lock_timeout": 1500,
    "idle_in_transaction_session_timeout": 3_600_000,
    "idle_session_timeout": 86_400_000,
    "timezone": "Europe/Paris",
    "search_path": 'public, "my \\ schema"',
    "default_transaction_isolation": "repeatable read",
}
LOGGING = {
    "log_statement": "ddl",
    "log_min_duration_statement": 60_000,
    "log_lock_waits": True,
    "deadlock_timeout": 250,
}
STATEMENTS = [
    "CREATE TABLE t (id int PRIMARY KEY, n int)",
    "INSERT INTO t VALUES (1, 0), (2, 0)",
    *["UPDATE t SET n = n + 1 WHERE id = 1", "SELECT n FROM t WHERE id = 1"] * (WARM_EXECUTIONS + 2),
    "SELECT n FROM t WHERE id = 1 FOR UPDATE",
    "WITH a AS (SELECT 3 AS id) INSERT INTO t SELECT id, 0 FROM a",
    "PREPARE p AS DELETE FROM t WHERE id = 3",
    "EXECUTE p",
    "EXPLAIN UPDATE t SET n = 5",
    "EXPLAIN ANALYZE UPDATE t SET n = 6",
    "INSERT INTO t VALUES (1, 0)",
    "SELECT * INTO u FROM t",
    "COMMENT ON TABLE t IS 'a'",
    "BEGIN",
    "ALTER TABLE t ADD m int",
    "COMMIT",
    "SET application_name = 'a'",
    "TRUNCATE t",
    "DROP TABLE t, u",
]


@pytest.fixture(scope="module")
def endpoint(programs, tmp_path_factory):
    with run_endpoint(tmp_path_factory.mktemp("parameters"), readers=1, config=CONFIG) as server:
        yield server
        server.cluster.assert_clean_logs()


@pytest.fixture(scope="module")
def log_path(tmp_path_factory):
    return tmp_path_factory.mktemp("reference") / "postgresql.log"


@pytest.fixture(scope="module")
def reference(programs, log_path):
    with (
        log_path.open("w") as log,
        run_reference(log, autovacuum="off", log_min_messages="log", timezone=None) as server,
    ):
        yield server


@pytest.fixture
def apply(endpoint, reference):
    """Give both servers these parameters. The instances get them as they do from a parameter group."""
    cluster = endpoint.cluster

    def set_parameters(**values):
        ManagedSettings(DataDir(cluster.data_dir), None).write(PARAMETERS, {"cluster": {"values": values}})
        for instance in cluster.status()["instances"]:
            ask_process(cluster.data_dir, instance["id"], "reload_settings", 30)
        with reference.connect("postgres", options="-c statement_timeout=0 -c idle_session_timeout=0") as oracle:
            oracle.execute("ALTER SYSTEM RESET ALL")
            oracle.execute("ALTER SYSTEM SET log_connections = off")  # from version 18 on, the default is an empty list
            for name, value in values.items():
                oracle.execute(f"ALTER SYSTEM SET {name} = {value if name == 'search_path' else repr(str(value))}")
            loaded = "SELECT pg_conf_load_time()"
            before = oracle.execute(loaded).fetchone()
            oracle.execute("SELECT pg_reload_conf()")
            wait_for(lambda: oracle.execute(loaded).fetchone() != before, 30, "PostgreSQL to reload")

    yield set_parameters
    set_parameters()


@pytest.fixture
def read_log(endpoint, log_path):
    """Return a function that waits for a text in a server's log, and returns the new messages without their numbers."""
    seen = {}

    def read_all(server):
        text = endpoint.cluster.cli("logs", "postgresql").stdout if server is endpoint else log_path.read_text()
        return re.findall(r"(?:LOG|FATAL|DETAIL|STATEMENT):  (.*)", text)[seen.get(server, 0) :]

    def read(server, last):
        wait_for(lambda: any(last in line for line in read_all(server)), 30, f"{last!r} in the log")
        lines = read_all(server)
        seen[server] = seen.get(server, 0) + len(lines)
        return [re.sub(r"[0-9:]+\.[0-9]{3}\b", "N", line) for line in lines]

    return read


@contextmanager
def use_database(server):
    with server.use_new_database() as name:
        yield lambda **options: server.connect(name, **{"prepare_threshold": None, **options})


def show(connection, *names):
    return [connection.execute(f"SHOW {name}").fetchone()[0] for name in names]


def find_sqlstate(connection, sql):
    try:
        connection.execute(sql)
    except psycopg.Error as error:
        return error.sqlstate
    return None


def test_the_configuration_file_sets_defaults(endpoint):
    with endpoint.connect("postgres") as pg:
        assert show(pg, "timezone", "statement_timeout", "rds.force_ssl") == ["Asia/Tokyo", "90s", "off"]


def test_sessions_start_with_the_defaults_and_return_to_them(endpoint, reference, apply):
    apply(**DEFAULTS, **LOGGING)

    def observe(server):
        with server.connect("postgres", options="-c lock_timeout=7 -c idle_session_timeout=1h") as pg:
            seen = show(pg, *DEFAULTS, *LOGGING, "log_connections")
            for name in ("statement_timeout", "idle_in_transaction_session_timeout"):
                seen += pg.execute(f"SET {name} = 0") and show(pg, name)
                seen += pg.execute(f"RESET {name}") and show(pg, name)
            with pg.transaction():
                seen += show(pg, "transaction_isolation")
            return [*seen, pg.execute("SELECT timestamptz '2026-01-01 00:00Z'::text").fetchone()]

    assert observe(endpoint) == observe(reference) == observe(Endpoint(endpoint.cluster, "postgresql reader"))


def test_functions_and_views_report_the_values_that_are_in_effect(endpoint, reference, apply):
    names = [*LOGGING, "log_connections", "idle_session_timeout", "idle_in_transaction_session_timeout"]

    def observe(pg):
        pg.execute("SET idle_session_timeout = '90min'")
        pg.execute(
            "CREATE OR REPLACE FUNCTION f(t text) RETURNS text LANGUAGE sql AS 'SELECT current_setting(t) FROM one'"
        )
        calls = "SELECT current_setting(%(name)s), current_setting(upper(%(name)s), true), f(%(name)s)"
        return (
            [pg.execute(calls, {"name": name}).fetchone() for name in names],
            pg.execute("SELECT name, setting FROM pg_settings WHERE name = ANY (%s) ORDER BY 1", [names]).fetchall(),
            [row for row in pg.execute("SHOW ALL") if row[0] in names],
            [find_sqlstate(pg, f"SELECT current_setting('a.b'{more})") for more in ("", ", true")],
        )

    apply(**DEFAULTS)
    with use_database(endpoint) as ours, use_database(reference) as theirs, ours() as pg, theirs() as oracle:
        for session in (pg, oracle):
            session.execute("CREATE TABLE one AS SELECT 1 AS id")
        assert observe(pg) == observe(oracle)
        apply(**DEFAULTS, **LOGGING)
        assert observe(pg) == observe(oracle)
        assert find_sqlstate(pg, "SELECT set_config('idle_session_timeout', '0', false)") == "0A000"
        assert find_sqlstate(pg, "SET rds.force_ssl = on") == "55P02"
        assert pg.execute("SELECT current_setting('rds.force_ssl')").fetchone() == ("off",)


def test_timeouts_end_statements_and_sessions(endpoint, reference, apply):
    update = "UPDATE t SET n = n + 1 WHERE id = 1"
    with use_database(endpoint) as connect_ours, use_database(reference) as connect_theirs:
        for connect in (connect_ours, connect_theirs):
            with connect() as pg:
                pg.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)")
                for _ in range(WARM_EXECUTIONS + 1):
                    pg.execute(update)
        with connect_ours() as our_holder, connect_theirs() as their_holder:
            for holder in (our_holder, their_holder):
                holder.execute(f"BEGIN; {update}")
            for name, sql, sqlstate in (
                ("statement_timeout", "SELECT pg_sleep(30)", "57014"),
                ("statement_timeout", update, "57014"),
                ("lock_timeout", update, "55P03"),
            ):
                apply(**{name: 500})
                for connect in (connect_ours, connect_theirs):
                    with connect() as pg:
                        began_s = time.monotonic()
                        assert find_sqlstate(pg, sql) == sqlstate
                        assert 0.5 <= time.monotonic() - began_s < 20
        apply(idle_session_timeout=1500, idle_in_transaction_session_timeout=1500)
        sessions = []
        for connect in (connect_ours, connect_theirs):
            for sql, sqlstate in (("SELECT 1", "57P05"), ("BEGIN", "25P03")):
                sessions.append((connect().execute(sql).connection, sqlstate))
        for pg, sqlstate in sessions:
            assert select.select([pg.fileno()], [], [], 30)[0]
            assert find_sqlstate(pg, "SELECT 1") == sqlstate
            pg.close()
        apply()


@pytest.mark.parametrize(
    "values",
    [
        {"log_statement": "ddl"},
        {"log_statement": "mod"},
        {"log_statement": "all", "log_duration": True},
        {"log_min_duration_statement": 0},
    ],
    ids=str,
)
def test_the_log_has_the_statements_of_postgresql(endpoint, reference, apply, read_log, values):
    def observe(server):
        with use_database(server) as connect, connect() as pg:
            pg.execute(first := f"CREATE TABLE first_{name} (a int)")
            for sql in (*STATEMENTS, last := f"CREATE TABLE last_{name} (a int)"):
                find_sqlstate(pg, sql)
            lines = read_log(server, last)
        start, end = (next(at for at, line in enumerate(lines) if sql in line) for sql in (first, last))
        return [line for line in lines[start:end] if not line.startswith("prepare: ")]

    name = "_".join(map(str, values.values()))
    apply(**values)
    native = "SHOW GLOBAL STATUS LIKE 'Aurora_native_statements'"
    before = int(endpoint.cluster.query(native)[0][1])
    assert "\n".join(observe(endpoint)) == "\n".join(observe(reference))
    assert int(endpoint.cluster.query(native)[0][1]) >= before + 4


def test_the_log_has_sessions_and_slow_waits_but_no_passwords(endpoint, apply, read_log):
    update = "UPDATE t SET n = n + 1 WHERE id = 1"
    with use_database(endpoint) as connect, connect() as holder, connect() as waiter, ThreadPoolExecutor(1) as pool:
        holder.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)")
        for _ in range(WARM_EXECUTIONS + 1):
            waiter.execute(update)
        apply(log_lock_waits=True, deadlock_timeout=300, log_min_duration_statement=300)
        holder.execute("BEGIN; UPDATE t SET n = 0")
        waiting = pool.submit(waiter.execute, update)
        assert read_log(endpoint, "Process holding the lock")[-1] == update
        holder.execute("COMMIT")
        waiting.result(30)
        lines = read_log(endpoint, f"ms  statement: {update}")
        assert f"duration: N ms  statement: {update}" in lines and any(" acquired " in line for line in lines)

        apply(log_connections=True, log_disconnections=True, log_statement="all")
        with pytest.raises(psycopg.OperationalError):
            connect(password="hunter0")
        with connect(application_name="app") as pg:
            database = pg.info.dbname
            assert find_sqlstate(pg, "CREATE ROLE a PASSWORD 'hunter1'") == "0A000"
            pg.execute("SELECT %s::text,\n'2026-01-01 00:00:00.000 UTC:forged'", ["value"])
        lines = read_log(endpoint, "disconnection: ")
    assert 'password authentication failed for user "admin"' in lines
    assert lines[-4:] == [
        f"connection authorized: user=admin database={database} application_name=app SSL enabled",
        "statement: CREATE ROLE a PASSWORD <secret>",
        "statement: SELECT 'value'::text,\\n'2026-01-01 N UTC:forged'",
        f"disconnection: session time: N user=admin database={database} host=localhost",
    ]


@pytest.mark.parametrize(
    "sql",
    [
        "DO $$ BEGIN CREATE ROLE a PASSWORD 'hunter'; END $$",
        "DO $$ BEGIN EXECUTE 'ALTER ROLE a PASSWORD ''hunter'''; END $$",
        "SELECT dblink('host=a password=hunter', 'SELECT 1')",
        "DO $$ BEGIN EXECUTE format('ALTER ROLE %I PASSWORD %L', 'a', 'hunter'); END $$",
        "DO $$ BEGIN EXECUTE $q$ALTER ROLE a PASSWORD 'hunter'$q$; END $$",
        "SELECT dblink($$host=a password=hunter$$, 'SELECT 1')",
        "CREATE SUBSCRIPTION s CONNECTION 'postgresql://ann:hunter@a/shop' PUBLICATION p",
        "SELECT 1 -- ALTER ROLE a PASSWORD 'hunter'",
        "/* password = hunter */ SELECT 1",
    ],
)
def test_passwords_inside_strings_and_comments_are_masked(sql):
    assert "hunter" not in LogFormat().format_text(sql, (), 0)
    assert "hunter" not in LogFormat().format_text("SELECT $1", [sql], 0)


@pytest.mark.parametrize("start", ["/* password = a */", "UPDATE u SET password = 'a';", "PERFORM 'password=a';"])
def test_a_password_in_code_does_not_hide_the_other_statements(start):
    end = "DELETE FROM card WHERE id = 7; END $b$"
    assert LogFormat().format_text(f"DO $b$ BEGIN {start} {end}", (), 0).endswith(end)
