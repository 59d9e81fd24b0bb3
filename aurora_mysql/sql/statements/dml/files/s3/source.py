"""The objects that LOAD DATA FROM S3 reads: one file, all with a prefix, or those in a manifest."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from dataclasses import dataclass

from aurora_mysql.sql.statements.dml.files.s3.requests import MAX_OBJECTS, S3Requests, s3_error
from aurora_mysql.storage.buckets.access import ObjectName
from aurora_mysql.storage.buckets.client import TRANSFER_BYTES, Bucket
from aurora_mysql.storage.object_client.exact_listing import StoredObject

S3_KINDS = ("FILE", "PREFIX", "MANIFEST")
#: JSON is parsed in one call that holds the GIL.
_MAX_MANIFEST_BYTES = 4 << 20


@dataclass(frozen=True, slots=True)
class S3File:
    requests: S3Requests
    bucket: Bucket
    stored: StoredObject

    async def read_blocks(self) -> AsyncIterator[bytes]:
        for start in range(0, self.stored.size_bytes, TRANSFER_BYTES):
            yield await self.requests.run(self.bucket.read(self.stored, start))


async def find_files(requests: S3Requests, kind: str, uri: str) -> list[S3File]:
    """Return the files to load, in order. Raises 63985 if a required one is missing or not allowed, or 1317."""
    name = requests.resolve(uri)
    if kind == "PREFIX":
        bucket = await requests.open(name)
        objects = await requests.run(bucket.list_objects(name.key, MAX_OBJECTS + 1))
        if not objects:
            raise s3_error(f"No object begins with {name}")
        if len(objects) > MAX_OBJECTS:
            raise s3_error(f"More than {MAX_OBJECTS} objects begin with {name}")
        return [S3File(requests, bucket, stored) for stored in objects]
    files = await _find_file(requests, name, is_mandatory=True)
    if kind == "FILE":
        return files
    if files[0].stored.size_bytes > _MAX_MANIFEST_BYTES:
        raise s3_error(f"The manifest {name} is larger than {_MAX_MANIFEST_BYTES >> 20} MiB")
    data = b"".join([block async for block in files[0].read_blocks()])
    listed: list[S3File] = []
    for url, is_mandatory in await asyncio.to_thread(_parse_manifest, data, name):
        listed += await _find_file(requests, requests.resolve(url), is_mandatory=is_mandatory)
    return listed


async def _find_file(requests: S3Requests, name: ObjectName, *, is_mandatory: bool) -> list[S3File]:
    """Return a list of the file, which is empty if an optional file is missing."""
    bucket = await requests.open(name)
    is_folder = not name.key or name.key.endswith("/")
    stored = None if is_folder else await requests.run(bucket.find(name.key))
    if stored is None and is_mandatory:
        raise s3_error(f"Resource Not Found: {name}")
    return [] if stored is None else [S3File(requests, bucket, stored)]


def _parse_manifest(data: bytes, name: ObjectName) -> list[tuple[str, bool]]:
    """Return the URL of each entry, and whether it is mandatory."""
    try:
        entries = [(entry["url"], entry.get("mandatory", False)) for entry in json.loads(data)["entries"]]
    except (ValueError, KeyError, TypeError, RecursionError):
        entries = None
    if entries is None or not all(isinstance(url, str) and isinstance(flag, bool) for url, flag in entries):
        raise s3_error(f'The manifest {name} must have the form {{"entries": [{{"url": "...", "mandatory": true}}]}}')
    if len(entries) > MAX_OBJECTS:
        raise s3_error(f"The manifest {name} has more than {MAX_OBJECTS} entries")
    return entries
