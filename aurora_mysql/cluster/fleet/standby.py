"""Load a sidecar's replacement while the sidecar still serves.

Python needs from half a second to several seconds to import a sidecar's modules. That is longer than the writer's lease
lasts without a quorum of storage services, and than the other machines wait for a gateway.

The standby process gets a socket as its standard input. It sends one byte when it has loaded, and serves once it
receives one. If the socket closes first, as when the supervisor exits, the standby process exits too.
"""

from __future__ import annotations

import asyncio
import os
import socket
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from aurora_mysql.cluster.process.rpc import ControlError

STANDBY_OPTION = "--standby"
_LOAD_TIMEOUT_S = 120.0


class Standby:
    """The supervisor's handle on a standby process. The constructor starts the process, and raises OSError."""

    def __init__(self, command: Sequence[str], log_path: Path) -> None:
        self._log_path = log_path
        self._socket, theirs = socket.socketpair()
        with theirs, log_path.open("ab") as log_file:
            self.child = subprocess.Popen(
                [*command, STANDBY_OPTION],
                stdin=theirs.fileno(),
                stdout=log_file,
                stderr=log_file,
                start_new_session=True,
            )
        self._socket.setblocking(False)

    async def wait_until_loaded(self) -> None:
        """Raise ControlError if the process exits or takes too long."""
        try:
            async with asyncio.timeout(_LOAD_TIMEOUT_S):
                is_loaded = bool(await asyncio.get_running_loop().sock_recv(self._socket, 1))
        except OSError as error:
            raise ControlError(f"the new process did not load ({error!r}); see {self._log_path}") from None
        if not is_loaded:
            raise ControlError(f"the new process exited while it loaded; see {self._log_path}")

    def activate(self) -> None:
        """Make the process serve. Raises OSError if it has exited."""
        with self._socket:
            self._socket.send(b"1")

    def discard(self) -> None:
        self._socket.close()
        self.child.kill()


def wait_for_activation() -> bool:
    """Report that this standby process has loaded, and block. Return False if the supervisor has discarded it."""
    os.write(sys.stdin.fileno(), b"1")
    return bool(os.read(sys.stdin.fileno(), 1))
