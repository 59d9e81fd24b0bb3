"""With ANSI_QUOTES, statements with names in double quotes run natively, and in other modes those quote strings."""

from __future__ import annotations

import re

import pytest

from aurora_mysql.sql.parse.mode_rewrite import ansi_to_backticks
from tests.support.exhaustive import mark_seeds
from tests.support.native_twins import Twins
from tests.support.native_workload import Workload

_WARM_UP_RUNS = 4
_ANSI = "SET sql_mode = 'ANSI_QUOTES,STRICT_TRANS_TABLES'"
_MODES = (_ANSI, "SET sql_mode = 'ANSI'", "SET sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'", "SET sql_mode = DEFAULT")
_SCHEMA = (
    'CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, `x"y` INT, `p``q` INT, `it\'s;` INT, `s\\` VARCHAR(20))',
    "INSERT INTO t VALUES " + ", ".join(f"({n}, 1{n}, 2{n}, 3{n}, 4{n}, 5{n}, 's{n}')" for n in range(1, 9)),
    "CREATE PROCEDURE p(n INT) UPDATE t SET a = n WHERE id = 1",
)


@pytest.mark.parametrize(
    ("sql", "backslash", "expected"),
    [
        ('''"a""b" "c`d" '"' `"` "e\\"''', True, '''`a"b` `c``d` '"' `"` `e\\`'''),
        ("""'\\' "a" ' "b\"""", True, """'\\' "a" ' `b`"""),
        ("""'\\' "a\"""", False, """'\\' `a`"""),
        ('"a" -- "b"\n--"c" # "d"\n/* "e" */ /*! "f" */', True, '`a` -- "b"\n--`c` # "d"\n/* "e" */ /*! `f` */'),
        ('"a"`b`"c"', True, "`a` `b` `c`"),
        ('"é\udcff" "open', True, '`é\udcff` "open'),
    ],
)
def test_only_names_are_rewritten(sql, backslash, expected) -> None:
    assert ansi_to_backticks(sql, backslash=backslash) == expected


@pytest.mark.parametrize("is_binary", [False, True])
def test_statements_that_differ_only_in_a_name_stay_apart(twins: Twins, is_binary) -> None:
    twins.set_up(*_SCHEMA, _ANSI)
    templates = [f'SELECT "{name}" FROM "t" WHERE "id" = ?' for name in ("a", "b", 'x""y', "p`q", "s\\")]
    templates += [
        'SELECT "t"."a" + 1, \'"b"\' FROM "d"."t" /* "c" */ WHERE "id" = ?',
        'UPDATE "t" SET "a" = "b" + 1 WHERE "id" = ?',
        'UPDATE "t" SET "b" = "a" + 1 WHERE "id" = ?',
        'CALL "p"(?)',
    ]
    for number in range(1, _WARM_UP_RUNS + 2):
        declined = [sql for sql in templates if not twins.compare(sql, [number], is_binary=is_binary)]
    assert declined == []
    twins.compare("SELECT * FROM t")


@pytest.mark.parametrize("is_binary", [False, True])
def test_lists_of_any_length_share_a_plan(twins: Twins, is_binary) -> None:
    twins.set_up(*_SCHEMA, _ANSI)
    for count in range(3, 4 + 2 * _WARM_UP_RUNS):
        ids, marks = range(100 * count, 101 * count), ", ".join("?" * count)
        insert = f'INSERT INTO "t" ("id", "a") VALUES {", ".join(["(?, 7)"] * count)}'
        select = f'SELECT "id", "a" FROM "t" WHERE "id" IN ({marks}) ORDER BY "id"'
        declined = [sql for sql in (insert, select) if not twins.compare(sql, ids, is_binary=is_binary)]
        for names in ('"a", "b"', '"b", "id"'):  # these are not the items of a folded list
            twins.compare(f'SELECT "id" FROM "t" WHERE 21 IN ({names}, {marks}) ORDER BY 1', ids, is_binary=is_binary)
    assert declined == []


def test_each_mode_reads_the_same_text_in_its_own_way(twins: Twins) -> None:
    twins.set_up(*_SCHEMA)
    texts = ('SELECT "a" FROM t WHERE id = 1', 'SELECT "it\'s;", "s\\" FROM t WHERE id = 2 -- "', 'SELECT "a')
    for mode in _MODES * _WARM_UP_RUNS:
        twins.set_up(mode)
        is_native = [twins.compare(texts[0]) for _ in range(2)][-1]
        for sql in texts[1:]:
            twins.compare(sql)
        assert twins.native.run(texts[0])[-2] == (b"\x0211" if "ANSI" in mode else b"\x01a")
    assert is_native


@pytest.mark.parametrize("seed", mark_seeds(range(10), default=[0]))
def test_random_statements_under_changing_modes(twins: Twins, seed: int) -> None:
    workload, native_count = Workload(seed), 0
    random = workload.random

    def quote(template: str) -> str:
        return re.sub(r"(?<![\w<'])(t[012]|id|ref|[ijnstedw])(?![\w>'])", r'"\1"', template)

    twins.set_up(*workload.create_tables(), _ANSI)
    for table in workload.keys:
        for template in [quote(workload.make_insert(table)) for _ in range(4)] * 6:
            twins.compare(*workload.bind(template))
    for _ in range(40):
        template = quote(workload.make_write() if random.random() < 0.3 else workload.make_query())
        is_binary = random.random() < 0.3
        for _ in range(8):
            twins.set_up(random.choice(_MODES) if random.random() < 0.3 else _ANSI)
            sql, values = workload.bind(template)
            native_count += twins.compare(sql, values, is_binary=is_binary, is_ordered=False)
    for table in workload.keys:
        twins.compare(f"SELECT * FROM {table}", is_ordered=False)
    assert native_count >= 20
