"""A bucket in memory that counts its requests, and fails those that a test chooses."""

from __future__ import annotations

import errno
from collections import Counter
from collections.abc import Callable, Iterator

from aurora_mysql.storage.chunks.object_store import ObjectStore

#: S3 returns this many names for each request of a listing.
PAGE_NAMES = 1000
KINDS = ("GET", "HEAD", "PUT", "DELETE", "LIST")
REFUSED, TIMED_OUT = "refused", "timed out"


class FaultyBucket(ObjectStore):
    """The requests of an object store, served from the dictionary `objects`.

    Attributes:
        choose_fault: given a request's kind and name, returns REFUSED for a request that has no effect, TIMED_OUT for
            one that fails after it has taken effect, and otherwise "".
    """

    concurrency = 1

    def __init__(self, url: str = "s3://bucket/path") -> None:
        self._url = url
        self.objects: dict[str, bytes] = {}
        self.requests: Counter[str] = Counter()
        self.downloaded_bytes = self.uploaded_bytes = 0
        self.choose_fault: Callable[[str, str], str] = lambda kind, name: ""

    def refuse(self, *kinds: str, prefix: str = "") -> None:
        """Refuse the requests of these kinds for the names that begin with `prefix`, and serve all others."""
        self.choose_fault = lambda kind, name: REFUSED if kind in kinds and name.startswith(prefix) else ""

    def _request(self, kind, name, work):
        self.requests[kind] += 1
        fault = self.choose_fault(kind, name)
        result = None if fault == REFUSED else work()
        if fault:
            raise OSError(errno.EIO, f"{kind} {fault}")
        return result

    def read(self, name: str) -> bytes | None:
        data = self._request("GET", name, lambda: self.objects.get(name))
        self.downloaded_bytes += len(data or b"")
        return data

    def read_range(self, name: str, offset: int, size_bytes: int) -> bytes | None:
        data = self._request("GET", name, lambda: self.objects.get(name))
        data = None if data is None else data[offset : offset + size_bytes]
        self.downloaded_bytes += len(data or b"")
        return data

    def has(self, name: str) -> bool:
        return self._request("HEAD", name, lambda: name in self.objects)

    def write(self, name: str, data: bytes) -> None:
        self.uploaded_bytes += len(data)
        self._request("PUT", name, lambda: self.objects.update({name: bytes(data)}))

    def create(self, name: str, data: bytes) -> bool:
        return self._request("PUT", name, lambda: self.objects.setdefault(name, data) == data)

    def remove(self, name: str) -> None:
        self._request("DELETE", name, lambda: self.objects.pop(name, None))

    def list_names(self, prefix: str, after: str = "") -> Iterator[str]:
        def list_page() -> list[str]:
            start = f"{prefix}/" if prefix else ""
            return sorted(name for name in list(self.objects) if name.startswith(start) and name > after)[:PAGE_NAMES]

        while True:
            page = self._request("LIST", prefix, list_page)
            yield from page
            if len(page) < PAGE_NAMES:
                return
            after = page[-1]

    def share(self, other, name: str) -> bool:
        return False
