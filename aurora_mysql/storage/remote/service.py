"""The request handler of a machine's storage service: copies, leases, chunks, and the GC lock and pins."""

from __future__ import annotations

import itertools
import logging
import shutil
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path, PurePosixPath

from aurora_mysql.errors import StorageError
from aurora_mysql.network.roster import ZONES
from aurora_mysql.storage.chunks.blob_store import BACKUP_PREFIXES, LocalBlobStore
from aurora_mysql.storage.chunks.gc_lock import LocalGcLock, LockKind
from aurora_mysql.storage.chunks.manifest import decode_manifest, encode_manifest
from aurora_mysql.storage.remote import wire
from aurora_mysql.storage.remote.blob_store import NAMES_PER_PAGE
from aurora_mysql.storage.remote.copy_service import CopyService
from aurora_mysql.storage.remote.disk_appender import DiskAppender
from aurora_mysql.storage.remote.locator import get_locator
from aurora_mysql.storage.remote.methods import BlobRpc, JournalSettings, StorageRpc
from aurora_mysql.util import path_checks
from aurora_mysql.util.durable_files import make_directory, sync_directory

log = logging.getLogger(__name__)

#: The directories of a zone other than its copies and keyrings.
_ZONE_DIRECTORIES = (*BACKUP_PREFIXES, "location")


class StorageHandler:
    """Handles the requests of one connection. Its locks, pins and scrubs end with the connection."""

    def __init__(self, root: Path, copies: CopyService) -> None:
        self._root, self._copies = root, copies
        self._scrubs: dict[str, Iterator[int]] = {}
        self._resources, self._gc_lock = ExitStack(), LocalGcLock(root / "volume")
        #: Set once the connection is an append stream.
        self.appender: DiskAppender | None = None
        self._methods = dict(
            [
                StorageRpc.copy.bind(partial(copies.serve, self._scrubs)),
                StorageRpc.place.bind(self._serve_blob),
                StorageRpc.stream.bind(self._begin_stream),
                StorageRpc.attest.bind(copies.attest),
                StorageRpc.lease.bind(copies.lease),
                StorageRpc.resign.bind(copies.resign),
                StorageRpc.lock.bind(self._lock),
                StorageRpc.pin.bind(self._pin),
                StorageRpc.pins.bind(self._list_pins),
                StorageRpc.holds.bind(lambda: None),
                StorageRpc.discard.bind(self._discard),
            ]
        )

    def handle(self, request: bytes) -> bytes:
        try:
            method, arguments = wire.unpack(request)
            if method not in self._methods:
                raise StorageError(f"this release knows no request {method!r}")
            return wire.encode_result(self._methods[method](*arguments))
        except (OSError, StorageError) as error:
            return wire.encode_error(error)
        except Exception as error:
            log.exception("a request has failed")
            return wire.encode_error(StorageError(f"the storage service has failed: {error!r}"))

    def close(self) -> None:
        self._resources.close()
        self._scrubs.clear()
        self._methods.clear()  # they refer to this object

    def _begin_stream(self, settings: JournalSettings) -> None:
        self.appender = DiskAppender(self._copies.find_appender, settings)
        self._resources.callback(self.appender.release_journal)

    def _lock(self, kind: LockKind) -> None:
        self._resources.enter_context(self._gc_lock.lock(kind))

    def _pin(self, manifest: bytes) -> None:
        self._resources.enter_context(self._gc_lock.pin(decode_manifest(manifest, "a pin")))

    def _list_pins(self) -> list[bytes]:
        return [encode_manifest(state) for state in self._gc_lock.pins()]

    def _serve_blob(self, zone: str, method: str, *arguments: object) -> object:
        name = arguments[0]
        parts = PurePosixPath(name).parts if isinstance(name, str) else ()
        if zone not in ZONES or not parts or parts[0] not in (*_ZONE_DIRECTORIES, "keyrings") or ".." in parts:
            raise StorageError(f"{zone}/{name} is not a valid object name")
        return _BLOB_METHODS[method](LocalBlobStore(self._root / "volume" / zone), *arguments)

    def _discard(self, moves: int, member_ids: Sequence[int], below_id: int) -> None:
        """Delete replaced copies (ids below `below_id` and not in `member_ids`) and the data of moved zones.

        `moves` must match the local roster, so that both sides agree on who owns each zone.
        """
        node_dir = get_locator(self._root).node_dir
        roster = node_dir.roster
        if roster.moves != moves:
            raise StorageError(f"{node_dir.name} has a different node list")
        for zone in ZONES:
            for path in (self._root / "volume" / zone).glob("copy-*"):
                number = path.name.removeprefix("copy-")
                if number.isdigit() and int(number) < below_id and int(number) not in member_ids:
                    self._copies.release(str(path.relative_to(self._root)))
                    _keep_discarded(path)
                    _remove_tree(path)
            for kind in () if roster.zone_owner(zone).name == node_dir.name else _ZONE_DIRECTORIES:
                _remove_tree(self._root / "volume" / zone / kind)


def _keep_discarded(copy_dir: Path) -> None:
    """Move the segments of lost commits out of a replaced copy, because its successor doesn't have them."""
    target = copy_dir.with_name(f"replaced-{copy_dir.name}")
    for path in () if path_checks.is_symlink(copy_dir) else list(copy_dir.glob("discarded-*")):
        make_directory(target)
        path.rename(target / path.name)
        sync_directory(target)
        log.warning("the discarded commits of a replaced copy are kept in %s", target / path.name)


def _remove_tree(path: Path) -> None:
    if path_checks.is_symlink(path):
        path.unlink()
    elif path_checks.exists(path):
        shutil.rmtree(path)


def _list_page(store: LocalBlobStore, prefix: str, after: str) -> list[str]:
    return list(itertools.islice(store.list_names(prefix, after), NAMES_PER_PAGE))


_BLOB_METHODS = dict(
    [
        BlobRpc.read.bind_unbound(LocalBlobStore.read),
        BlobRpc.read_range.bind_unbound(LocalBlobStore.read_range),
        BlobRpc.has.bind_unbound(LocalBlobStore.has),
        BlobRpc.write.bind_unbound(LocalBlobStore.write),
        BlobRpc.remove.bind_unbound(LocalBlobStore.remove),
        BlobRpc.names.bind_unbound(_list_page),
    ]
)
