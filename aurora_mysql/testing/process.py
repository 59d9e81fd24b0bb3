"""Run `aurora-mysql start` in a temporary directory, and other commands against that cluster."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from aurora_mysql.testing import watchdog

_CLI = (sys.executable, "-P", "-m", "aurora_mysql")
_LOG_TAIL_LINES = 20
_MAX_POLL_INTERVAL_S = 0.05


class ClusterError(RuntimeError):
    """A temporary cluster is not running, a command failed, or an operation timed out."""


def wait_until(condition: Callable[[], bool], timeout_s: float, description: str) -> None:
    """Poll `condition` with exponential backoff. Raise ClusterError if it is still false after `timeout_s`."""
    deadline_s, interval_s = time.monotonic() + timeout_s, 0.001
    while not condition():
        if time.monotonic() > deadline_s:
            raise ClusterError(f"timed out after {timeout_s:g} s waiting for {description}")
        time.sleep(interval_s)
        interval_s = min(2 * interval_s, _MAX_POLL_INTERVAL_S)


class ClusterProcess:
    """The processes and files of one cluster. The constructor starts them, and :meth:`close` removes them."""

    def __init__(
        self, *, start_options: Sequence[str], config: str, admin_password: str, parent_dir: Path | None
    ) -> None:
        self._directory = Path(tempfile.mkdtemp(prefix="aurora-mysql-", dir=parent_dir)).resolve()
        self.data_dir = self._directory / "data"
        self._output_path = self._directory / "start.log"
        config_path = self._directory / "cluster.toml"
        # --config is always passed, because the default is a file in the application's working directory.
        self._options = ("--config", str(config_path), "--data-dir", str(self.data_dir))
        # Variables that are meant for a real cluster, such as a join token, must not reach this one.
        self._environment = {name: value for name, value in os.environ.items() if not name.startswith("AURORA_MYSQL_")}
        self._environment["AURORA_MYSQL_MANAGER"] = "off"
        self._environment.pop("NOTIFY_SOCKET", None)
        self._environment["AURORA_MYSQL_ADMIN_PASSWORD"] = admin_password
        start = (*_CLI, "start", *self._options, "--port", "0", "--reader-port", "0", *start_options)
        try:
            config_path.write_text(config, encoding="utf-8")
            with self._output_path.open("ab") as output:
                self._watchdog = subprocess.Popen(
                    [sys.executable, "-I", watchdog.__file__, str(os.getpid()), str(self._directory), *start],
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                    env=self._environment,
                    # The watchdog must survive a signal to the test runner's whole process group.
                    start_new_session=True,
                )
        except BaseException:
            shutil.rmtree(self._directory)
            raise

    def wait_until_ready(self, timeout_s: float) -> None:
        """Wait until the cluster accepts connections. Raise ClusterError, with the end of its logs, if it doesn't."""
        try:
            wait_until(self._is_ready, timeout_s, "the cluster to start")
        except ClusterError as error:
            raise ClusterError(f"{error}\n{self._read_log_tails()}") from None

    def _is_ready(self) -> bool:
        output = self._output_path.read_text(errors="replace")
        if watchdog.EXIT_MESSAGE in output or self._watchdog.poll() is not None:
            reasons = re.findall(r"^aurora-mysql: (?!warning: )(.*)", output, re.MULTILINE)
            raise ClusterError(": ".join(["the cluster failed to start", *reasons[-1:]]))
        return "ready" in output.splitlines()

    def _read_log_tails(self) -> str:
        lines = []
        for path in (self._output_path, *sorted(self.data_dir.glob("log/*.log"))):
            lines += [f"--- {path.name}", *path.read_text(errors="replace").splitlines()[-_LOG_TAIL_LINES:]]
        return "\n".join(lines)

    def run(self, arguments: tuple[str, ...], timeout_s: float) -> str:
        """Run an `aurora-mysql` command on this cluster and return its output. Raise ClusterError if it fails."""
        name = " ".join(("aurora-mysql", *arguments))
        # Arguments after "--" belong to another program, such as the mysql client.
        end = arguments.index("--") if "--" in arguments else len(arguments)
        try:
            done = subprocess.run(
                [*_CLI, *arguments[:end], *self._options, *arguments[end:]],
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                env=self._environment,
                timeout=timeout_s,
            )
        except subprocess.TimeoutExpired:
            raise ClusterError(f"`{name}` timed out after {timeout_s:g} s") from None
        if done.returncode:
            raise ClusterError(f"`{name}` exited with code {done.returncode}: {(done.stderr or done.stdout).strip()}")
        return done.stdout

    def close(self) -> None:
        """Kill all processes and delete the directory. The data is disposable, so there is no graceful shutdown."""
        self._watchdog.terminate()
        self._watchdog.wait()
        if self._directory.exists():  # the watchdog was stopped before it had started anything
            shutil.rmtree(self._directory)
