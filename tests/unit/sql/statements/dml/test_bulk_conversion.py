"""Test that a large write stores the same values, with the same warnings, as Python's converters alone."""

from __future__ import annotations

import random
from collections.abc import Iterator

from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.statements.row_writer import description
from tests.support.large_writes import treat_writes_as_large
from tests.support.outcomes import outcomes_of

TYPES = [
    "TINYINT", "INT UNSIGNED", "BIGINT", "BIGINT UNSIGNED", "YEAR", "BIT(9)", "DECIMAL(10,2)", "DECIMAL(4,4)",
    "DECIMAL(38,0)", "DECIMAL(10,2) UNSIGNED", "DECIMAL(50,2)", "DOUBLE", "DOUBLE(8,2)", "FLOAT", "DATE", "DATETIME",
    "DATETIME(3)", "TIMESTAMP", "TIME", "TIME(2)", "CHAR(3)", "VARCHAR(5) CHARSET latin1", "TINYTEXT", "BINARY(4)",
    "BLOB", "ENUM('a','b','12')", "SET('a','b')",
]  # fmt: skip
TEXTS = [
    "0",
    "1",
    "-1",
    "+1",
    "127",
    "128",
    "-128",
    "255",
    "32768",
    "2147483647",
    "2147483648",
    "4294967295",
    "9223372036854775807",
    "9223372036854775808",
    "18446744073709551615",
    "18446744073709551616",
    "007",
    "0x1F",
    "1x",
    "1.5",
    "1.50",
    ".5",
    "5.",
    "-0.00",
    "0.0001",
    "0.00001",
    "99999999.99",
    "99999999.999",
    "100000000",
    "1e3",
    "1E2",
    "-1e400",
    "1e-400",
    "nan",
    "NaN",
    "inf",
    "-infinity",
    "3.4028236e38",
    "16777217",
    "0.1",
    "2024",
    "99",
    "1900",
    "2156",
    "2024-02-29",
    "2023-02-29",
    "0000-00-00",
    "0000-01-01",
    "0001-01-01",
    "9999-12-31",
    "2024-2-9",
    "20240229",
    "2024-02-29T01:02:03",
    "a",
    "A",
    "ab",
    "abc",
    "abcd",
    "abcdef",
    "é",
    "éé",
    "ab€",
    "12",
    "b,a",
    "a,b",
    '{"a":1}',
    "[1]",
    "null",
    "01:02:03",
    "-838:59:59",
    "839:00:00",
    "1:2",
    "01:02:03.456",
    "2024-02-29Z",
]
TEXTS += ["", " ", " 1", "1 ", "a ", "abc  ", "abcdef ", "2024-02-29 01:02:03", "2024-02-29 01:02:03.4", "x" * 256]
TEXTS += ["2024-02-29 01:02:03.4567", "2024-02-29 24:00:00", "1969-12-31 23:59:59", "2038-01-19 03:14:08", "é" * 200]
TEXTS += ["2024-02-29 01:02", "2024-02-29 01:02:03Z", "2024-02-29 01:02:03+01:00", "9999-12-31 23:59:59.999999"]


LITERALS = [f"'{text}'" for text in (*TEXTS, "01.50", "1.005", "-0.001", "23:59:59.999", "01:02:03.40")]
LITERALS += ["NULL", "0", "-1", "007", "2.5", "-2.5", "-0.4", "01.50", "1.005", "99999999.995", "18446744073709551615"]
LITERALS += ["9" * 41, "0x41", "0x0141", "0xff00", "_binary 'A'", "_binary ''"]
_RANDOM = random.Random(3)
DOUBLES = [0.5, 1.5, 2.5, -2.5, -0.4, 0.005, 0.015, 1.005, 4e-7, -4e-7, 123456789012345.67, 1e16, 1e22, 1e300]
DOUBLES += [_RANDOM.uniform(-1, 1) * 10.0 ** _RANDOM.randint(-9, 18) for _ in range(40)]
SOURCES = (
    "BIGINT UNSIGNED",
    "DECIMAL(12,3)",
    "DECIMAL(38,0)",
    "DOUBLE",
    "FLOAT",
    "DATE",
    "DATETIME(3)",
    "TIME(3)",
    "BLOB",
)


def list_statements() -> Iterator[str]:
    literals = [*LITERALS, *(f"'{number}'" for number in DOUBLES)]
    yield f"CREATE TABLE s (id SERIAL, {', '.join(f'c{at} {kind}' for at, kind in enumerate(SOURCES))})"
    yield "INSERT IGNORE INTO s VALUES " + ",".join(f"(NULL{f',{one}' * len(SOURCES)})" for one in literals)
    yield f"CREATE TABLE t (id SERIAL, {', '.join(f'c{at} {kind}' for at, kind in enumerate(TYPES))})"
    for at, kind in enumerate(TYPES):
        for notes in ("OFF", "ON") if "DECIMAL" in kind else ("ON",):
            yield from (f"SET sql_notes = {notes}", "BEGIN")
            yield f"INSERT IGNORE INTO t (c{at}) VALUES " + ",".join(f"({one})" for one in LITERALS * 2)
            yield from (f"SELECT c{at} FROM t ORDER BY id", "ROLLBACK")
    for at in range(len(SOURCES)):
        yield from ("BEGIN", f"INSERT IGNORE INTO t SELECT id{f', c{at}' * len(TYPES)} FROM s ORDER BY id")
        yield from ("SELECT * FROM t ORDER BY id", "ROLLBACK")


def test_the_core_converts_like_python(tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(description, "describe_storage", lambda *_: "Other")
        patch.setattr(PlanContext, "uses_row_store", False)
        expected = outcomes_of(tmp_path / "python", list_statements())
    used = treat_writes_as_large(monkeypatch, batch_rows=100)
    for found, wanted in zip(outcomes_of(tmp_path / "core", list_statements()), expected, strict=True):
        assert found == wanted and (found[1] or not found[0].startswith("SELECT"))
    assert used["insert"] + used["insert_values"] > len(TYPES) + len(SOURCES)
