"""Test what becomes of a thread's work after its caller was cancelled."""

import asyncio
import logging
import threading
from concurrent.futures import ThreadPoolExecutor

from aurora_mysql.util.threads import create_on_thread
from tests.support.engine_world import until


def test_a_failure_after_the_cancellation_is_not_logged_as_an_error(caplog):
    caplog.set_level(logging.INFO)
    may_fail = threading.Event()

    def create():
        assert may_fail.wait(30)
        raise OSError("the instance is shutting down")

    async def main():
        with ThreadPoolExecutor(1) as pool:
            task = asyncio.create_task(create_on_thread(pool, create, print))
            await asyncio.sleep(0)
            task.cancel()
            await asyncio.wait((task,))
            may_fail.set()
            await until(lambda: caplog.records)

    asyncio.run(main())
    assert [record.levelname for record in caplog.records] == ["INFO"]
