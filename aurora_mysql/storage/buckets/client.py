"""An asynchronous client for one bucket. Requests run on obstore's own threads, and can be cancelled."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import TypedDict

from aurora_mysql.storage.buckets.access import BucketAccess
from aurora_mysql.storage.object_client.client import BucketClient
from aurora_mysql.storage.object_client.credentials import decode_text
from aurora_mysql.storage.object_client.exact_listing import StoredObject
from aurora_mysql.storage.object_client.failures import BucketError

#: The size of a ranged read and of a piece of an upload. S3 takes 10,000 pieces of at least 5 MiB.
TRANSFER_BYTES = 8 << 20
_UPLOADS_IN_FLIGHT = 2
#: An upload reads no more than this before it learns the result of its first piece.
_REPLAY_BYTES = (_UPLOADS_IN_FLIGHT + 2) * TRANSFER_BYTES


class _ObjectMeta(TypedDict):
    """These are the keys that this module uses of obstore's description of an object."""

    path: str
    size: int
    e_tag: str | None


class _ReplayableStream:
    """The blocks of an upload, which can be read again until `_REPLAY_BYTES` of them have been read."""

    def __init__(self, source: AsyncIterator[bytes]) -> None:
        self._source = source
        self._kept: list[bytes] = []
        self._read_bytes = 0
        self.can_replay = True

    async def read(self) -> AsyncIterator[bytes]:
        for block in self._kept:
            yield block
        try:
            async for block in self._source:
                if self._read_bytes > _REPLAY_BYTES:
                    self._kept, self.can_replay = [], False
                else:
                    self._kept.append(block)
                    self._read_bytes += len(block)
                yield block
        except Exception:
            self.can_replay = False  # the source would now just end, and the upload would store its beginning
            raise


class Bucket:
    """The objects of one bucket. Every method raises OSError if the service fails.

    The constructor blocks, so call it in a thread. It raises ConfigError, or OSError if the secret key is unreadable.
    With `kms_key`, the service encrypts new objects with that key (SSE-KMS).
    """

    def __init__(self, access: BucketAccess, name: str, *, kms_key: str = "") -> None:
        settings = {"endpoint": access.endpoint, "region": access.region}
        if access.access_key_id:
            secret = decode_text(Path(access.secret_key_file).read_bytes()).strip()
            settings |= {"access_key_id": access.access_key_id, "secret_access_key": secret}
        if kms_key:
            settings |= {"aws_server_side_encryption": "aws:kms", "aws_sse_kms_key_id": kms_key}
        self._url = f"s3://{name}"
        self._client = BucketClient(self._url, settings, allow_http=access.allow_http, ca=access.ca)
        self._obstore = self._client.obstore

    async def find(self, key: str) -> StoredObject | None:
        """Return the object, or None if it does not exist in a bucket that does."""
        # The response to HEAD has no body, so only a GET can tell whether the object or the bucket is missing.
        action = f"looking for {self._url}/{key}"
        try:
            with self._client.request(action) as store:
                return _describe(await self._obstore.head_async(store, key))
        except BucketError as error:
            if not error.is_missing_object:
                raise
        try:
            with self._client.request(action) as store:
                return _describe((await self._obstore.get_async(store, key)).meta)
        except BucketError as error:
            if not error.is_missing_object:
                raise
        return None

    async def list_objects(self, prefix: str, limit: int) -> list[StoredObject]:
        """Return the first `limit` objects whose keys begin with `prefix`, in the order of their keys.

        They may include keys such as ``a//b``, which :meth:`read` refuses.
        """
        action = f"listing {self._url}/{prefix}"
        try:
            return await self._list_folder(prefix, limit, action)
        except BucketError as error:
            if not error.is_invalid_key:
                raise
        found: list[StoredObject] = []
        pages = self._client.list_exactly(prefix, "", action)
        while len(found) < limit and (page := await asyncio.to_thread(next, pages, None)) is not None:
            found += page
        return found[:limit]

    async def _list_folder(self, prefix: str, limit: int, action: str) -> list[StoredObject]:
        # obstore lists whole folders, so start just before the prefix and stop behind it.
        folder, _, name = prefix.rpartition("/")
        offset = prefix[:-1] if name[:-1].strip(".") else None
        found: list[StoredObject] = []
        with self._client.request(action) as store:
            async for batch in self._obstore.list(store, folder or None, offset=offset, chunk_size=1000):
                found += [_describe(entry) for entry in batch if entry["path"].startswith(prefix)]
                if len(found) >= limit or (batch and batch[-1]["path"][: len(prefix)] > prefix):
                    break
        return found[:limit]

    async def read(self, stored: StoredObject, start: int) -> bytes:
        """Return up to `TRANSFER_BYTES` from the offset `start`. This fails if the object was replaced meanwhile."""
        options: dict[str, object] = {"range": (start, min(start + TRANSFER_BYTES, stored.size_bytes))}
        if stored.etag:
            options["if_match"] = stored.etag
        with self._client.request(f"reading {self._url}/{stored.key}") as store:
            response = await self._obstore.get_async(store, stored.key, options=options)
            return bytes(await response.bytes_async())

    async def write(self, key: str, data: bytes | AsyncIterator[bytes]) -> None:
        """Create or replace an object. If the iterator raises, the upload is aborted and the object is unchanged."""
        source = data if isinstance(data, bytes) else _ReplayableStream(data)

        async def put(has_checksums: bool) -> None:
            content = source if isinstance(source, bytes) else source.read()
            with self._client.request(f"writing {self._url}/{key}", has_checksums=has_checksums) as store:
                await self._obstore.put_async(
                    store, key, content, chunk_size=TRANSFER_BYTES, max_concurrency=_UPLOADS_IN_FLIGHT
                )

        has_checksums = self._client.needs_checksums
        try:
            await put(has_checksums)
        except BucketError as error:
            can_replay = isinstance(source, bytes) or source.can_replay
            if has_checksums or not can_replay or not self._client.may_need_checksums(error):
                raise
            await put(True)
            self._client.keep_sending_checksums()

    async def remove(self, key: str) -> None:
        with self._client.request(f"removing {self._url}/{key}") as store:
            await self._obstore.delete_async(store, key)


def _describe(entry: _ObjectMeta) -> StoredObject:
    return StoredObject(entry["path"], entry["size"], entry["e_tag"])
