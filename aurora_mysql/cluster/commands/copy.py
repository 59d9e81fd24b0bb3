"""The `copy` command, which replaces one of the six storage copies while the cluster runs."""

from __future__ import annotations

import argparse
import contextlib
import sys
import time
from collections.abc import Callable
from pathlib import Path

from aurora_mysql.cluster.commands.subcommands import CallSupervisor, RunCommand, add_action
from aurora_mysql.cluster.process.instance_rpc import WriterRpc
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc

AddCommand = Callable[[str, RunCommand, str], argparse.ArgumentParser]
_POLL_S = 0.2


class CopyCommands:
    """The `copy` command. `call_supervisor` sends a request to the supervisor."""

    def __init__(self, call_supervisor: CallSupervisor) -> None:
        self._call_supervisor = call_supervisor

    def add_to(self, command: AddCommand) -> None:
        copy = command("copy", self._run, "Replace one of the six storage copies while the cluster is running.")
        actions = copy.add_subparsers(dest="action", required=True, metavar="ACTION")

        def action(name: str, text: str) -> argparse.ArgumentParser:
            return add_action(actions, name, text)

        replace = action("replace", "Build a new storage copy in DIR, then retire COPY.")
        replace.add_argument("copy", type=int, metavar="COPY", help="number of the copy to replace (see `status`)")
        replace.add_argument("--path", type=Path, required=True, metavar="DIR", help="an empty or new directory")
        replace.add_argument("--zone", metavar="AZ", help="availability zone of the new copy (default: that of COPY)")
        replace.add_argument("--no-wait", action="store_true", help="don't wait for the replacement to finish")
        action("cancel", "Cancel the replacement and keep the old copy.")

    def _run(self, options: argparse.Namespace) -> int:
        if options.action == "cancel":
            print(f"copy {self._call_supervisor(options, WriterRpc.copy_cancel())['copy']} stays")
            return 0
        path = options.path.absolute()
        answer = self._call_supervisor(
            options, WriterRpc.copy_replace(copy=options.copy, path=str(path), az=options.zone)
        )
        new_id = answer["copy"]
        print(f"copy {options.copy} is being replaced by copy {new_id} in {path}", flush=True)
        if options.no_wait:
            return 0
        self._wait_for_replacement(options, new_id)
        print(f"copy {new_id} has replaced copy {options.copy}; {answer['old_path']} is no longer needed")
        return 0

    def _wait_for_replacement(self, options: argparse.Namespace, new_id: int) -> None:
        """Print progress until the replacement has finished. Polling continues through failovers."""
        last_line = ""
        while True:
            volume = None
            with contextlib.suppress(ControlError):
                volume = self._call_supervisor(options, SupervisorRpc.status())["volume"]
            if volume is not None:
                copies = {copy["id"]: copy for copy in volume["copies"]}
                if new_id in copies and options.copy not in copies:
                    return
                if not volume["membership"]["change"] and new_id not in copies and options.copy in copies and last_line:
                    raise ControlError(f"the replacement was cancelled: copy {options.copy} stays")
                if new_id in copies:
                    line = f"copy {new_id}: {copies[new_id]['state']}, {copies[new_id]['filled_percent']:g}% filled"
                    if line != last_line:
                        print(line, file=sys.stderr, flush=True)
                        last_line = line
            time.sleep(_POLL_S)
