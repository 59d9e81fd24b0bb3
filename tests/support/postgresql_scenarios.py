"""Runs the statements of up to three sessions in a chosen order, on the endpoint or on real PostgreSQL.

Each line of a scenario is a session's name (A, B or C) and its statement. A statement that must wait ends with "...",
and its result is recorded where the session's name next stands alone.
"""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from tests.support.cluster import wait_for
from tests.support.postgresql import WARM_EXECUTIONS, Endpoint
from tests.support.postgresql_scripts import list_statements, run_statement


def count_lock_waits(server, database):
    if isinstance(server, Endpoint):
        ((_, for_rows),) = server.cluster.query("SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'")
        others = server.cluster.query("SELECT 1 FROM information_schema.processlist WHERE state REGEXP 'lock'")
        return int(for_rows) + len(others)
    with server.connect(database) as connection:
        return connection.execute("SELECT count(*) FROM pg_locks WHERE NOT granted").fetchone()[0]


def warm_up(connection, scenario):
    """Run each query and write until the core has it."""
    scripts = [line.strip()[2:].removesuffix("...") for line in scenario.strip().splitlines()]
    for sql in [sql for script in scripts for sql in list_statements(script)] * WARM_EXECUTIONS:
        if sql.startswith(("SELECT", "INSERT", "UPDATE", "DELETE")) and "advisory" not in sql:
            with connection.transaction(force_rollback=True):
                run_statement(connection, sql)


def run_scenario(server, setup, scenario, is_warm=False):
    """Return each line of the scenario with its result, in a new database that the script `setup` fills."""
    results = []
    waiting = {}
    with server.use_new_database() as database, ThreadPoolExecutor() as pool, ExitStack() as cleanup:
        sessions = {name: server.connect(database) for name in "ABC"}
        for session in sessions.values():
            cleanup.callback(session.close)
        sessions["A"].execute(setup)
        if is_warm:
            warm_up(sessions["C"], scenario)
        for line in scenario.strip().splitlines():
            name, _, sql = line.strip().partition(" ")
            if sql.endswith("..."):
                waits = count_lock_waits(server, database)
                waiting[name] = pool.submit(run_statement, sessions[name], sql.removesuffix("..."))
                wait_for(lambda waits=waits: count_lock_waits(server, database) > waits, 20, f"a wait in {sql}")
            else:
                results.append((line, run_statement(sessions[name], sql) if sql else waiting.pop(name).result(20)))
    return results


def parametrize_scenarios(names, *, further=()):
    """Give a test `name` and `is_warm`. By default, the scenarios are alternately warm and cold.

    Those in `further` are variants of others, and run only with ``--exhaustive``.
    """
    assert set(further) <= set(names), f"{further} has an unknown scenario"
    cases = [
        pytest.param(
            name,
            is_warm,
            id=f"{'warm' if is_warm else 'cold'}-{name}",
            marks=pytest.mark.exhaustive if number % 2 == is_warm or name in further else (),
        )
        for is_warm in (False, True)
        for number, name in enumerate(names)
    ]
    return pytest.mark.parametrize(("name", "is_warm"), cases)
