"""Test that folding deeply nested calls does not change their results."""

from __future__ import annotations

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.builtins import select_names
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.parse import samples
from aurora_mysql.sql.parse.rewrites import nested_calls
from aurora_mysql.sql.parse.tokens.statement import split
from tests.support.exhaustive import mark_seeds, mark_variants
from tests.support.fast_path_session import Session, in_session

_TABLE = """CREATE TABLE t (id INT PRIMARY KEY, i INT, u BIGINT UNSIGNED, n DECIMAL(9, 3), f DOUBLE, s VARCHAR(30),
    c VARCHAR(30) COLLATE utf8mb4_bin, b VARBINARY(30), j JSON, d DATETIME)"""
_ROWS = """INSERT INTO t VALUES
    (1, -4, 18446744073709551615, -12.345, 0.5, ' A3 ä4 ', 'aA5', x'ff6134', '{"a": 1, "k4": [2]}', '2024-01-31 1:2:3'),
    (2, 5, 4, 4, 1e300, '4', '', '', '[1]', '2023-02-28'), (3, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)"""
#: The remaining arguments of each level (`{0}` is the level's number), and the innermost operands.
_NUMERIC_ARGS = ("", ", 4", ", {0}", ", -{0}", ", 2.5", ", {0}, NULL"), ("i", "u", "n", "f", "s")
_STRING_ARGS = (
    ("", ", {0}", ", '{0}'", ", 'a', '{0}{0}'", ", '{0}', ''", ", 1{0}, 'x'", ", 'a', -{0}", ", {0}, 1, 'é'"),
    ("s", "c", "b", "n", "s COLLATE utf8mb4_bin"),
)
_JSON_ARGS = (", '$.k{0}'", ", '$.k{0}', {0}", ", '$', 'v{0}'", ", '{{\"k\": {0}}}'"), ("j", "s")
_TEMPORAL_ARGS = ("", ", '{0}:00:00'", ", '+00:00', '+0{0}:00'"), ("d", "s")


FOLDABLE_NAMES = select_names(lambda function: function.folds)


def nest(name: str, innermost: str, further: str, levels: int) -> str:
    return f"{name}(" * levels + innermost + "".join(f"{further.format(level)})" for level in range(1, levels + 1))


def fold_to_sql(sql: str) -> str | None:
    found = nested_calls.try_fold(split(sql)[0], FOLDABLE_NAMES)
    if found is None:
        return None
    pieces, literals = found.statement.tokens, found.statement.literals
    return "".join(str(literals[at][1]) if at in literals else piece for at, piece in enumerate(pieces[1:], 1))


async def runs_folded(session: Session, *statements: str) -> bool:
    """Compare the answers with and without folding. Return whether the first statement ran folded."""
    await session.compare(*statements)
    try:
        _, params = await session.executor.planning.plan_any(session.ctx, split(statements[0])[0])
    except MySQLError:
        return False
    return any(isinstance(value, tuple) for value in params)


