"""The garbage collection lock and pins of a multi-machine cluster.

The local lock (chunks/gc_lock.py) is taken on the owners of a majority of zones. Each is held by a connection to that
machine's storage service, and is released when the connection closes.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager

from aurora_mysql.errors import StorageError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.storage.chunks.gc_lock import LockKind
from aurora_mysql.storage.chunks.index import ReadIndex, refuse_read
from aurora_mysql.storage.chunks.manifest import Checkpoint, decode_manifest, encode_manifest
from aurora_mysql.storage.remote.methods import Call, StorageRpc
from aurora_mysql.storage.remote.wire import (
    Connection,
    Link,
    call_remote,
    call_with_timeout,
)

log = logging.getLogger(__name__)


class DistributedGcLock:
    """The distributed form of `LocalGcLock`. Methods raise StorageError without a majority of zones."""

    def __init__(self, node_dir: NodeDirectory, link: Callable[[str], Link]) -> None:
        self._node_dir, self._link = node_dir, link

    @contextmanager
    def lock(self, kind: LockKind) -> Iterator[Callable[[], None]]:
        with self._acquire(StorageRpc.lock(kind)) as connections:
            yield lambda: self._check(connections)

    @contextmanager
    def pin(self, state: Checkpoint) -> Iterator[None]:
        with self._acquire(StorageRpc.pin(encode_manifest(state))):
            yield

    def pins(self, read_index: ReadIndex = refuse_read) -> list[Checkpoint]:
        by_machine = {}
        for machine in self._node_dir.roster.zone_owners():
            try:
                by_machine[machine.name] = call_remote(self._link(machine.name), StorageRpc.pins())
            except OSError as error:
                log.debug("the pins on %s are not known: %s", machine.name, error)
        self._require_majority(list(by_machine))
        return [
            decode_manifest(pin, f"a pin on {name}", read_index) for name, pins in by_machine.items() for pin in pins
        ]

    @contextmanager
    def _acquire(self, request: Call[None]) -> Iterator[dict[str, Connection]]:
        with ExitStack() as stack:
            connections = {}
            # A fixed lock order prevents deadlocks.
            for name in sorted(machine.name for machine in self._node_dir.roster.zone_owners()):
                try:
                    connection = stack.enter_context(closing(self._link(name).connect()))
                    call_with_timeout(connection, request, None)
                    connections[name] = connection
                except OSError as error:
                    log.debug("failed to lock or pin on %s: %s", name, error)
            self._require_majority(list(connections))
            yield connections

    def _check(self, connections: dict[str, Connection]) -> None:
        for name, connection in list(connections.items()):
            try:
                call_remote(connection, StorageRpc.holds())
            except OSError as error:
                log.info("the lock on %s is lost: %s", name, error)
                del connections[name]
        self._require_majority(list(connections))

    def _require_majority(self, names: list[str]) -> None:
        if not self._node_dir.roster.is_majority(names):
            raise StorageError(f"checkpoints need the machines of two zones; there is {', '.join(names) or 'none'}")
