"""Test that the recorded cases pass with lower_case_table_names=1, and names of databases and tables in random case."""

from __future__ import annotations

import asyncio
import random
import re
import tomllib
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from aurora_mysql.catalog.model import CatalogDelta
from tests.golden.select import known
from tests.golden.select.record import create_tables
from tests.golden.test_cases import PREPARED_FILES, decode_binary_values
from tests.rig import golden, known_differences
from tests.rig.random_case import CaseRandomizer
from tests.rig.servers import Session
from tests.rig.ways.comparison import list_wrong_answers
from tests.rig.ways.warm import WarmPath
from tests.support import sessions_script
from tests.support.access import grant_cases
from tests.support.access.recorded import expected_answers
from tests.support.access.trials import Server, trials, write_load_file
from tests.support.access.world import OBJECTS, accounts
from tests.support.local_server import query, run_local_server

FOLDER = Path(__file__).parent
#: The statements whose recorded answers hold only with lower_case_table_names=0, by file.
EXCLUDED = tomllib.loads((FOLDER / "case_sensitive.toml").read_text())
#: The other files run only with ``--exhaustive``.
DEFAULT_FILES = ("applications/wordpress", "ddl/view_forms", "grants/revoke", "transactions/table_locks")


def list_parameters(paths):
    names = {path: golden.theme_name(path) for path in paths}
    return [
        pytest.param(path, id=name, marks=() if name in DEFAULT_FILES else pytest.mark.exhaustive)
        for path, name in names.items()
    ]


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("names"), lower_case_table_names=True) as running:
        yield running


def connect(server):
    return Session(f"127.0.0.1:{server.port}", "admin", "")


def check_outcome(name, wrong, randomizer, min_share):
    """Assert that exactly the excluded statements are `wrong`, and that enough statements had another text."""
    print(f"{name}: changed {randomizer.changed} of {randomizer.total} statements")
    excluded = set(EXCLUDED.get(name, ()))
    assert wrong.keys() <= excluded, "\n".join(f"{sql}\n    {wrong[sql]}" for sql in wrong if sql not in excluded)
    assert wrong.keys() == excluded, "an excluded statement passes"
    assert randomizer.changed >= min_share * randomizer.total


def rewrite_cases(path):
    cases = golden.cases(path)
    randomizer = CaseRandomizer([case.statement.sql for case in cases], golden.theme_name(path))
    return cases, randomizer, [replace(case.statement, sql=randomizer.rewrite(case.statement.sql)) for case in cases]


def list_problems(case, answer):
    sql = case.statement.sql
    problems = [problem.removeprefix(sql).strip() for problem in list_wrong_answers([case], [answer])]
    # The names in information_schema have another collation, so their columns lack the flag BINARY.
    return [one for one in problems if not (one.startswith("flags") and "information_schema" in sql.lower())]


def test_most_recorded_statements_are_changed():
    randomizers = [rewrite_cases(path)[1] for path in golden.themes()]
    assert sum(one.changed for one in randomizers) > 0.5 * sum(one.total for one in randomizers)


@pytest.mark.parametrize("path", list_parameters(golden.themes()))
def test_cases(server, path):
    name = golden.theme_name(path)
    cases, randomizer, statements = rewrite_cases(path)
    with closing(WarmPath(server) if name in PREPARED_FILES else connect(server)) as session:
        answers = golden.answers(session, path, statements)
        session.reconnect()
        assert not session.run(f"DROP DATABASE IF EXISTS {golden.database_name(path).upper()}").error
    wrong = {}
    for case, answer in zip(cases, answers, strict=True):
        if list_problems(case, answer) and (
            problems := list_problems(case, randomizer.restore_answer(answer, case.expected))
        ):
            wrong[case.statement.sql] = problems
    # Some files of expressions use no table.
    check_outcome(name, wrong, randomizer, 0.5 if name in DEFAULT_FILES else 0)
    if name in PREPARED_FILES:
        assert session.native.total() >= 10


