"""A server in a process of its own, which a statement may freeze or abort, and which measures what statements cost."""

from __future__ import annotations

import asyncio
import logging
import multiprocessing
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.sql.lower.rows.assembler import Assembler
from aurora_mysql.sql.lower.rows.program import RowProgram
from tests.support.local_server import run_local_server
from tests.support.native_server import count_native
from tests.support.process_cost import precise_cpu_s

_TICK_S, _WATCH_S = 0.02, 0.1


@dataclass(frozen=True, slots=True)
class Limits:
    """What one statement may cost. The times are CPU times, which don't depend on the machine's load."""

    #: What the process may use between two turns of its event loop, while all other sessions wait.
    stall_s: float = 1.0
    statement_s: float = 10.0
    #: The peak size of the whole process.
    memory_mib: int = 1536


@dataclass(frozen=True, slots=True)
class Usage:
    """The opcodes that the server has compiled, and the number of statements that its core has run alone."""

    opcodes: set[str]
    native_count: int


def _serve(path: Path, pipe: Connection, stall_s: Any) -> None:
    logging.basicConfig(filename=path / "log", level=logging.ERROR)
    opcodes = set()
    finish = Assembler.finish

    def record(self: Assembler, *arguments: Any, **named: Any) -> RowProgram:
        for instruction in self._prologue + self._body:
            match instruction:
                case {"Call": (_, opcode, *_)}:
                    opcodes.add(f"{opcode.family}.{opcode.name}")
        return finish(self, *arguments, **named)

    async def measure_stalls() -> None:
        while True:
            start_s = time.process_time()
            await asyncio.sleep(_TICK_S)
            stall_s.value = max(stall_s.value, time.process_time() - start_s)

    with pytest.MonkeyPatch.context() as patch, run_local_server(path) as server:
        patch.setattr(Assembler, "finish", record)
        measuring = asyncio.run_coroutine_threadsafe(measure_stalls(), server.loop)
        pipe.send(server.port)
        while pipe.recv():
            pipe.send(Usage(opcodes, count_native(server)))
        measuring.cancel()


class WatchedServer:
    """The server is killed as soon as a statement exceeds its time or memory."""

    def __init__(self, path: Path, limits: Limits) -> None:
        path.mkdir(parents=True)
        context = multiprocessing.get_context("spawn")
        self._limits, self._stall_s = limits, context.Value("d", 0.0, lock=False)
        self._pipe, other_end = context.Pipe()
        self._process = context.Process(target=_serve, args=(path, other_end, self._stall_s), daemon=True)
        self._process.start()
        other_end.close()
        self.port = self._pipe.recv()
        self._log = (path / "log").open()
        self._start_s: float | None = None
        self._excess = ""
        self._is_closed = threading.Event()
        self._watcher = threading.Thread(target=self._watch)
        self._watcher.start()

    @contextmanager
    def measure(self) -> Iterator[None]:
        """Apply the limits to the statement that the block runs."""
        self._start_s = precise_cpu_s(self._process.pid)
        try:
            yield
        finally:
            self._start_s = None

    def _watch(self) -> None:
        while not self._is_closed.wait(_WATCH_S):
            pid, start_s = self._process.pid, self._start_s
            # An aborted process stays in /proc, without its memory, until `close` waits for it.
            peak_kib = Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[:1]
            if peak_kib and int(peak_kib[0]) >> 10 > self._limits.memory_mib:
                self._excess = f"took more than {self._limits.memory_mib} MiB"
            elif start_s is not None and precise_cpu_s(pid) - start_s > self._limits.statement_s:
                self._excess = f"took more than {self._limits.statement_s} s"
            if self._excess:
                self._process.kill()
                return

    def take_fault(self) -> str:
        """Return the limit that was exceeded or the error that was logged since the last call, or ''."""
        stall_s, logged = self._stall_s.value, self._log.read()
        if stall_s > self._limits.stall_s:
            self._stall_s.value = 0.0
            return self._excess or f"held up other sessions for {stall_s:.1f} s"
        return self._excess or "\n".join(line[:200] for line in logged.splitlines() if line.strip(" ^~"))[-700:]

    def read_usage(self) -> Usage:
        self._pipe.send(True)
        return self._pipe.recv()

    def close(self) -> None:
        self._is_closed.set()
        self._watcher.join()
        self._process.kill()
        self._process.join()
        self._log.close()
        self._pipe.close()
