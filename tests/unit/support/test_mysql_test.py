"""These tests check `scripts/compliance/mysql-test` on small scripts, with SQLite in place of both servers."""

from __future__ import annotations

import sqlite3
from collections import Counter
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.mysql_test import statements
from tests.support.mysql_test.comparison import classify_errors, compare_file
from tests.support.mysql_test.interpreter import Interpreter, Statement, find_test
from tests.support.mysql_test.parser import ScriptError
from tests.support.mysql_test.report import FileReport, Outcome, list_failures
from tests.support.mysql_test.servers import Answer, Client

PETS = "CREATE TABLE pet (id INT, age INT);\nINSERT INTO pet VALUES (1, 5), (2, 5), (3, 9);\n"


class SqliteClient(Client):
    """This client runs the next of a statement's `faults` in its place, and repeats the last one."""

    def __init__(self, faults: dict[str, list[str | Answer]]) -> None:
        self._database, self._faults = sqlite3.connect(":memory:"), faults

    def reset(self, *settings: str) -> None:
        """Do nothing, because the database is new."""

    def recover(self) -> None:
        """Do nothing, because the connection stays open."""

    def run(self, sql: str) -> Answer:
        faults = self._faults.get(sql, [sql])
        action = faults.pop(0) if len(faults) > 1 else faults[0]
        if isinstance(action, Answer):
            return action
        try:
            return Answer([[tuple(str(value).encode() for value in row) for row in self._database.execute(action)]])
        except sqlite3.Error as error:
            return Answer(error=1064, message=str(error))

    def close(self) -> None:
        self._database.close()


def write_test(folder: Path, script: str) -> Path:
    (folder / "t").mkdir()
    (folder / "t/own.test").write_bytes(script.encode("latin-1"))
    return find_test(folder, "own")


def interpret(folder: Path, script: str) -> list[Statement]:
    return list(Interpreter(folder, lambda sql: [{"n": sql[-1]}]).run_file(write_test(folder, script)))


def compare(folder: Path, script: str, faults: dict[str, list[str | Answer]]) -> FileReport:
    write_test(folder, PETS + script)
    with closing(SqliteClient(faults)) as ours, closing(SqliteClient({})) as mysql:
        return compare_file(folder, "own", "default", ours, mysql)


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("# it's\n--echo a;b\nDO ';\\'', `;` /* ' */; DO \xe0\xa0; # end", ["DO ';\\'', `;` /* ' */", "DO \xe0\xa0"]),
        ("delimiter //;\nDO 1; DO 2//\ndelimiter ;//\nDO 3;", ["DO 1; DO 2", "DO 3"]),
        ("--let $n = 4\ninc $n;\neval DO $n, '\\$n';\nDO '$n';", ["DO 5, '$n'", "DO '$n'"]),
        ("let $n = `SELECT 3`;\nwhile ($n)\n{\nif ($n != 2) {\neval DO $n;\n}\ndec $n;\n}", ["DO 3", "DO 1"]),
        ("let $n = query_get_value(SELECT 7, n, 1);\nif (!$unset) {\neval DO $n;\n}", ["DO 7"]),
        ("connect (other,localhost);\nDO 1;\nconnection default;\nDO 2;", ["DO 2"]),
        ("--exec false\nperl;\nit's;\nEOF\n--write_file f END\nDO 1;\nEND\nremove_file f;\nDO 2;", ["DO 2"]),
    ],
)
def test_a_script_yields_its_sql(tmp_path: Path, script: str, expected: list[str]) -> None:
    assert [statement.sql for statement in interpret(tmp_path, script)] == expected


def test_statements_have_their_place_and_expected_error(tmp_path: Path) -> None:
    (tmp_path / "part.inc").write_text("--error 1054\nDO x;")
    found = interpret(tmp_path, "--source part.inc\n\nDO 1;")
    assert found == [Statement("DO x", "part.inc:2", "1054"), Statement("DO 1", "own.test:3")]


@pytest.mark.parametrize("script", ["DO 1", "}", "if (1) {", "perl;", "source gone.inc;", "source own.test;"])
def test_a_malformed_script_names_the_line(tmp_path: Path, script: str) -> None:
    with pytest.raises(ScriptError, match=r"own\.test:1: "):
        interpret(tmp_path, script)


