"""Test that a cached plan keeps no reference to its original statement or session."""

from __future__ import annotations

import gc
import types
import weakref
from collections import deque
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import ResultColumn
from tests.support.schema_session import Services, with_session
from tests.unit.sql.statements.dml.test_concurrent_writes import Harness

#: Shared objects at which the reference search stops. A result column name may be a literal, but its length is bounded.
_CODE = (type, types.ModuleType, types.BuiltinFunctionType, types.FrameType)
_SHARED = (*_CODE, Engine, Services, ResultColumn)
LONG = "long" * 500
SETUP = (
    "CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, n INT DEFAULT (3 + 4), s TEXT, g INT AS (n + 1), KEY (n))",
    "CREATE TABLE log (id INT PRIMARY KEY AUTO_INCREMENT, s TEXT)",
    "CREATE TABLE child (id INT PRIMARY KEY, t_id INT, FOREIGN KEY (t_id) REFERENCES t (id) ON DELETE CASCADE)",
    "CREATE TABLE part (id INT PRIMARY KEY, n INT CHECK (n < 99)) PARTITION BY HASH (id) PARTITIONS 3",
    "CREATE VIEW w AS SELECT id, n, s FROM t WHERE n < 50 WITH CHECK OPTION",
    "CREATE TRIGGER fires AFTER INSERT ON t FOR EACH ROW INSERT INTO log (s) VALUES (NEW.s)",
)
STATEMENTS = (
    "INSERT INTO t (n, s) VALUES (1, '{}')",
    "INSERT INTO t (n, s) VALUES (1 + 2, CONCAT('{}', 'x'))",
    "INSERT INTO t (n, s) VALUES (1, '{}'), (2, UPPER('{}')), (ROUND(3.5, 1), 'c')",
    "INSERT INTO t (id, s) VALUES (1, '{}') ON DUPLICATE KEY UPDATE s = CONCAT(VALUES(s), '{}')",
    "INSERT INTO t (n, s) SELECT id, '{}' FROM log",
    "INSERT INTO w (n, s) VALUES (3, '{}')",
    "REPLACE INTO part VALUES (1, LENGTH('{}') % 50)",
    "REPLACE INTO t (id, s) VALUES (2, '{}')",
    "REPLACE INTO log (id, s) VALUES (2, _binary '{}')",
    "SELECT id FROM t WHERE s = '{}'",
    "SELECT id, CONCAT(s, '{}') FROM t WHERE id = 1",
    "SELECT CONCAT(s, '{}'), n + 5 AS m FROM t WHERE id IN (1, 2) ORDER BY m",
    "SELECT COUNT(*) FROM t JOIN log ON t.s = log.s WHERE t.s <> '{}' GROUP BY t.n",
    "SELECT n, (SELECT MAX(id) FROM log WHERE log.s = t.s) FROM t WHERE EXISTS (SELECT 1 FROM log WHERE s = '{}')",
    "SELECT s FROM w WHERE s LIKE '{}%'",
    "SELECT DATE_FORMAT('2020-01-01', '%Y'), '{}'",
    "WITH a AS (SELECT '{}' AS x) SELECT * FROM a UNION SELECT s FROM t",
    "UPDATE t SET s = '{}' WHERE id = 1",
    "UPDATE t SET s = CONCAT(s, '{}'), n = n + 1 WHERE n > 0",
    "UPDATE t JOIN log ON t.id = log.id SET t.s = '{}', log.s = CONCAT('{}', log.s)",
    "UPDATE w SET s = '{}' WHERE id = 2",
    "DELETE FROM log WHERE s = '{}'",
    "DELETE FROM t WHERE id = 2 AND s <> '{}'",
    "SHOW TABLES",
    "SET @a = '{}'",
)


def find_reference_paths(roots: list[Any], wanted: Any) -> dict[str, int]:
    """Count the `wanted` objects that are reachable from `roots`, by reference path."""
    seen = {id(root) for root in roots}
    queue = deque((root, type(root).__name__) for root in roots)
    found: dict[str, int] = {}
    while queue:
        thing, way = queue.popleft()
        for inner in gc.get_referents(thing):
            if id(inner) in seen or isinstance(inner, _SHARED):
                continue
            if isinstance(thing, types.FunctionType) and inner is thing.__globals__:
                continue
            seen.add(id(inner))
            path = f"{way} > {inner.__qualname__ if isinstance(inner, types.FunctionType) else type(inner).__name__}"
            if wanted(inner):
                found[path] = found.get(path, 0) + 1
                continue
            queue.append((inner, path))
    return found


def is_statement_state(thing: Any) -> bool:
    return isinstance(thing, SessionContext | Transaction | Catalog) or (isinstance(thing, str) and LONG in thing)


@pytest.mark.parametrize("literal", [LONG, "short"], ids=["lowered", "deferred"])
def test_cached_plans_hold_no_statement_state(tmp_path: Path, literal: str) -> None:
    async def main(session: Any) -> None:
        world = Harness(session)
        for sql in SETUP:
            answer = await world.run(session.ctx, sql)
            assert isinstance(answer[0], int) and answer[0] < 1000, answer
        ctx = world.session(7)
        for sql in STATEMENTS:
            if "LIKE" in sql and literal != LONG:
                continue  # `LiteralVariants` keeps the catalog, in which it binds the statement again
            for number in range(3):
                answer = await world.run(ctx, sql.replace("{}", f"{literal}{number}"))
                assert isinstance(answer, list) or answer[0] < 1000, (sql, answer)
        planning = world.executor.planning
        kept: dict[str, int] = {}
        for key, item in planning._plans._entries.items.items():
            shape = item.value
            # A pinned literal is part of the plan.
            wanted = (
                is_statement_state
                if not shape.pinned
                else lambda thing: not isinstance(thing, str) and is_statement_state(thing)
            )
            for way, count in find_reference_paths(list(shape.plans.values()), wanted).items():
                kept[f"{key[0][:90]}: {way}"] = count
        assert not kept, "\n".join(kept)

    with_session(tmp_path, main)


def test_sessions_and_plans_are_freed_without_cycle_collection(tmp_path: Path) -> None:
    async def main(session: Any) -> None:
        world = Harness(session)
        for sql in SETUP:
            await world.run(session.ctx, sql)
        more = ("SELECT CAST('1x' AS SIGNED)", "SELECT GET_LOCK('a', 0)", "LOCK TABLES log WRITE", "UNLOCK TABLES")
        ctx = world.session(7)
        for sql in (*STATEMENTS, *more, "BEGIN", STATEMENTS[0]):
            for number in range(2):
                await world.run(ctx, sql.replace("{}", f"x{number}"))
        planning = world.executor.planning
        shapes = [item.value for item in planning._plans._entries.items.values()]
        plans = [(type(one.plan), weakref.ref(one.plan)) for shape in shapes for one in shape.plans.values()]
        assert len(plans) > 20
        ended = weakref.ref(ctx)
        gc.collect()
        gc.disable()
        try:
            await world.executor.close_session(ctx)
            del ctx, shapes
            planning.memory.clear()
            assert ended() is None
            assert not [kind for kind, plan in plans if plan() is not None]
        finally:
            gc.enable()

    with_session(tmp_path, main)
