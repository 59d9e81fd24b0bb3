"""Compare engine version 8.4 with MySQL 8.4's recorded answers, cold and warm."""

from __future__ import annotations

from contextlib import closing

import pytest

from tests.golden.mysql84.record import FILES, PRIVILEGES
from tests.golden.test_cases import list_wrong_cold_answers
from tests.rig import golden
from tests.rig.ways.comparison import list_wrong_answers
from tests.rig.ways.warm import WarmPath
from tests.support.access.grant_cases import read_cases, run_case
from tests.support.local_server import run_local_server


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("mysql84"), engine_version="8.4") as running:
        yield running


@pytest.mark.parametrize("path", FILES, ids=golden.theme_name)
def test_statements_answer_as_in_mysql_84(server, path):
    cases = golden.cases(path)
    with closing(WarmPath(server)) as session:
        wrong = list_wrong_answers(cases, golden.answers(session, path, [case.statement for case in cases]))
        wrong += list_wrong_cold_answers(cases, session.cold_answers[-len(cases) :])
    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize("title", read_cases(PRIVILEGES))
def test_privileges_answer_as_in_mysql_84(server, title):
    steps = read_cases(PRIVILEGES)[title]
    for step, answer in zip(steps, run_case(server.port, steps), strict=True):
        assert answer == step.recorded, f"{step.account}: {step.sql}"