def test_a_wrong_folder_is_explained(tmp_path: Path) -> None:
    with pytest.raises(ScriptError, match="pass the mysql-test folder"):
        find_test(tmp_path, "own")


def test_only_statements_about_data_are_sent() -> None:
    skipped = ["/* x */ FLUSH LOGS", "START REPLICA", "TABLE pet INTO OUTFILE 'f'", "PREPARE p FROM 'DROP USER u'"]
    skipped.append("CREATE PROCEDURE pause_all() FLUSH TABLES WITH READ LOCK")
    sent = ["SHOW FULL COLUMNS FROM pet", "START TRANSACTION", "DESC pet", "SELECT '; kill'"]
    assert [sql for sql in skipped + sent if not statements.is_skipped(sql)] == sent
    assert statements.adapt("ALTER TABLE memory ENGINE = MyISAM") == "ALTER TABLE memory ENGINE = InnoDB"


@pytest.mark.parametrize(
    ("ours", "mysql_error", "expected"),
    [
        (Answer(error=1054), 1054, "equal"),
        (Answer(error=2013), 0, "lost"),
        (Answer(error=1815), 1054, "internal"),
        (Answer(error=1054), 0, "refused"),
        (Answer(error=1064), 1054, "errno"),
        (Answer(warnings=1), 1054, "warned"),
        (Answer(), 1054, "accepted"),
    ],
)
def test_errors_are_classified(ours: Answer, mysql_error: int, expected: str) -> None:
    assert classify_errors(ours, Answer(error=mysql_error)) == expected


@pytest.mark.parametrize(
    ("clauses", "ids", "differences"),
    [
        ("", "321", 0),
        ("", "331", 1),
        ("ORDER BY age", "213", 0),
        ("ORDER BY age", "132", 1),
        ("ORDER BY age LIMIT 1, 1", "1", 0),
        ("ORDER BY age LIMIT 1, 1", "3", 1),
        ("LIMIT 1", "3", 0),
        ("LIMIT 1", "4", 1),
    ],
)
def test_only_open_orders_may_differ(tmp_path: Path, clauses: str, ids: str, differences: int) -> None:
    sql = f"SELECT id FROM pet {clauses}".strip()
    report = compare(tmp_path, f"{sql};", {sql: [Answer([[(digit.encode(),) for digit in ids]])]})
    assert report.counts == Counter(equal=3 - differences, rows=differences)


def test_the_third_run_of_a_query_is_compared(tmp_path: Path) -> None:
    report = compare(tmp_path, "SELECT 1;", {"SELECT 1": ["SELECT 1", "SELECT 1", "SELECT 2"]})
    assert [(found["outcome"], found["run"]) for found in report.differences] == [("rows", 3)]


def test_wrong_stored_data_counts_once(tmp_path: Path) -> None:
    script = "CREATE VIEW ages AS SELECT age FROM pet; UPDATE pet SET age = 1; SELECT * FROM ages; DROP TABLE pet;"
    report = compare(tmp_path, script + PETS, {"UPDATE pet SET age = 1": ["UPDATE pet SET age = 2"]})
    assert report.counts == Counter(equal=5, rows=1, diverged=2)
    assert report.differences[0]["stored_in"] == "pet"


def test_a_long_loop_counts_as_a_short_one_but_is_compared_to_its_end(tmp_path: Path) -> None:
    script = "let $n = 110; while ($n) { eval INSERT INTO pet VALUES ($n, 0); dec $n; }"
    report = compare(tmp_path, script, {"INSERT INTO pet VALUES (3, 0)": ["INSERT INTO pet VALUES (3, 1)"]})
    assert report.counts == Counter(equal=102, looped=9, rows=1)


@pytest.mark.parametrize(
    ("counts", "passes"),
    [
        ({"equal": 980, "rows": 5, "errno": 15, "warned": 50, "skipped": 50}, True),
        ({"equal": 979, "accepted": 21}, False),
        ({"equal": 994, "rows": 3, "catalog": 3, "looped": 999}, False),
        ({"equal": 999, "lost": 1}, False),
        ({"equal": 999, "internal": 1}, False),
        ({}, False),
    ],
)
def test_the_goal_decides_whether_a_run_fails(counts: dict[str, int], passes: bool) -> None:
    assert (not list_failures(Counter({Outcome(name): count for name, count in counts.items()}))) == passes
