"""Compare GRANT, REVOKE and the other account statements with MySQL's recorded answers."""

from __future__ import annotations

import pytest

from tests.support.access.grant_cases import FILES, read_cases, run_case
from tests.support.local_server import run_local_server

CASES = {f"{path.stem}: {title}": steps for path in FILES for title, steps in read_cases(path).items()}


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("grants")) as running:
        yield running


@pytest.mark.parametrize("title", CASES)
def test_account_statements_answer_as_in_mysql(server, title):
    steps = CASES[title]
    for step, answer in zip(steps, run_case(server.port, steps), strict=True):
        assert (answer or ["ok"]) == (step.known_difference or step.recorded or ["ok"]), f"{step.account}: {step.sql}"
