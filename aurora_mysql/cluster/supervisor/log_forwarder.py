"""Copy the logs of all processes to the supervisor's standard error, for `[cluster] log_to_stderr`.

One thread follows the files in log/, and only that thread ever waits for standard error. The files are its queue, which
their rotation limits. They also have what a process prints when it crashes, and are already redacted.

run/stderr-positions records how far each log was copied, so that the next supervisor neither repeats nor omits lines.
"""

from __future__ import annotations

import contextlib
import datetime as dt
import io
import json
import logging
import os
import re
import select
import sys
import threading
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from aurora_mysql.cluster.process.log_file import LogFile
from aurora_mysql.cluster.process.log_follower import LogFollower, LogPosition
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.util.threads import start_thread
from aurora_mysql.util.timers import compute_aligned_delay_s

log = logging.getLogger(__name__)

_POSITIONS_FILE = "stderr-positions"
_STDERR = 2
_INTERVAL_S = 0.5
#: A supervisor that ends waits this long for standard error. The next one copies the remaining lines.
_CLOSE_TIMEOUT_S = 2.0
_MAX_PRINTED_LINES = 256
_MAX_PRINTED_CHARS = 4096
#: Matches the beginning of a line from `LineFormatter`, which already names its process.
_FORMATTED = re.compile(rb"\d{4}-\d\d-\d\dT[\d:.]+Z [A-Z]+ \S+ \S+: ")


@contextlib.contextmanager
def forward_logs(directory: DataDir, *, is_enabled: bool) -> Iterator[None]:
    """Copy the logs during the block, and their last lines after it. The caller holds the supervisor's lock."""
    if not is_enabled:
        (directory.run / _POSITIONS_FILE).unlink(missing_ok=True)  # a later supervisor must not copy this one's lines
        yield
        return
    root = logging.getLogger()
    own_logs = {handler.path: handler.initial_size_bytes for handler in root.handlers if isinstance(handler, LogFile)}
    forwarder = LogForwarder(directory, _STDERR, own_logs)
    with contextlib.ExitStack() as stack:
        for handler in list(root.handlers):
            if isinstance(handler, logging.StreamHandler) and handler.stream is sys.stderr:
                root.removeHandler(handler)  # it would repeat the errors, and could block
                stack.callback(root.addHandler, handler)
        forwarder.start()
        stack.callback(forwarder.close)
        stack.callback(setattr, sys, "stderr", sys.stderr)
        sys.stderr = forwarder.printed
        yield


