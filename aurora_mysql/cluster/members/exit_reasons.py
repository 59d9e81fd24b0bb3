"""Find out from its log why a process has exited, and count how often it has done so for the same reason."""

from __future__ import annotations

import os
import re
import signal
from pathlib import Path

#: The exit code of a process that lacks something which may return: a quorum, a bucket, another machine or a key.
EXIT_WAITING = os.EX_TEMPFAIL
_TAIL_BYTES = 64 << 10
_MAX_REASON_CHARS = 500
#: Matches the message of an error as `LineFormatter` writes it, without its traceback.
_LOGGED_ERROR = re.compile(r"^\S+Z (?:ERROR|CRITICAL) \S+ \S+: (.*?)(?: \| |$)", re.MULTILINE)
#: Matches the exception of a traceback that Python has printed before logging was set up.
_PRINTED_ERROR = re.compile(r"^Traceback .*\n(?: .*\n)+(.+)", re.MULTILINE)
_NUMBER = re.compile(r"0x[0-9a-f]+|\d+")


def describe_exit(code: int | None, output: str) -> str:
    """Return one line that says why a process has exited. `output` is the end of what it has logged."""
    if code is not None and code < 0:
        return f"it was ended by signal {-code} ({signal.strsignal(-code)})"
    errors: list[str] = _LOGGED_ERROR.findall(output) or _PRINTED_ERROR.findall(output)
    return errors[-1][:_MAX_REASON_CHARS] if errors else f"it has logged no error, and its exit code is {code}"


class FailureHistory:
    """The failures of one instance, or of the router.

    Attributes:
        reason: the reason for the last failure.
        repeats: how many failures in a row had that reason, apart from numbers such as pids and ports.
    """

    def __init__(self, log_path: Path) -> None:
        self.log_path = log_path
        self.reason = ""
        self.repeats = 0
        self._log_offset = 0

    def note_start(self) -> None:
        """Remember where the log ends, so that an earlier process's error is not taken for the next one's."""
        try:
            self._log_offset = self.log_path.stat().st_size
        except OSError:
            self._log_offset = 0

    def note_exit(self, code: int | None) -> None:
        try:
            self.note_failure(describe_exit(code, self._read_output()))
        except OSError as error:
            self.note_failure(f"its exit code is {code}, and its log can't be read: {error.strerror}")
        if code in (0, EXIT_WAITING):
            self.repeats = 0

    def note_failure(self, reason: str) -> None:
        is_same = _NUMBER.sub("", reason) == _NUMBER.sub("", self.reason)
        self.repeats = self.repeats + 1 if is_same else 1
        self.reason = reason

    def _read_output(self) -> str:
        with self.log_path.open("rb") as file:
            size_bytes = file.seek(0, os.SEEK_END)
            is_rotated = size_bytes < self._log_offset
            file.seek(max(0 if is_rotated else self._log_offset, size_bytes - _TAIL_BYTES))
            return file.read(_TAIL_BYTES).decode(errors="replace")
