"""Test that one plan in the core serves any number of rows, list items and branches, with Python's answers."""

from __future__ import annotations

import datetime as dt
import random
import re
from collections.abc import Callable, Iterator
from decimal import Decimal

import pytest

from aurora_mysql.catalog.values.json_format import JsonError, normalise_json
from tests.support.local_server import query
from tests.support.native_twins import Literal, Twins, run_twins

VALUES: dict[str, Callable[[random.Random], Literal]] = {
    "i": lambda rng: rng.randint(1, 60),
    "n": lambda rng: -rng.randint(1, 9),
    "k": lambda rng: rng.randint(0, 4),
    "q": lambda rng: str(rng.randint(1, 60)),
    "d": lambda rng: Decimal(rng.randint(100, 999)).scaleb(-2),
    "f": lambda rng: rng.randint(1, 40) / 4,
    "s": lambda rng: rng.choice(["s", "S", "é'\\"]) + str(rng.randint(1, 60)),
    "t": lambda rng: dt.date(2024, 1, rng.randint(1, 28)),
    "b": lambda rng: bytes([255, rng.randint(1, 60)]),
    "j": lambda rng: rng.choice(['{"bb":1,"a":[1.50,1e2,null],"bb":"\\u00e9\\n"}', " -7 ", "[]", '"x"']),
    "0": lambda _: None,
}
#: <<separator|form|form...>> is repeated, and $ stands for one of the `VALUES`.
STATEMENTS = [
    "SELECT id, k + 1 FROM t WHERE id IN (<<, |$i|$n|$0>>) AND k < $i LIMIT 20",
    "SELECT id FROM t WHERE id IN (<<,|$q>>) OR k IN (<<,|$i>>) FOR UPDATE",
    "SELECT id FROM t WHERE s IN (<<,|$s>>)",
    "SELECT id FROM t WHERE b IN (<<,|$b>>)",
    "SELECT id FROM t WHERE at IN (<<,|$t>>) AND d NOT IN (<<,|$d|$i>>)",
    "SELECT id FROM t WHERE (k NOT IN (<<,|$i|$0>>)) IS NULL",
    "SELECT id FROM t WHERE (k, s) IN (<<,|($k, $s)|($0, $s)>>) ORDER BY id",
    "SELECT id FROM t WHERE (k, id) NOT IN (<<,|($k, $i)|($0, $i)>>)",
    "SELECT * FROM (SELECT k, COUNT(*) FROM t GROUP BY k) g WHERE k IN (<<,|$i>>)",
    "SELECT t.id FROM t LEFT JOIN t u ON u.id = t.k AND u.id IN (<<,|$i>>) WHERE u.id IS NULL",
    "SELECT id FROM t WHERE id < 50 ORDER BY CASE id << |WHEN $i THEN $i>> END, id",
    "SELECT /*+ MAX_EXECUTION_TIME(9000) INDEX(t k) */ id FROM t WHERE k IN (<<,|$i>>)",
    "SELECT /*+ SET_VAR(sort_buffer_size = 16M) */ id FROM t WHERE id = $i",
    "UPDATE t SET d = CASE << |WHEN (t.id = $i) THEN $d|WHEN (t.id = $i) THEN $n|WHEN (t.id = $i) THEN $0>> ELSE d END,"
    " j = CASE << |WHEN (id = $i) THEN $j>> ELSE NULL END WHERE id IN (<<,|$i>>)",
    "UPDATE t SET s = CASE << |WHEN id > $i AND k = $k THEN CONCAT('s', $i)>> ELSE s END WHERE id < 40",
    "UPDATE t SET b = CASE s << |WHEN $s THEN $b>> ELSE b END WHERE id < 40",
    "UPDATE t SET b = $b, j = $j WHERE b = $b",
    "INSERT INTO t (k, s, d, at) VALUES <<,|($n, $0, $f, CURDATE())|(DEFAULT, UPPER($s), $d, $t)|(TRUE, $s, 1, NULL)>>",
    "INSERT INTO t (id, b, j) VALUES <<,|($i, $b, $j)|($i, x'41', $0)>> ON DUPLICATE KEY UPDATE k=k+$k, j = VALUES(j)",
    "INSERT INTO t (k, b) VALUES <<,|($i, x'')|(0x01 + 1, $b)>>",
    "REPLACE t (id, k) VALUES <<,|($n, $i * $k)>>",
    "INSERT INTO t (k, b) VALUES ($n, $b)",
    "INSERT INTO t SET k = $n, b = $b",
    "DELETE FROM t WHERE (k, s) IN (<<,|($k, $s)>>)",
]