class PrintedLines(io.TextIOBase):
    """Replaces `sys.stderr`, so that printing never blocks. It keeps the newest lines until they are copied."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._unfinished = ""
        self.lines: deque[str] = deque(maxlen=_MAX_PRINTED_LINES)

    def write(self, text: str) -> int:
        *lines, rest = (self._unfinished + text).split("\n")
        self._unfinished = rest[:_MAX_PRINTED_CHARS]
        self.lines.extend(line[:_MAX_PRINTED_CHARS] for line in lines)
        return len(text)

    def fileno(self) -> int:
        return self._descriptor

    def isatty(self) -> bool:
        return os.isatty(self._descriptor)


class LogForwarder:
    """Copies the logs of `directory` to `descriptor`.

    Without recorded positions, it skips what the logs already have. `first_offsets` overrides that for some of them.
    """

    def __init__(self, directory: DataDir, descriptor: int, first_offsets: Mapping[Path, int]) -> None:
        self._directory = directory
        self._descriptor = descriptor
        self._positions_path = directory.run / _POSITIONS_FILE
        self._followers: dict[str, LogFollower] = {}
        self._stopping = threading.Event()
        self._thread: threading.Thread | None = None
        self._save_lock = threading.Lock()
        #: The activities whose last attempt has failed.
        self._failing: set[str] = set()
        self.printed = PrintedLines(descriptor)
        self._saved = self._load_positions()
        with self._warn_once("list the logs"):
            for name in self._list_names():
                with self._warn_once(f"copy the log of {name} to standard error"):
                    path = directory.log(name)
                    follower = self._followers[name] = LogFollower(path)
                    if self._saved is None:
                        follower.skip_to(first_offsets.get(path, path.stat().st_size))
                    elif name in self._saved:
                        follower.resume(self._saved[name])

    def start(self) -> None:
        self._thread = start_thread(self._run, "log-forwarder")

    def close(self) -> None:
        """Copy the remaining lines, unless standard error is too slow."""
        assert self._thread is not None
        self._stopping.set()
        self._thread.join(_CLOSE_TIMEOUT_S)
        self._save_positions()

    def _run(self) -> None:
        is_final = False
        while not is_final:
            self._save_positions()
            is_final = self._stopping.wait(compute_aligned_delay_s(_INTERVAL_S))
            while self._copy_some(is_final=is_final):
                self._save_positions()
        for follower in self._followers.values():
            follower.close()

    def _copy_some(self, *, is_final: bool) -> bool:
        """Copy a limited part of each log, so that none holds up the others. Return whether more may be waiting."""
        has_more = False
        with self._warn_once("print to standard error"):
            while self.printed.lines:
                self._write(_label("supervisor", self.printed.lines.popleft().encode(errors="replace")))
        with self._warn_once("list the logs"):
            names = self._list_names()
            for name in sorted({*names, *self._followers}):
                with self._warn_once(f"copy the log of {name} to standard error"):
                    if name not in self._followers:
                        self._followers[name] = LogFollower(self._directory.log(name))
                    follower = self._followers[name]
                    if lines := follower.peek_lines(is_final=is_final):
                        self._copy_lines(name, follower, lines)
                        has_more = has_more or is_final or follower.has_complete_line()
                    elif name not in names and follower.is_deleted:
                        self._followers.pop(name).close()
        return has_more

    def _copy_lines(self, name: str, follower: LogFollower, lines: Sequence[bytes]) -> None:
        """Write whole lines, in pieces that a pipe doesn't mix with those of other writers."""
        piece = b""
        consumed_bytes = 0
        for line in lines:
            labelled = _label(name, line.removesuffix(b"\n"))
            if len(piece) + len(labelled) > select.PIPE_BUF:
                self._write(piece)
                follower.advance(consumed_bytes)
                piece = b""
                consumed_bytes = 0
            piece += labelled
            consumed_bytes += len(line)
        self._write(piece)
        follower.advance(consumed_bytes)

    def _write(self, data: bytes) -> None:
        while data:
            try:
                data = data[os.write(self._descriptor, data) :]
            except BlockingIOError:  # the process that shares the descriptor has made it non-blocking
                select.select([], [self._descriptor], [])

    def _list_names(self) -> list[str]:
        return [name.removesuffix(".log") for name in os.listdir(self._directory.logs) if name.endswith(".log")]

    def _load_positions(self) -> dict[str, LogPosition] | None:
        try:
            saved = json.loads(self._positions_path.read_bytes())
            return {
                name: {"offset_bytes": int(position["offset_bytes"]), "checksum": int(position["checksum"])}
                for name, position in saved.items()
            }
        except FileNotFoundError:
            return None
        except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
            log.warning("only new lines are copied to standard error: %s: %s", self._positions_path, error)
            return None

    def _save_positions(self) -> None:
        """Record the positions without a sync, which would compete with commits. A power loss only repeats lines."""
        with self._save_lock, self._warn_once("record which lines were copied to standard error"):
            positions = {name: follower.position for name, follower in self._followers.copy().items()}
            if positions != self._saved:
                temporary = self._positions_path.with_suffix(".tmp")
                temporary.write_text(json.dumps(positions))
                temporary.rename(self._positions_path)
                self._saved = positions

    @contextlib.contextmanager
    def _warn_once(self, activity: str) -> Iterator[None]:
        """Log an OSError of the block, unless the previous attempt has failed too. The next pass tries again."""
        try:
            yield
        except OSError as error:
            if activity not in self._failing:
                log.warning("failed to %s: %s", activity, error)
            self._failing.add(activity)
        else:
            self._failing.discard(activity)


def _label(name: str, line: bytes) -> bytes:
    """Return a whole line that names its process. Text that was printed instead of logged gets the current time."""
    if _FORMATTED.match(line):
        return line + b"\n"
    now = dt.datetime.now(dt.UTC).isoformat(timespec="milliseconds").removesuffix("+00:00")
    return f"{now}Z OUTPUT {name}: ".encode(errors="replace") + line + b"\n"
