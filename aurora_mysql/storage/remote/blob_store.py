"""The client for a zone's chunks and manifests on another machine."""

from __future__ import annotations

from collections.abc import Iterator

from aurora_mysql.storage.chunks.blob_store import BlobStore
from aurora_mysql.storage.remote.methods import BlobRpc, address_zone
from aurora_mysql.storage.remote.wire import Link, call_remote

#: The maximum number of names in one response.
NAMES_PER_PAGE = 100_000


class RemoteBlobStore:
    """A blob store whose operations are requests to another machine's storage service."""

    concurrency = 4

    def __init__(self, zone: str, machine: str, link: Link) -> None:
        self._zone, self._machine, self._link = zone, machine, link

    def __str__(self) -> str:
        return f"{self._zone} on {self._machine}"

    def read(self, name: str) -> bytes | None:
        return call_remote(self._link, address_zone(self._zone, BlobRpc.read(name)))

    def read_range(self, name: str, offset: int, size_bytes: int) -> bytes | None:
        return call_remote(self._link, address_zone(self._zone, BlobRpc.read_range(name, offset, size_bytes)))

    def has(self, name: str) -> bool:
        return call_remote(self._link, address_zone(self._zone, BlobRpc.has(name)))

    def write(self, name: str, data: bytes) -> None:
        call_remote(self._link, address_zone(self._zone, BlobRpc.write(name, data)))

    def remove(self, name: str) -> None:
        call_remote(self._link, address_zone(self._zone, BlobRpc.remove(name)))

    def list_names(self, prefix: str, after: str = "") -> Iterator[str]:
        while True:
            names = call_remote(self._link, address_zone(self._zone, BlobRpc.names(prefix, after)))
            yield from names
            if len(names) < NAMES_PER_PAGE:
                return
            after = names[-1]

    def share(self, other: BlobStore, name: str) -> bool:
        return False

    def sync_shared(self, prefix: str) -> None:
        """Do nothing: a remote store never shares objects."""