@pytest.fixture(scope="module")
def twins(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Twins]:
    rows = (
        f"({n}, NULLIF({n % 6}, 5), 's{n}',{n / 4},'2024-01-{n % 9 + 11}', 0xff{n:02x}, NULL)" for n in range(1, 61)
    )
    with run_twins(tmp_path_factory.mktemp("folded")) as pair:
        pair.set_up(
            "CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, k INT DEFAULT 3, s VARCHAR(20), d DECIMAL(6,2),"
            " at DATE, b VARBINARY(8), j JSON, KEY k (k, s), KEY (s), KEY (b))",
            f"INSERT INTO t VALUES {','.join(rows)}",
            "SELECT * FROM t WHERE id = 1",
        )
        yield pair


def expand(pattern: str, rng: random.Random, count: int) -> tuple[str, list[Literal]]:
    def repeat(match: re.Match[str]) -> str:
        separator, *forms = match[1].split("|")
        return separator.join(rng.sample(forms * count, len(forms) * count))

    text = re.sub("<<(.*?)>>", repeat, pattern)
    return re.sub(r"\$.", "?", text), [VALUES[kind](rng) for kind in re.findall(r"\$(.)", text)]


@pytest.mark.parametrize("is_binary", [False, True])
@pytest.mark.parametrize("pattern", STATEMENTS)
def test_new_counts_run_in_the_core(twins: Twins, pattern: str, is_binary: bool) -> None:
    rng = random.Random(f"{pattern}{is_binary}")
    were_native = [twins.compare(*expand(pattern, rng, count), is_binary=is_binary) for count in (2, 3, 4, 9, 17)]
    twins.compare("SELECT * FROM t")
    assert all(were_native[2:])


def test_long_statements_run_in_the_core(twins: Twins) -> None:
    twins.set_up("CREATE TABLE long_rows (id INT PRIMARY KEY, s TEXT)")
    for count, is_native in ((2, False), (3, False), (1000, True), (1001, False)):
        rows = ",".join(f"({-n}, '{'x' * 100}')" for n in range(count))
        assert twins.compare(f"INSERT INTO long_rows VALUES {rows} ON DUPLICATE KEY UPDATE s = {count}") == is_native
    for count in (2, 3, 1500):
        items = ",".join(str(-n) for n in range(1, count + 1))
        assert twins.compare(f"SELECT * FROM long_rows WHERE id IN ({items})") == (count > 3)


@pytest.mark.parametrize(
    ("template", "usual", "unusual"),
    [
        ("SELECT id FROM t WHERE id IN ({})", "'1'", "'2x'"),
        ("SELECT id FROM t WHERE id = 0 AND at IN ({})", "'2024-01-11'", "'never'"),
        ("SELECT id FROM t WHERE d IN ({})", "ROUND(1.26, 1)", "ROUND(1.26, 0)"),
        ("INSERT INTO t (d) VALUES {}", "(ROUND(1.26, 1))", "(ROUND(1.26, 0))"),
        ("INSERT INTO t (j) VALUES {}", "('[1]')", "('[1,]')"),
        ("INSERT INTO t (k) VALUES {}", "(1)", "(x'41')"),
    ],
)
def test_python_handles_an_unusual_unit(twins: Twins, template: str, usual: str, unusual: str) -> None:
    assert [twins.compare(template.format(",".join([usual] * count))) for count in (2, 3, 4)][-1]
    assert not twins.compare(template.format(",".join([usual] * 5 + [unusual])))
    twins.compare("SHOW WARNINGS")
    twins.compare("SELECT * FROM t")


