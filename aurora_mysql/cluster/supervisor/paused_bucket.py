"""Check the bucket of a paused cluster, and keep the backup's status current.

Each check is a short process (`bucket_check_main.py`), so that the paused cluster doesn't load the bucket's client.
"""

from __future__ import annotations

import asyncio
import json
import logging
import subprocess
import time
from typing import TypedDict

from aurora_mysql.cluster.process.paused_state import PausedState
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.subprocesses import module_command

log = logging.getLogger(__name__)

_MODULE = "aurora_mysql.cluster.supervisor.bucket_check_main"
_FULL_INTERVAL_S = 86_400.0
_RETRY_S = 45.0
_TIMEOUT_S = 1800.0


class CheckResult(TypedDict):
    """This is the output of a check that began at `time`. With a `failure`, the bucket's content is unknown."""

    time: str
    losses: list[str]
    failure: str


class PausedBucketMonitor:
    """Runs the checks, and writes their results into the status of `state`."""

    def __init__(self, state: PausedState) -> None:
        self._state = state
        self._process: subprocess.Popen[bytes] | None = None

    async def wait_for_loss(self) -> str | None:
        """Return a loss for which the cluster has not resumed yet, or None at once if it has no bucket."""
        state = self._state
        volume = state.status["volume"]
        if volume is None or (archive := volume.get("archive")) is None or not archive["url"]:
            return None
        archive["lag_s"] = 0.0
        writer_problems = archive.get("problems", [])
        full_due_s = 0.0
        has_failed = False
        while True:
            await asyncio.sleep(min(_RETRY_S, state.bucket_interval_s) if has_failed else state.bucket_interval_s)
            is_full = time.monotonic() >= full_due_s
            result = await self._check(volume["vdl"], is_full)
            if result["failure"]:
                problem = f"the bucket can't be checked: {result['failure']}"
                if has_failed:  # one failed check doesn't change the health
                    archive["problems"] = [*(writer_problems or state.bucket_losses), problem]
                else:
                    log.warning("%s", problem)
                has_failed = True
                continue
            has_failed = False
            new = [loss for loss in result["losses"] if loss not in state.bucket_losses]
            if is_full or new:
                full_due_s = time.monotonic() + _FULL_INTERVAL_S
                state.bucket_losses = result["losses"]
            archive["problems"] = writer_problems or state.bucket_losses
            if new:
                return new[0]
            if not archive["problems"]:
                archive["complete_until"] = result["time"]

    async def _check(self, vdl: Lsn, is_full: bool) -> CheckResult:
        command = module_command(_MODULE, self._state.data_dir, str(vdl), *(["--full"] if is_full else []))
        try:
            process = self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
            output, _ = await asyncio.to_thread(process.communicate, timeout=_TIMEOUT_S)
            if not process.returncode:
                result: CheckResult = json.loads(output)
                return result
            failure = f"the check ended with status {process.returncode}"
        except subprocess.TimeoutExpired:
            failure = f"the check took over {_TIMEOUT_S:.0f} s"
        except (OSError, ValueError, RuntimeError) as error:  # RuntimeError means that no thread can start
            failure = str(error)
        finally:
            self.stop()
        return {"time": "", "losses": [], "failure": failure}

    def stop(self) -> None:
        """End a running check, which the next program of this process would not know of."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            self._process = None
