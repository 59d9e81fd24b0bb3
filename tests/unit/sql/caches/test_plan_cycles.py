"""Test that the cyclic garbage of a statement does not grow with its size, since it might never be collected."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import inspect
import itertools
import sys
import threading
from pathlib import Path

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from tests.support.exhaustive import mark_variants
from tests.support.query_session import rows_in
from tests.support.schema_session import SchemaSession, with_session

ITEMS = 150
#: Each entry is a statement template, an item template and the separator between items.
LARGE = (
    ("SELECT {} FROM t WHERE id = 1", "id + v AS a{}", ","),
    ("SELECT {} FROM t GROUP BY v", "SUM(id + {})", ","),
    ("SELECT {} FROM t", "SUM(id + {}) OVER (ORDER BY id)", ","),
    ("SELECT * FROM (SELECT {} FROM t) d", "v AS a{}", ","),
    ("SELECT id FROM t WHERE {}", "ABS(v + 1 + v) = {}", " OR "),
    ("SELECT id FROM t WHERE id IN (SELECT v FROM t WHERE {})", "ABS(v + 1 + v) = {}", " OR "),
    ("SELECT 1 FROM t a JOIN t b ON a.id = b.v WHERE a.id IN ({})", "{}", ","),
    ("SELECT id FROM t WHERE id IN ({}) FOR UPDATE", "{}", ","),
    ("SELECT id FROM t WHERE id = 7 UNION {}", "SELECT v FROM t WHERE id = {}", " UNION "),
    ("UPDATE t SET s = CASE {} END WHERE id > 0", "WHEN id = {0} THEN CONCAT(s, {0})", " "),
    ("UPDATE t SET v = 1 WHERE id IN ({})", "{}", ","),
    ("DELETE FROM t WHERE {}", "(id = 99 AND v + 1 = {})", " OR "),
    ("INSERT INTO t (id, v) VALUES {} ON DUPLICATE KEY UPDATE v = 1", "(1, ABS(NULL + {}))", ","),
    ("SELECT {}, nothing FROM t", "id + {}", ","),
)


@pytest.mark.parametrize(("form", "item", "joint"), mark_variants(LARGE, default=LARGE[::2]))
def test_planning_leaves_few_reference_cycles(tmp_path: Path, form: str, item: str, joint: str) -> None:
    async def work(schema: SchemaSession) -> int:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs = Executor(schema.services)
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, v INT, s TEXT)")

        async def left_by(items: int) -> int:
            gc.collect()
            try:
                async for result in runs.execute(schema.ctx, form.format(joint.join(map(item.format, range(items))))):
                    await rows_in(result)
            except MySQLError as error:
                assert "nothing" in error.message
            runs.planning.memory.clear()
            for thread in threading.enumerate():  # objects that a thread still holds are not garbage yet
                if thread.name == "planning":
                    thread.join()
            await asyncio.sleep(0)
            return gc.collect()

        await left_by(2)
        gc.disable()
        try:
            return await left_by(ITEMS)
        finally:
            gc.enable()

    assert with_session(tmp_path, work) < ITEMS


class _KilledError(BaseException):
    pass


@pytest.mark.parametrize(("form", "item", "joint"), mark_variants([LARGE[0], LARGE[4], LARGE[9]], default=LARGE[:1]))
def test_interrupted_planning_leaves_few_reference_cycles(tmp_path: Path, form: str, item: str, joint: str) -> None:
    async def work(schema: SchemaSession) -> list[int]:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        planning = Executor(schema.services).planning
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, v INT, s TEXT)")
        (statement,) = planning.split(schema.ctx, form.format(joint.join(map(item.format, range(ITEMS)))))

        def calls_until(last: int) -> int:
            calls = itertools.count()

            def called(frame, event: str, _: object) -> None:
                if event == "call" and not frame.f_code.co_flags & inspect.CO_GENERATOR and next(calls) == last:
                    raise _KilledError

            sys.setprofile(called)
            try:
                with contextlib.suppress(_KilledError):
                    planning.plan(schema.ctx, statement)
            finally:
                sys.setprofile(None)
            planning.memory.clear()
            return next(calls)

        calls_until(-1)
        whole, left = calls_until(-1), []
        gc.collect()
        gc.disable()
        try:
            for twentieth in range(1, 18):
                calls_until(whole * twentieth // 20)
                left.append(gc.collect())
        finally:
            gc.enable()
        return left

    left = with_session(tmp_path, work)
    assert max(left) < ITEMS, str(left)