@pytest.mark.parametrize(
    "template",
    [
        "INSERT INTO t (b) VALUES ({0}), (_binary'a')",
        "SELECT b FROM t WHERE b IN ({0}, _binary'a')",
        "DELETE FROM t WHERE b = {0}",
    ],
)
def test_strings_that_are_not_utf8_run_in_the_core(twins: Twins, template: str) -> None:
    assert [twins.compare(template.format(f"_binary'\udcfe\\0\\'{n}'")) for n in range(3)][-1]
    twins.compare("SELECT * FROM t")


def test_documents_are_stored_as_python_normalizes_them(twins: Twins) -> None:
    twins.set_up("CREATE TABLE documents (id INT PRIMARY KEY, j JSON)")
    rng, valid = (
        random.Random(1),
        r'{"b": [0, -1.10, 1e-7, 18446744073709551615, true], "\u0061\/": {"é": "\ud83d\ude00"}}',
    )
    for _ in range(200):
        at = rng.randrange(len(valid))
        text = valid[:at] + rng.choice(["", *' \t\x01\x7f"\\,:[]{}-+.0e9']) + valid[at + rng.randrange(2) :]
        is_stored = twins.native.run("REPLACE documents VALUES (1, ?)", [text])[0][0] == 0
        try:
            expected = normalise_json(text).encode()
        except JsonError:
            assert not is_stored, text
        else:
            assert is_stored and twins.native.run("SELECT j FROM documents WHERE id = 1")[-2][1:] == expected, text


@pytest.mark.parametrize("rows", ["(ROW(1, 2)), (ROW(3, 'x'))", "(1 /*!50000 , NULL*/), (1 + 1 /*!50000 , NULL*/)"])
def test_values_that_only_the_parser_tells_apart(twins: Twins, rows: str) -> None:
    for count in range(1, 5):
        twins.compare(f"INSERT INTO t (k, s) VALUES {','.join([rows] * count)}")
    twins.compare("SELECT * FROM t")


@pytest.mark.parametrize(
    ("subject", "items"),
    [("(id, e)", "(1, 1), (2, 1)"), ("(id, s)", "(1, '1'), (2, 2)"), ("e", "1, 1"), ("id", "1, 2")],
)
def test_lists_lock_only_the_searched_rows(twins: Twins, subject: str, items: str) -> None:
    with twins.server.connect() as first, twins.server.connect() as second:
        query(first, "CREATE TABLE IF NOT EXISTS locked (id INT PRIMARY KEY, e ENUM('a', 'b'), s CHAR(3), KEY (e))")
        query(first, "REPLACE locked VALUES " + ",".join(f"({n}, {1 + (n > 2)}, {n})" for n in range(60)))
        query(first, "BEGIN")
        for count in range(1, 5):
            query(first, f"SELECT * FROM locked WHERE {subject} IN ({','.join([items] * count)}) FOR UPDATE")
        assert query(second, "SELECT id FROM locked WHERE id = 50 FOR UPDATE NOWAIT") == [(50,)]
        query(first, "ROLLBACK")


def test_records_have_the_prepared_text(twins: Twins) -> None:
    for count in (2, 3, 4):
        twins.compare(f"SELECT id AS seen FROM t WHERE id IN ({','.join('?' * count)})", range(count), is_binary=True)
    with twins.server.connect() as connection:
        summary = "performance_schema.events_statements_summary_by_digest"
        assert query(connection, f"SELECT COUNT_STAR FROM {summary} WHERE DIGEST_TEXT LIKE '%`seen`%'")[0][0] == 3
