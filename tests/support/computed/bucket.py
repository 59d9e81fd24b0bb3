"""An S3 server on a loopback port. It keeps what it gets in memory, and computes the parts of one table."""

from __future__ import annotations

import heapq
import itertools
import re
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit

from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.chunks.codec import CHUNK_BYTES, PART_OFFSET, pack_part
from aurora_mysql.storage.chunks.store import to_object_key
from tests.support.computed.table import FILE_BYTES, ComputedTable

_PATH, _PAGE_NAMES = "cluster/", 1000
_CHUNKS = f"{_PATH}chunks/"
_ENTRY = "<Contents><Key>{}</Key><Size>{}</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"


class ComputedBucket(ThreadingHTTPServer):
    """`deleted` has the keys of the computed parts that were deleted."""

    daemon_threads, request_queue_size = True, 256

    def __init__(self, credentials: Path) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.table: ComputedTable | None = None
        self.objects: dict[str, bytes] = {}
        self.deleted: set[str] = set()
        self.requests: Counter[str] = Counter()
        credentials.write_text("AWS_ACCESS_KEY_ID=tester\nAWS_SECRET_ACCESS_KEY=not-a-real-secret\n")
        credentials.chmod(0o600)
        endpoint = f"http://127.0.0.1:{self.server_port}"
        self.backend = ChunkBackend(f"s3://computed/{_PATH[:-1]}", endpoint, "us-east-1", True, str(credentials))
        self.config = f'[chunk_store]\nurl = "{self.backend.url}"\nendpoint = "{endpoint}"\nregion = "us-east-1"\n'
        self.config += f'allow_http = true\ncredentials_file = "{credentials}"\nupload_interval_s = 1.0\n'

    def store_chunk(self, name: str, packed: bytes) -> None:
        self.objects[_PATH + to_object_key(name)] = packed

    def find_part(self, key: str) -> tuple[int, int] | None:
        is_chunk = self.table is not None and key.startswith(_CHUNKS) and key not in self.deleted
        return self.table.find_part(key.rpartition("/")[2]) if is_chunk else None

    def measure(self, key: str) -> int | None:
        if (part := self.find_part(key)) is not None:
            return PART_OFFSET + min(FILE_BYTES - part[1] * CHUNK_BYTES, CHUNK_BYTES)
        return None if (data := self.objects.get(key)) is None else len(data)

    def read(self, key: str, start: int, end: int) -> bytes:
        if (part := self.find_part(key)) is None:
            return self.objects[key][start:end]
        file, offset = part[0], part[1] * CHUNK_BYTES - PART_OFFSET
        if start >= PART_OFFSET:
            return self.table.read(file, offset + start, offset + end)
        whole = self.read(key, PART_OFFSET, self.measure(key))
        return pack_part(whole, key.rpartition("/")[2], is_required=True)[start:end]

    def delete(self, key: str) -> None:
        if self.objects.pop(key, None) is None and self.find_part(key) is not None:
            self.deleted.add(key)

    def iter_keys(self, prefix: str, after: str) -> Iterator[str]:
        stored = sorted(key for key in self.objects.copy() if key.startswith(prefix) and key > after)
        if self.table is None or not prefix.startswith(_CHUNKS):
            return iter(stored)
        start = after.rpartition("/")[2] or prefix.removeprefix(_CHUNKS)[:2]
        keys = (_PATH + to_object_key(name) for name in self.table.iter_names(start))
        computed = itertools.takewhile(lambda key: key.startswith(prefix), keys)
        return heapq.merge(stored, itertools.filterfalse(self.deleted.__contains__, computed))


class _Handler(BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm, wbufsize = "HTTP/1.1", True, 1 << 16
    server: ComputedBucket

    def log_message(self, *_: object) -> None:
        """Log nothing."""

    def handle(self) -> None:
        with suppress(ConnectionError):  # tests kill the clients
            super().handle()

    def _serve(self) -> None:
        bucket, url = self.server, urlsplit(self.path)
        key, query = unquote(url.path).removeprefix("/computed").removeprefix("/"), dict(parse_qsl(url.query))
        size_bytes = int(self.headers.get("Content-Length", 0))
        if len(body := self.rfile.read(size_bytes)) < size_bytes:
            raise ConnectionError
        kind = "LIST" if "list-type" in query else "DELETE" if self.command == "POST" else self.command
        bucket.requests[kind] += 1
        if kind == "LIST":
            self._list(query)
        elif kind == "DELETE":
            keys = re.findall("<Key>(.*?)</Key>", body.decode()) or [key]
            for one in keys:
                bucket.delete(one)
            results = "".join(f"<Deleted><Key>{one}</Key></Deleted>" for one in keys)
            self._answer(200, f"<DeleteResult>{results}</DeleteResult>".encode())
        elif kind == "PUT":
            if not (exists := "If-None-Match" in self.headers and key in bucket.objects):
                bucket.objects[key] = body
            self._answer(412 if exists else 200, b"")
        else:
            self._get(key)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = _serve

    def _get(self, key: str) -> None:
        if (size_bytes := self.server.measure(key)) is None:
            return self._answer(404, b"<Error><Code>NoSuchKey</Code></Error>")
        if self.command == "HEAD":
            return self._answer(200, b"", {"Content-Length": size_bytes})
        if "Range" not in self.headers:
            return self._answer(200, self.server.read(key, 0, size_bytes))
        start, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        end = min(last + 1, size_bytes)
        headers = {"Content-Range": f"bytes {start}-{end - 1}/{size_bytes}"}
        return self._answer(206, self.server.read(key, start, end), headers)

    def _list(self, query: dict[str, str]) -> None:
        after = query.get("continuation-token") or query.get("start-after", "")
        keys = list(itertools.islice(self.server.iter_keys(query.get("prefix", ""), after), _PAGE_NAMES))
        sizes = (CHUNK_BYTES if (data := self.server.objects.get(key)) is None else len(data) for key in keys)
        text = "".join(map(_ENTRY.format, keys, sizes, strict=True))
        if len(keys) == _PAGE_NAMES:
            text += f"<IsTruncated>true</IsTruncated><NextContinuationToken>{keys[-1]}</NextContinuationToken>"
        self._answer(200, f"<ListBucketResult>{text}</ListBucketResult>".encode())

    def _answer(self, status: int, body: bytes, headers: dict[str, object] | None = None) -> None:
        self.send_response(status)
        defaults = {"Content-Length": len(body), "ETag": '"1"', "Last-Modified": "Thu, 01 Jan 2026 00:00:00 GMT"}
        for name, value in (defaults | (headers or {})).items():
            self.send_header(name, str(value))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)


@contextmanager
def run_computed_bucket(directory: Path) -> Iterator[ComputedBucket]:
    directory.mkdir(parents=True, exist_ok=True)
    with ComputedBucket(directory / "credentials") as bucket:
        threading.Thread(target=bucket.serve_forever, daemon=True).start()
        try:
            yield bucket
        finally:
            bucket.shutdown()