def with_rows(patch: pytest.MonkeyPatch, work) -> None:
    in_session(
        (_TABLE, _ROWS),
        lambda on: patch.setattr(nested_calls, "FOLD_DEPTH_THRESHOLD", 6 if on else 10**6),
        work,
    )


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        ("(" * 9 + "a" + ")" * 9, "(((a)))"),
        ("(" * 9 + "a" + ")" * 7 + "+1))", "(((((a)))+1))"),
        ("(" * 9 + "a" + "+1)" * 9, None),
        ("(" * 9 + "a" + ")" * 3, None),
        (nest("ABS", "a", "", 7), "ABS(_NESTED(ABS(ABS(a)),ABS(_NESTED()),(1, 2, 3, 4)))"),
        (
            nest("MID", "f(a,1)", ", {0}, 'x'", 6),
            "MID(_NESTED(MID(MID(f(a,1),1,x),2,x),MID(_NESTED(),(3, 4, 5),x),(1, 2, 3)),6,x)",
        ),
        (
            f"MOD(MOD({nest('MOD', 'a', ', 2', 5)}, b), 2)",
            "MOD(MOD(_NESTED(MOD(MOD(a,2),2),MOD(_NESTED(),2),(1, 2, 3)),b),2)",
        ),
        (nest("ABS", "a", "", 5), None),
        (nest("ABS", "a", " + 1", 9), None),
        (nest("MOD", "a", ", b", 9), None),
        (nest("MOD", "a", ", 1.{0}", 9), None),
        (nest("SLEEP", "a", "", 9), None),
        (nest("ABS", "a", "", 9)[:-7], None),
        (nest("ABS", "@a := 1", "", 9), None),
        (nest("ABS", "a", "", 1001), None),
    ],
)
def test_expected_nesting_is_folded(sql: str, expected: str | None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(nested_calls, "FOLD_DEPTH_THRESHOLD", 6)
    assert fold_to_sql(f"SELECT {sql}") == expected


@pytest.mark.parametrize("name", mark_variants(sorted(FOLDABLE_NAMES), default=sorted(FOLDABLE_NAMES)[::8]))
@pytest.mark.parametrize("third", mark_seeds(range(3), default=(0,)))
def test_folded_function_gives_same_result(name: str, third: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each `third` of the combinations has every form of the arguments, with other innermost operands for each."""
    function = FUNCTIONS[name]
    by_prefix = {"json": _JSON_ARGS, "addt": _TEMPORAL_ARGS, "subt": _TEMPORAL_ARGS, "conv": _TEMPORAL_ARGS}
    furthers, innermosts = (a + b for a, b in zip(by_prefix.get(name[:4], _NUMERIC_ARGS), _STRING_ARGS, strict=True))
    furthers = [one for one in furthers if function.min_args <= one.count(", ") + 1 <= function.max_args]

    async def work(session: Session) -> None:
        nests = [nest(name, innermost, further, 7) for further in furthers for innermost in innermosts]
        assert any([await runs_folded(session, f"SELECT {one} FROM t ORDER BY id") for one in nests[third::3]])

    assert not FUNCTIONS[name].is_special
    with_rows(monkeypatch, work)


def test_folded_calls_work_in_any_clause(monkeypatch: pytest.MonkeyPatch) -> None:
    text, number = nest("REPLACE", "s", ", '{0}', 'Z'", 8), nest("GREATEST", "i", ", {0}", 8)
    other = text.replace("'4'", "'b'")

    async def work(session: Session) -> None:
        for sql in (
            f"SELECT id FROM t WHERE {text} = 'z' OR {text} LIKE '%az%' ORDER BY id",
            f"SELECT DISTINCT {text}, {other} FROM t ORDER BY 2 DESC",
            f"SELECT {text} FROM t ORDER BY {other} DESC, id",
            f"SELECT MAX({text}), SUM({number}), COUNT(DISTINCT {other}) FROM t",
            f"SELECT {nest('LEAST', 'SUM(i)', ', {0}', 7)} FROM t",
            f"SELECT {nest('ABS', 'SUM(i) OVER (ORDER BY id)', '', 7)} FROM t ORDER BY id",
            f"SELECT {nest('ABS', '(SELECT MIN(x.i) FROM t x WHERE x.id >= t.id)', '', 7)} FROM t ORDER BY id",
            f"SELECT {nest('CONCAT', text, ', {0}', 7)} x FROM t UNION SELECT {other} FROM t ORDER BY x",
            f"SELECT (SELECT {number}), d.x FROM t JOIN (SELECT id, {text} x FROM t) d USING (id) ORDER BY id",
            f"SELECT {number} FROM t WHERE id = 2 FOR UPDATE",
            f"WITH RECURSIVE r (k, x) AS (SELECT 1, {text} FROM t UNION SELECT k + 1, x FROM r WHERE k < 2)"
            " SELECT * FROM r ORDER BY k, x",
        ):
            assert await runs_folded(session, sql), sql
        for sql in (f"UPDATE t SET s = {text}, c = {other} WHERE id < 3", f"DELETE FROM t WHERE {text} = 'Z'"):
            assert await runs_folded(session, sql, "SELECT * FROM t ORDER BY id", "DELETE FROM t", _ROWS), sql
        for sql in (
            f"SELECT {text} x, COUNT(*) FROM t GROUP BY x ORDER BY x",
            f"SELECT {number.replace('(i', '(missing')} FROM t",
            f"SELECT {number} FROM t WHERE",
            f"SELECT DISTINCT {text} FROM t ORDER BY {other}",
            f"SELECT {nest('ROUND', 'n', ', -{0}', 7)} FROM t ORDER BY id",
            "SELECT _NESTED(1, ABS(_NESTED()), 3)",
            *(f"SELECT {'(' * levels}i + 1{')' * levels} FROM t ORDER BY id" for levels in (8, 9)),
            f"{'(' * 9}SELECT id FROM {'(' * 9}t{')' * 9} WHERE id IN {'(' * 9}SELECT 2{')' * 9}{')' * 9}",
        ):
            assert not await runs_folded(session, sql), sql

    with_rows(monkeypatch, work)


def test_hundreds_of_levels_use_their_own_literals(monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(session: Session) -> None:
        greatest = nest("GREATEST", "i", ", {0}", 900)
        assert await session.rows(f"SELECT {greatest} x FROM t WHERE id = 1") == [(900,)]
        assert await session.rows(f"SELECT {greatest.replace(' 77)', ' 7777)')} x FROM t WHERE id = 1") == [(7777,)]
        assert await session.rows(f"SELECT {nest('NULLIF', 'i', ', {0}', 900)} FROM t WHERE id < 3 ORDER BY id") == [
            (-4,),
            (None,),
        ]
        assert (await session.answer(f"SELECT {nest('ABS', 'i', '', 1001)} FROM t"))[0] == 1436

    with_rows(monkeypatch, work)


def test_lists_with_equal_start_stay_distinct(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(samples, "LONG_UNITS", 3)
    one, other = ("CASE id " + "".join(f"WHEN {k} THEN {k * times} " for k in range(4)) + "END" for times in (1, 2))

    async def work(session: Session) -> None:
        assert await session.rows(f"SELECT {one}, {other} FROM t GROUP BY 1, id ORDER BY id") == [
            (1, 2),
            (2, 4),
            (3, 6),
        ]

    with_rows(monkeypatch, work)
