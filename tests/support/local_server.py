"""A real SQL server inside the test process, over an engine with an in-memory volume."""

from __future__ import annotations

import asyncio
import functools
import tempfile
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pymysql

from aurora_mysql.session.mysql.server import SqlServer
from aurora_mysql.session.settings import ServerOptions
from aurora_mysql.session.tls import LOGIN_KEY_FILE, LoginKey, ensure_secret_file
from aurora_mysql.sql.context.process_list import ProcessList
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.events.scheduler import EventScheduler
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.statements.show.information_schema.relations import SYSTEM_TABLES
from tests.support.engine_world import MemoryVolume
from tests.support.schema_session import SchemaSession, with_session


@dataclass
class LocalServer:
    """A server with the database ``d`` and the account ``admin``, which has no password."""

    port: int
    services: InstanceServices
    volume: MemoryVolume
    loop: asyncio.AbstractEventLoop

    def call(self, function: Callable[[], Any]) -> Any:
        """Run `function` on the server's event loop, and return its result."""

        async def run() -> Any:
            return function()

        return asyncio.run_coroutine_threadsafe(run(), self.loop).result(30)

    def connect(self, **options: Any) -> pymysql.Connection:
        options = {"user": "admin", "database": "d", "autocommit": True, "ssl_disabled": True, **options}
        return pymysql.connect(host="127.0.0.1", port=self.port, **options)


def in_duckdb(sql: str) -> str:
    """Return a SELECT with a hint that keeps it from the row executor."""
    return sql.replace("SELECT", "SELECT /*+ SET_VAR(aurora_memory_plans=OFF) */", 1)


def query(connection: pymysql.Connection, sql: str) -> list[tuple[Any, ...]]:
    """Run `sql`, read all its results, and return the rows of the first."""
    with connection.cursor() as cursor:
        cursor.execute(sql)
        rows = list(cursor.fetchall())
        while cursor.nextset():
            pass
        return rows


@functools.cache
def generate_login_key() -> bytes:
    """Return one key for all servers of this process, because generating it takes longer than starting a server."""
    with tempfile.TemporaryDirectory() as directory:
        LoginKey(Path(directory))
        return Path(directory, LOGIN_KEY_FILE).read_bytes()


@contextmanager
def run_local_server(path: Path, **choices: Any) -> Iterator[LocalServer]:
    """Run a server on its own thread for the duration of the block. `choices` go to `open_session`."""
    ensure_secret_file(path / LOGIN_KEY_FILE, generate_login_key)
    started: Future[LocalServer] = Future()
    stop = threading.Event()

    async def serve(session: SchemaSession) -> None:
        engine, cluster = session.engine, session.services.cluster
        services = InstanceServices(engine, cluster, ProcessList(), SystemVariables(cluster, engine), SYSTEM_TABLES)
        executor = Executor(services)
        server, scheduler = SqlServer(executor, services, ServerOptions(path, tls=False)), EventScheduler(executor)
        scheduler.start()
        port = await server.add_listener("127.0.0.1", 0)
        started.set_result(LocalServer(port, services, session.volume, server.loop))
        await asyncio.to_thread(stop.wait)
        await scheduler.stop()
        await server.stop(0.2)

    with ThreadPoolExecutor(1) as pool:
        serving = pool.submit(with_session, path / "engine", serve, **choices)
        serving.add_done_callback(lambda done: started.done() or started.set_exception(done.exception()))
        try:
            yield started.result(60)
        finally:
            stop.set()
        serving.result(30)