@pytest.mark.parametrize("step", [10, pytest.param(1, marks=pytest.mark.exhaustive)])
def test_selects(server, step):
    listed = known_differences.load(known.KNOWN)
    wrong = {}
    with closing(connect(server)) as session:
        for sql in ("DROP DATABASE D", "CREATE DATABASE D", "USE D"):
            query(session.connection, sql)
        create_tables(session.connection)
        tables = [f"TABLE {name}" for (name,) in query(session.connection, "SHOW TABLES")]
        randomizer = CaseRandomizer([*tables, *known.EXPECTED], "select")
        for number, sql in list(enumerate(known.EXPECTED, 1))[::step]:
            answer = session.run(randomizer.rewrite(sql))
            rows = [decode_binary_values(row, answer.columns) for row in answer.rows]
            if problems := known_differences.problems(known.compare(sql, answer.error or rows), listed.get(number, {})):
                wrong[sql] = problems
    check_outcome("select", wrong, randomizer, 0.25)


@pytest.mark.parametrize("path", list_parameters(grant_cases.FILES))
def test_grants(server, path):
    cases = grant_cases.read_cases(path).values()
    script = ["TABLE shop.t", "VIEW v", *(step.sql for steps in cases for step in steps)]
    randomizer = CaseRandomizer(script, path.stem)
    wrong = {}
    for steps in cases:
        answers = grant_cases.run_case(server.port, [replace(step, sql=randomizer.rewrite(step.sql)) for step in steps])
        for step, answer in zip(steps, answers, strict=True):
            expected = step.known_difference or step.recorded or ["ok"]
            if list(map(randomizer.restore, answer or ["ok"])) != list(map(randomizer.restore, expected)):
                wrong[step.sql] = answer
    check_outcome(golden.theme_name(path), wrong, randomizer, 0.1)


@pytest.mark.parametrize("step", [10, pytest.param(1, marks=pytest.mark.exhaustive)])
def test_privileges(tmp_path, step):
    """An account without privileges, one with all on the database, and a random one try each statement."""
    everyone = [account for account in accounts() if account.owns]
    fixed = [account for account in everyone if account.grant in ("", "ALL PRIVILEGES ON theirs.*")]
    choice = random.Random(step)
    others = choice.sample([account for account in everyone if account not in fixed], 40 // step)
    randomizer = CaseRandomizer([*OBJECTS, *(trial.sql for trial in trials())], "privileges")
    tried = {account: [] for account in (*fixed, *others)}
    originals = {}
    for trial in trials()[::step]:
        for account in (*fixed, choice.choice(others)):
            sql = randomizer.rewrite(trial.sql)
            originals[account.description, sql] = trial.sql
            tried[account].append(replace(trial, sql=sql))
    with (
        run_local_server(tmp_path, lower_case_table_names=True) as local,
        closing(Server("127.0.0.1", local.port, "admin", "")) as server,
    ):
        setup = ["DROP DATABASE d", *OBJECTS, *(sql for account in tried for sql in account.setup_statements())]
        server.administer(map(randomizer.rewrite, setup))
        answers = server.answers(list(tried), tried.__getitem__, write_load_file(tmp_path))

    def normalize(answer):
        return sorted(re.split("[:,] ", randomizer.restore(answer)))

    expected = expected_answers()
    wrong = {}
    for (account, sql), answer in answers.items():
        original = originals[account, sql]
        if normalize(answer) != normalize(expected[account, original]):
            wrong[original] = f"{account}: {answer}, not {expected[account, original]}"
    check_outcome("privileges", wrong, randomizer, 0.5)


@pytest.mark.parametrize("path", list_parameters(sorted(FOLDER.glob("transactions/*.txt"))))
def test_transactions(tmp_path, path):
    cases = list(sessions_script.load(path))
    randomizer = CaseRandomizer([step.sql for case in cases for step in case.steps], path.stem)
    wrong = {}

    def normalize(outcomes, sql):
        order = list if "order by" in sql.lower() else sorted
        return [order(randomizer.restore(outcome).split(" | ")) for outcome in outcomes]

    async def run():
        async with sessions_script.Sessions(tmp_path) as sessions:
            await sessions.engine.schema.commit(
                sessions.context("setup"), CatalogDelta(lower_case_table_names=True), ()
            )
            for case in cases:
                for step in case.steps:
                    found = await sessions.step(replace(step, sql=randomizer.rewrite(step.sql)))
                    is_same = normalize(found, step.sql) == normalize(step.expected, step.sql)
                    if not (found[0].startswith("ok") if step.session == "setup" else is_same):
                        wrong[step.sql] = f"{case.name}: {found}, not {step.expected}"
                await sessions.reset()

    asyncio.run(run())
    name = golden.theme_name(path)
    check_outcome(name, wrong, randomizer, 0.25 if name in DEFAULT_FILES else 0)
