"""Runs the row store's background work: tasks on the event loop, and their steps on worker threads."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Generator
from concurrent.futures import Executor

import duckdb

from aurora_mysql.engine.columnstore.database import ColumnStore


class Workers:
    """Belongs to the event loop. One large load or index build runs at a time, which leaves CPUs to clients."""

    def __init__(self, executor: Executor, column_store: ColumnStore) -> None:
        self._executor, self.column_store = executor, column_store
        self.large_jobs, self.small_jobs = asyncio.Semaphore(1), asyncio.Semaphore(4)
        #: Prefetches pause for long, so no load waits for them.
        self.prefetches = asyncio.Semaphore(1)
        self._tasks: set[asyncio.Task[object]] = set()

    def start[Result](self, work: Coroutine[object, None, Result]) -> asyncio.Task[Result]:
        task = asyncio.create_task(work, name="row-store")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def wait_until_idle(self) -> None:
        while self._tasks:
            await asyncio.wait(self._tasks)

    def run[Result](self, work: Callable[..., Result], *arguments: object) -> asyncio.Future[Result]:
        return asyncio.get_running_loop().run_in_executor(self._executor, work, *arguments)

    async def query[Result](self, work: Callable[[duckdb.DuckDBPyConnection], Result]) -> Result:
        """Run `work` with a DuckDB cursor on a worker thread."""

        def run() -> Result:
            cursor = self.column_store.borrow()
            try:
                return work(cursor)
            finally:
                self.column_store.release(cursor)

        return await self.run(run)

    async def run_steps[Result](
        self, steps: Generator[Result], consume: Callable[[Result], None] | None = None
    ) -> None:
        """Advance a generator on worker threads. If the task is cancelled, the current step is the last.

        `consume` receives each item on another thread, while the generator makes the next one.
        """
        step = self._executor.submit(next, steps, None)
        try:
            while (item := await asyncio.wrap_future(step)) is not None:
                step = self._executor.submit(next, steps, None)
                if consume is not None:
                    await self.run(consume, item)
        finally:
            step.add_done_callback(lambda _: steps.close())
