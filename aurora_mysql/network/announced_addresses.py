"""The IP addresses that other machines have announced on authenticated connections.

A name server may keep a restarted container's old address for minutes. The gateway therefore stores what each machine
says about itself, and all processes prefer that for a while. A wrong entry only costs a connection attempt, because
the certificate identifies the machine.
"""

from __future__ import annotations

import json
import logging
import time
from pathlib import Path

from aurora_mysql.network.addresses import is_ip_address

log = logging.getLogger(__name__)

#: After this time, the name servers' caches are assumed to have expired.
_LIFETIME_S = 300.0


class AnnouncedAddresses:
    """Any process may read the file at `path`. Only the gateway changes it."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def find(self, host_name: str) -> str:
        """Return the announced address, or an empty string."""
        return self._read().get(host_name, ("", 0.0))[0]

    def record(self, host_name: str, address: str) -> None:
        entries = self._read()
        if is_ip_address(address) and not is_ip_address(host_name) and self.find(host_name) != address:
            self._write({**entries, host_name: (address, time.time())})

    def clear(self) -> None:
        """Forget all entries. While this machine was down, the others may have moved unnoticed."""
        if self._read():
            self._write({})

    def _read(self) -> dict[str, tuple[str, float]]:
        try:
            entries = json.loads(self._path.read_bytes())
        except FileNotFoundError:
            return {}
        except (OSError, ValueError) as error:  # the file isn't synced, so a crash may have damaged it
            log.debug("ignoring the announced addresses: %s", error)
            return {}
        now_s = time.time()
        return {name: (address, at_s) for name, (address, at_s) in entries.items() if abs(now_s - at_s) < _LIFETIME_S}

    def _write(self, entries: dict[str, tuple[str, float]]) -> None:
        temporary = self._path.with_suffix(".tmp")
        try:
            temporary.write_text(json.dumps(entries))
            temporary.replace(self._path)
        except OSError as error:
            log.warning("other machines are found only through DNS, since their addresses can't be stored: %s", error)
