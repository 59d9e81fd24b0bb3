"""Test that every recorded case matches MySQL's answer, cold and warm, and that enough of them run natively.

Rows, order, columns, affected rows, insert id, warnings and errors are compared, except for the known differences.
test_execution_paths.py sends the cases to a real cluster, and select/test_golden.py sends its own statements cold.
"""

from __future__ import annotations

from collections import Counter
from contextlib import closing

import pytest

from tests.golden.select import known
from tests.golden.select.record import create_tables
from tests.rig import golden, known_differences
from tests.rig.ways.comparison import list_wrong_answers
from tests.rig.ways.warm import WarmPath, WarmPreparedPath
from tests.support.local_server import run_local_server

BINARY_COLLATION = 63
#: The files with the most native statements. The others use the binary protocol only with ``--exhaustive``.
PREPARED_FILES = ("applications/quoted_keys", "applications/wordpress", "expressions/queries", "mysql/writes_by_key")


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("warm")) as running:
        yield running


def list_wrong_cold_answers(cases, answers):
    """Unlike a warm execution, the first one must even choose the same of several equal strings as MySQL."""
    return [
        f"cold: {case.statement.sql}\n    {problem}"
        for case, answer in zip(cases, answers, strict=True)
        for problem in known_differences.problems(golden.compare(case, answer), case.known)
    ]


@pytest.fixture(scope="module")
def run_file(server):
    """Return a function that runs a file once, and returns its wrong answers and its sent and native statements."""
    results = {}

    def run(way, path):
        if (way, path) not in results:
            cases = golden.cases(path)
            with closing(way(server)) as session:
                answers = golden.answers(session, path, [case.statement for case in cases])
                wrong = [f"warm: {line}" for line in list_wrong_answers(cases, answers)]
                if way is WarmPath:
                    wrong += list_wrong_cold_answers(cases, session.cold_answers[-len(cases) :])
                session.reconnect()
                session.run(f"DROP DATABASE {golden.database_name(path)}")
            results[way, path] = wrong, session.sent, session.native
        return results[way, path]

    return run


def list_files(way):
    return [path for path in golden.themes() if way is WarmPath or golden.theme_name(path) in PREPARED_FILES]


@pytest.mark.parametrize(
    ("way", "path"),
    [
        pytest.param(
            way,
            path,
            id=f"{name}-{golden.theme_name(path)}",
            marks=() if path in default_files else pytest.mark.exhaustive,
        )
        for name, way in (("text", WarmPath), ("prepared", WarmPreparedPath))
        for default_files in [list_files(way)]
        for path in golden.themes()
    ],
)
def test_cases_match_mysql(run_file, way, path):
    wrong, _, _ = run_file(way, path)
    assert not wrong, "\n".join([*wrong, "If this is intended: scripts/compare --refresh"])


@pytest.mark.parametrize(
    ("way", "min_shares"),
    [
        (WarmPath, {"SELECT": 0.095, "INSERT": 0.11, "UPDATE": 0.125, "DELETE": 0.1}),
        (WarmPreparedPath, {"SELECT": 0.5, "INSERT": 0.28, "UPDATE": 0.55, "DELETE": 0.45}),
    ],
    ids=["text", "prepared"],
)
def test_share_of_native_statements(run_file, way, min_shares):
    """The minimums are about a fifth below the measured shares. Raise them when the core covers more."""
    sent, native = Counter(), Counter()
    for path in list_files(way):
        _, file_sent, file_native = run_file(way, path)
        sent, native = sent + file_sent, native + file_native
    shares = {keyword: native[keyword] / sent[keyword] for keyword in min_shares}
    assert all(shares[keyword] >= minimum for keyword, minimum in min_shares.items()), shares


def decode_binary_values(row, columns):
    """Show binary strings as Latin-1, as the recorded selects do. An observation has UTF-8 or hexadecimal digits."""

    def decode(value):
        return (bytes.fromhex(value[2:]) if value.startswith("0x") else value.encode()).decode("latin-1")

    collations = [column[5] for column in columns]
    return [
        decode(value) if value and at == BINARY_COLLATION else value for value, at in zip(row, collations, strict=True)
    ]


def test_warm_selects_match_mysql(server):
    listed, wrong = known_differences.load(known.KNOWN), []
    with closing(WarmPath(server)) as session:
        session.run("USE d")
        create_tables(session.connection)
        for number, sql in enumerate(known.EXPECTED, 1):
            answer = session.run(sql)
            found = known.compare(
                sql, answer.error or [decode_binary_values(row, answer.columns) for row in answer.rows]
            )
            wrong += [f"{sql}\n    {problem}" for problem in known_differences.problems(found, listed.get(number, {}))]
    assert not wrong, "\n".join(wrong)
    assert session.native["SELECT"] >= 0.25 * len(known.EXPECTED)
