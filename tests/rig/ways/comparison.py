"""Send random queries along every execution path and compare each path with the first. No other server is needed."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from tests.rig import golden, known_differences
from tests.rig.differences import Difference, differences
from tests.rig.generator import Generator
from tests.rig.observation import Observation
from tests.rig.ways.sessions import ExecutionPath

_INTERNAL_ERRORS = (1105, 1815)
#: These operations may return any of several strings that are equal in their collation.
_PICKS_ANY_EQUAL = re.compile(r"\b(MIN|MAX|DISTINCT|GROUP BY|UNION(?! ALL))\b")


def path_differences(found: Observation, first: Observation, sql: str) -> list[Difference]:
    """Return the differences between a path's answer and the first path's answer."""
    if found.error in _INTERNAL_ERRORS:
        return [Difference("error", found.error, first.error)]
    if found.error and first.error:
        return []  # either of several errors may be reported
    return [d for d in differences(fold_strings(found, sql), fold_strings(first, sql), sql) if d.what != "warning"]


def fold_strings(answer: Observation, sql: str) -> Observation:
    """Remove case and trailing spaces if `sql` may return any of several equal strings."""
    if not _PICKS_ANY_EQUAL.search(sql):
        return answer
    return replace(answer, rows=[[value and value.lower().rstrip() for value in row] for row in answer.rows])


def list_wrong_answers(
    cases: Sequence[golden.Case], answers: Sequence[Observation | None], *, in_duckdb: bool = False
) -> list[str]:
    """Describe the answers that differ from MySQL's recorded ones in other ways than the known differences."""
    wrong = []
    for case, answer in zip(cases, answers, strict=True):
        sql = case.statement.sql
        assert answer is not None, f"the connection was lost: {sql}"
        # Known differences hold digests of unfolded rows, so rows that differ only by folding are filtered afterwards.
        alike = not any(
            d.what == "rows" for d in differences(fold_strings(answer, sql), fold_strings(case.expected, sql), sql)
        )
        found = [d for d in golden.compare(case, answer) if not (alike and d.what == "rows")]
        known = {aspect: entry for aspect, entry in case.known.items() if not (alike and aspect == "rows")}
        if in_duckdb:  # Its optimizer decides how often a conversion runs, and therefore how often that warns.
            found = [d for d in found if not _is_repetition(d) or f"warning {d.place}" in known]
            if not found:
                known = {aspect: entry for aspect, entry in known.items() if entry.name != "warning-repetitions"}
        wrong += [f"{sql}\n    {problem}" for problem in known_differences.problems(found, known)]
    return wrong


def _is_repetition(difference: Difference) -> bool:
    return (difference.what, difference.place) == ("warning", "1292") and min(difference.ours, difference.reference) > 0


def differing_statements(ways: Mapping[str, ExecutionPath], seed: int, count: int, *, focus: str = "") -> Iterator[str]:
    """Yield the differences between paths for `count` random queries over the tables of a seed."""
    generator = Generator(seed, focus=focus)
    setup = generator.setup()
    first, *others = ways.values()
    for way in others:
        way.reconnect()  # an open transaction would block the DROP
    first.prepare("ways")
    for way in others:
        way.enter("ways")
    for sql in setup:
        for way in ways.values() if sql.startswith("SET") else (first,):
            assert not way.run(sql).error, sql
    for _ in range(count):
        sql = generator.statement().text()
        answers = {name: way.run(sql) for name, way in ways.items()}
        expected = next(iter(answers.values()))
        for name, answer in answers.items():
            if found := path_differences(answer, expected, sql):
                yield f"seed {seed}, {name}: {sql}\n    {found[0].short()}"
                break


#: Statements that write an expression to column `o` of rows 3 and 8: full scan, by key, upsert, and multi-table.
_WRITES = (
    ("UPDATE t SET o = {e}",),
    ("UPDATE t SET o = {e} WHERE id = 3", "UPDATE t SET o = {e} WHERE id = 8"),
    ("UPDATE t SET o = NULL, o = IFNULL(o, 0), o = {e} WHERE id IN (3, 8)",),
    ("INSERT INTO t (id) VALUES (3), (8) ON DUPLICATE KEY UPDATE o = {e}",),
    ("UPDATE t, (SELECT 1 AS one) other SET o = {e}",),
)


def differing_values(way: ExecutionPath, seed: int, count: int, *, focus: str = "") -> Iterator[str]:
    """Write `count` random expressions with each write form, and yield the differences from INSERT ... SELECT."""
    generator = Generator(seed, focus=focus)
    way.prepare("ways")
    more = ("DELETE FROM t WHERE id NOT IN (3, 8)", "ALTER TABLE t ADD o TEXT", "CREATE TABLE v (id INT, o TEXT)")
    for sql in (*generator.setup(), *more, "SET sql_mode = ''"):
        assert not way.run(sql).error, sql

    def stored(table: str, *statements: str) -> Observation:
        way.run("BEGIN")
        failed = [answer for sql in statements if (answer := way.run(sql)).error]
        found = way.run(f"SELECT o FROM {table} ORDER BY id")
        way.run("ROLLBACK")
        return failed[0] if failed else found

    for _ in range(count):
        expression = generator.value().text()
        first = stored("v", f"INSERT INTO v SELECT id, {expression} FROM t")
        for writes in _WRITES:
            statements = [sql.replace("{e}", expression) for sql in writes]
            answer = stored("t", *statements)
            if found := [d for d in path_differences(answer, first, "") if d.what in ("rows", "error")]:
                yield f"seed {seed}: {statements[0]}\n    {found[0].short()}"
                break


def differing_views(way: ExecutionPath, seed: int, count: int, *, focus: str = "") -> Iterator[str]:
    """Yield the differences between `count` random views and their copies created from SHOW CREATE VIEW."""
    generator = Generator(seed, focus=focus)
    way.prepare("ways")
    for sql in generator.setup():
        assert not way.run(sql).error, sql
    for _ in range(count):
        sql = generator.statement().text()
        if way.run(f"CREATE OR REPLACE VIEW v AS {sql}").error:
            continue  # the query has a variable or a duplicate column name
        first = way.run("SELECT * FROM v")
        printed = str(way.run("SHOW CREATE VIEW v").rows[0][1])
        made = way.run(printed.replace("CREATE", "CREATE OR REPLACE", 1))
        answer = made if made.error else way.run("SELECT * FROM v")
        if found := [d for d in path_differences(answer, first, sql) if d.what in ("rows", "error")]:
            yield f"seed {seed}: {sql}\n    {printed.partition(' AS ')[2]}\n    {found[0].short()}"
