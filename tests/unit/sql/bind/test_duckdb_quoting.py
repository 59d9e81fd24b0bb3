"""Test that a client's text reaches DuckDB only as a parameter, a quoted literal or a quoted name."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import duckdb
import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.parse.tokens.statement import split
from tests.support.sessions_script import Sessions, Step

MARK = "zq"
#: A mark follows each character that could end a quoted text, start a comment or be taken for a placeholder.
TEXTS = {
    "quotes": "zq'zq\"zq",
    "other syntax": "zq\"zq'zq`zq\\zq--zq/*zq;zq$1zq{0}zq{}zq%szq)zq\x01zq",
}
_QUOTED = re.compile(r"'[^']*'|\"[^\"]*\"")

#: @N is the text as a name, @S as a string, @J as a JSON document and @P as a JSON path.
ACCEPTED = """
CREATE DATABASE @N
USE @N
CREATE TABLE @N (id INT PRIMARY KEY, @N VARCHAR(99) DEFAULT @S COMMENT @S, KEY @N (@N)) COMMENT @S
CREATE TABLE t (id INT PRIMARY KEY, s TEXT, e ENUM('a', @S), f SET('a', @S), j JSON, d DATETIME, FULLTEXT (s))
INSERT INTO @N (id) VALUES (1), (2)
INSERT INTO t VALUES (1, @S, @S, @S, @J, NOW()), (2, 'a', 'a', 'a', '{}', NOW())
INSERT INTO @N SELECT id + 2, CONCAT(s, @S) FROM t ON DUPLICATE KEY UPDATE @N = @S
SELECT @N.@N AS @N, CONCAT(@S) FROM @N.@N WHERE @N IN (@S, 'a') GROUP BY @N HAVING @N <> '' ORDER BY @N
WITH @N (@N) AS (SELECT @S) SELECT @N FROM @N UNION SELECT * FROM (SELECT @S @N) @N
SELECT RANK() OVER @N, LAG(s, 1, @S) OVER @N FROM t WINDOW @N AS (ORDER BY s = @S)
SELECT GROUP_CONCAT(s SEPARATOR @S), GROUP_CONCAT(DISTINCT s ORDER BY id SEPARATOR @S) FROM t
SELECT s, s LIKE @S, s NOT LIKE @S, s LIKE @S ESCAPE '''' FROM t GROUP BY 1, 2, 3, 4
SELECT s REGEXP 'zq''zq"zq', s BETWEEN @S AND @S, CASE s WHEN @S THEN @S END FROM t
SELECT e + 0, f + 0, e = @S, FIND_IN_SET(@S, f), FIELD(e, @S) FROM t ORDER BY e, f
SELECT DATE_FORMAT(d, @S), TIME_FORMAT(d, @S), STR_TO_DATE(s, @S), CONVERT_TZ(d, @S, @S), d + INTERVAL @S DAY FROM t
SELECT TRIM(@S FROM s), REPLACE(s, @S, @S), SUBSTRING_INDEX(s, @S, 1), LPAD(s, 99, @S), CONCAT_WS(@S, s, s) FROM t
SELECT CAST(@S AS CHAR), CONVERT(@S USING latin1), @S COLLATE utf8mb4_bin, _binary @S, @S + id FROM t
SELECT j->@P, j->>@P, JSON_SET(j, @P, @S), JSON_OBJECT(@S, s), JSON_SEARCH(j, 'one', @S), JSON_CONTAINS(j, @J) FROM t
SELECT JSON_VALUE(j, @P DEFAULT @S ON EMPTY), @S MEMBER OF (j) FROM t
SELECT @N.* FROM t, JSON_TABLE(j, '$' COLUMNS (@N TEXT PATH @P)) @N
SELECT id FROM t WHERE MATCH (s) AGAINST (@S)
SELECT id /* zq'zq"zq */ FROM t -- zq'zq"zq
SELECT /*+ zq'zq"zq */ id + /* zq'zq"zq */ 1 FROM t
SET @text = @S
SELECT CONCAT(s, @text), DATABASE() FROM t
PREPARE p FROM 'SELECT s FROM t WHERE s = ?'
EXECUTE p USING @text
SELECT column_default FROM information_schema.columns WHERE table_name = @S
CREATE VIEW v (@N) AS SELECT CONCAT(@N, @S) FROM @N
SELECT * FROM v
CREATE FUNCTION @N(x TEXT) RETURNS TEXT DETERMINISTIC RETURN CONCAT(x, @S)
SELECT @N(s) FROM t
CREATE TRIGGER @N BEFORE UPDATE ON @N FOR EACH ROW SET @old = (SELECT MAX(s) FROM t WHERE s = @S OR id = OLD.id)
UPDATE @N JOIN t USING (id) SET @N = @S WHERE s <> CONCAT(@S, 'x')
ALTER TABLE t ADD @N VARCHAR(99) NOT NULL DEFAULT @S, ADD g TEXT AS (CONCAT(s, @S)) STORED
ALTER TABLE t ADD x VARCHAR(99) DEFAULT (CONCAT(@S, 'x')), ADD CONSTRAINT @N CHECK (s <> CONCAT(@S, 'x'))
ALTER TABLE t MODIFY e ENUM(@S, 'b', 'a'), MODIFY f SET(@S, 'a'), MODIFY @N CHAR(80) COLLATE utf8mb4_bin
ALTER TABLE t RENAME COLUMN @N TO y
ALTER TABLE t RENAME COLUMN y TO @N
ALTER TABLE t DROP @N
CREATE TEMPORARY TABLE copy (UNIQUE (@N, id)) SELECT * FROM @N
SELECT MAX(@N) FROM copy
CHECKSUM TABLE @N
DELETE FROM @N WHERE CONCAT(@N, 'x') = @S
DROP DATABASE @N
"""

#: These put the text where MySQL expects a keyword or a known name.
REFUSED = """
SELECT @N(1)
SELECT @N FROM information_schema.tables
SELECT 'a' COLLATE @S
SELECT CONVERT('a' USING @S)
SELECT CAST('a' AS CHAR CHARACTER SET @S)
SELECT CAST('a' AS @N)
SELECT NOW() + INTERVAL 1 @N
SELECT EXTRACT(@N FROM NOW())
SELECT TIMESTAMPDIFF(@N, NOW(), NOW())
SELECT DATE @S
SELECT 1 LIMIT @S
SELECT SUM(1) OVER (ORDER BY 1 + 1 ROWS @S PRECEDING)
SELECT SUM(1) OVER (ORDER BY 1 + 1 RANGE BETWEEN CURRENT ROW AND @S FOLLOWING)
SELECT SUM(1) OVER (ORDER BY NOW() RANGE INTERVAL 1 @N PRECEDING)
SELECT SUM(1) OVER (ORDER BY NOW() RANGE INTERVAL @S DAY PRECEDING)
SELECT * FROM read_blob(@S)
SELECT * FROM query_table(@S)
SET time_zone = @S
"""

#: These get the text as a parameter where MySQL expects a number.
PREPARED = (
    "SELECT SUM(n) OVER (ORDER BY n ROWS ? PRECEDING) FROM (SELECT 1 n) d",
    "SELECT SUM(n) OVER (ORDER BY n RANGE BETWEEN CURRENT ROW AND ? FOLLOWING) FROM (SELECT 1 n) d",
    "SELECT SUM(1) OVER (ORDER BY n RANGE INTERVAL ? DAY PRECEDING) FROM (SELECT NOW() n) d",
    "SELECT n FROM (SELECT 1 n) d LIMIT ?",
)


def _string(text: str) -> str:
    return "'" + text.replace("\\", "\\\\").replace("'", "''") + "'"


def _statements(templates: str, text: str) -> list[str]:
    forms = {
        "N": "`" + text.replace("`", "``") + "`",
        "S": _string(text),
        "J": _string(json.dumps({text: text})),
        "P": _string(f"$.{json.dumps(text)}"),
    }
    return [re.sub("@([NSJP])", lambda found: forms[found[1]], line) for line in templates.strip().splitlines()]


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Record every SQL text that any DuckDB connection gets."""
    texts: list[str] = []

    def recording(method: Callable[..., Any]) -> Callable[..., Any]:
        def call(connection: Any, query: Any, *arguments: Any, **options: Any) -> Any:
            if isinstance(query, str):
                texts.append(query)
            return method(connection, query, *arguments, **options)

        return call

    for name in ("execute", "executemany", "extract_statements", "sql", "query", "from_query"):
        monkeypatch.setattr(duckdb.DuckDBPyConnection, name, recording(getattr(duckdb.DuckDBPyConnection, name)))
    return texts


@pytest.mark.parametrize("text", TEXTS.values(), ids=TEXTS)
def test_client_text_is_always_quoted(tmp_path: Path, sent: list[str], text: str) -> None:
    async def work() -> list[tuple[str, str]]:
        unexpected = []
        async with Sessions(tmp_path) as sessions:
            for sql in ("SET aurora_memory_plans = OFF", *_statements(ACCEPTED, text)):
                outcome, *_ = await sessions.step(Step("a", sql))
                if outcome.startswith("error"):
                    unexpected.append((sql, outcome))
            for sql in _statements(REFUSED, text):
                outcome, *_ = await sessions.step(Step("b", sql))
                if not outcome.startswith("error") or outcome == "error 1815":
                    unexpected.append((sql, outcome))
        return unexpected

    unexpected = asyncio.run(work())
    marked = [sql for sql in sent if MARK in sql.lower()]
    assert len(marked) > 20, "the fixture sees the statements"
    assert [sql for sql in marked if MARK in _QUOTED.sub("", sql).lower()] == []
    assert unexpected == []


@pytest.mark.parametrize("sql", PREPARED)
def test_a_parameter_cannot_become_sql(tmp_path: Path, sent: list[str], sql: str) -> None:
    steps = ("SET @good = 1, @bad = '1 + zq'", f"PREPARE p FROM '{sql}'", "EXECUTE p USING @good")

    async def work() -> list[str]:
        async with Sessions(tmp_path) as sessions:
            return [(await sessions.step(Step("a", step)))[0] for step in (*steps, "EXECUTE p USING @bad")]

    *_, good, bad = asyncio.run(work())
    assert [text for text in sent if MARK in text] == []
    assert good == "1"
    assert bad in ("error 1064", "error 1210")


def test_a_column_name_cannot_contain_a_placeholder(tmp_path: Path) -> None:
    names = ("a\x01W\x01", "a\x0199\x01", "a\x020\x02")

    async def work() -> list[str]:
        async with Sessions(tmp_path) as sessions:
            await sessions.step(Step("a", f"CREATE TABLE t (id INT, {', '.join(f'`{name}` INT' for name in names)})"))
            selects = (f"SELECT STD(`{name}`) FROM t" for name in ("id", *names))
            return [(await sessions.step(Step("a", sql)))[0] for sql in selects]

    assert asyncio.run(work()) == ["NULL", "error 1166", "error 1166", "error 1166"]


def test_every_function_quotes_its_arguments(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Translate each function with the text in each position. GROUP BY writes literals into the SQL."""
    translated: list[str] = []
    finish = Builder.finish
    monkeypatch.setattr(Builder, "finish", lambda builder, sql: translated.append(sql) or finish(builder, sql))
    calls = [
        f"{name}({', '.join(_string(TEXTS['quotes']) if at == position else other for at in range(count))})"
        for name, function in FUNCTIONS.items()
        if name.isidentifier() and not function.is_special
        for count in range(
            function.min_args,
            (function.min_args + 1 if function.rest or function.max_args > 6 else function.max_args) + 1,
        )
        for position in range(count)
        for other in (("s", "1") if count > 1 else ("s",))
    ]

    async def work() -> None:
        async with Sessions(tmp_path) as sessions:
            await sessions.step(Step("a", "CREATE TABLE t (s TEXT)"))
            await sessions.step(Step("a", "SET aurora_memory_plans = OFF"))  # so planning writes the SQL
            for call in calls:
                with suppress(MySQLError):  # Many functions refuse such an argument, which is safe too.
                    sessions.executor.planning.plan(sessions.context("a"), split(f"SELECT 1 FROM t GROUP BY {call}")[0])

    asyncio.run(work())
    marked = [sql for sql in translated if MARK in sql.lower()]
    assert len(marked) > len(calls) // 2
    assert [sql for sql in marked if MARK in _QUOTED.sub("", sql).lower()] == []
