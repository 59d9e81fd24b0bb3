"""Test chunks and manifests in an object store, and a cluster's ownership of its path."""

from __future__ import annotations

import random
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import ClassVar

import pytest

from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.object_store import ObjectStore as ObjectPlace
from aurora_mysql.storage.chunks.store import CHUNK_BYTES, ChunkStore
from tests.support.checkpoints import publish_file, restore_newest
from tests.support.object_store import CREDENTIALS, ObjectStore, object_store


@pytest.fixture(scope="module")
def objects() -> Iterator[ObjectStore]:
    with object_store() as store:
        yield store


@pytest.fixture
def medium(objects: ObjectStore, request: pytest.FixtureRequest) -> ChunkBackend:
    return objects.medium(request.node.name)


def content(seed: int, chunks: int) -> bytes:
    return random.Random(seed).randbytes(1000) * (chunks * CHUNK_BYTES // 1000)


def publish(root: Path, medium: ChunkBackend, lsn: int, data: bytes) -> CheckpointStore:
    store = CheckpointStore(root / "volume", "c", backend=medium)
    file = root / "file"
    file.write_bytes(data)
    publish_file(store, file, lsn)
    return store


def test_object_store_reads_writes_lists_and_removes(medium: ChunkBackend, tmp_path: Path) -> None:
    (place,) = medium.blob_stores(tmp_path)
    assert isinstance(place, ObjectPlace)
    assert place.read("a/b") is None and not place.has("a/b") and list(place.list_names("a")) == []
    place.write("a/b", b"one")
    place.write("a/b", b"two")
    assert place.read("a/b") == b"two" and place.has("a/b")
    assert place.create("a/c", b"three") and not place.create("a/c", b"four")
    assert sorted(place.list_names("a")) == ["a/b", "a/c"] and place.read("a/c") == b"three"
    place.remove("a/b")
    place.remove("a/b")
    assert sorted(place.list_names("a")) == ["a/c"]


def test_checkpoints_round_trip_and_share_chunks(objects: ObjectStore, medium: ChunkBackend, tmp_path: Path) -> None:
    path = medium.url.rpartition("/")[2]
    first, second = content(1, 20), content(1, 20)[: 19 * CHUNK_BYTES] + b"end"
    publish(tmp_path, medium, 10, first)
    store = publish(tmp_path, medium, 20, second)
    assert [c.lsn for c in store.all()] == [20, 10]
    names = objects.names(path)
    assert len([name for name in names if name.startswith("chunks/")]) < 25
    assert [name for name in names if not name.startswith("chunks/")] == [
        "checkpoints/00000000000000000010.json",
        "checkpoints/00000000000000000020.json",
    ]
    target = tmp_path / "restored"
    restored = restore_newest(store, target)
    assert restored is not None and restored.lsn == 20 and target.read_bytes() == second
    assert not (tmp_path / "volume" / "az-a").exists()


def test_damaged_object_is_reported_and_rewritten(objects: ObjectStore, medium: ChunkBackend, tmp_path: Path) -> None:
    (place,) = medium.blob_stores(tmp_path)
    store = ChunkStore([place])
    name = store.put(b"abc")
    objects.overwrite(medium.url.rpartition("/")[2], f"chunks/{name[:2]}/{name}", b"bad")
    with pytest.raises(StorageError):
        store.get(name)
    assert store.scrub([name]) == [name]
    assert store.put(b"abc") == name and store.get(name) == b"abc"


def test_many_chunks_keep_their_order(medium: ChunkBackend, tmp_path: Path) -> None:
    store = ChunkStore(medium.blob_stores(tmp_path))
    pieces = [str(number).encode() * 50 for number in range(60)]
    names = list(store.put_all(iter(pieces)))
    assert names == [store.codec.name(piece) for piece in pieces]
    assert list(store.get_all(names)) == pieces
    with pytest.raises(StorageError):
        list(store.get_all([*names, store.codec.name(b"nothing")]))


def test_a_clone_in_the_same_bucket_moves_no_bytes(objects: ObjectStore, tmp_path: Path) -> None:
    source = ChunkStore(objects.medium("from").blob_stores(tmp_path))
    name = source.put(b"shared")
    target = ChunkStore(objects.medium("to").blob_stores(tmp_path))
    assert target.share_from(source, name)
    source.keep_only([])
    assert target.get(name) == b"shared" and objects.names("from") == []
    local = ChunkStore(ChunkBackend().blob_stores(tmp_path / "volume"))
    assert not local.share_from(target, name)


def test_nothing_is_deleted_while_the_store_is_unreadable(
    objects: ObjectStore, medium: ChunkBackend, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = publish(tmp_path, medium, 10, content(2, 2))
    before = objects.names(medium.url.rpartition("/")[2])

    def no_answer(self: ObjectPlace, name: str) -> bytes:
        raise OSError("no answer")

    monkeypatch.setattr(ObjectPlace, "read", no_answer)
    with pytest.raises(StorageError, match="only 0 of 1 blob stores"):
        store.collect()
    with pytest.raises(StorageError, match="only 0 of 1 blob stores"):
        store._apply_retention(0)
    assert objects.names(medium.url.rpartition("/")[2]) == before


def test_a_path_belongs_to_one_cluster(medium: ChunkBackend) -> None:
    medium.claim("one")
    medium.claim("one")
    with pytest.raises(ConfigError, match="belongs to cluster one"):
        medium.claim("two")


def test_conflict_without_an_object_is_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    bucket = ObjectPlace("memory:///path")
    put, errors = bucket._obstore.put, [bucket._errors.AlreadyExistsError("409")]

    def conflict_once(*arguments, **options):
        if errors:
            raise errors.pop()
        return put(*arguments, **options)

    monkeypatch.setattr(bucket._obstore, "put", conflict_once)
    assert bucket.create("owner", b"one") and not bucket.create("owner", b"two")


def test_archive_that_is_listed_out_of_order_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    bucket = ObjectPlace("memory:///path")
    pages = lambda _, key, offset: [[{"path": f"{key}/{name}", "size": 1}] for name in "21"]  # noqa: E731
    monkeypatch.setattr(bucket._obstore, "list", pages)
    assert list(bucket.list_names("chunks")) == ["chunks/2", "chunks/1"]
    with pytest.raises(OSError, match="in order"):
        list(bucket.list_names("redo"))


def test_a_store_that_ignores_conditions_is_refused(medium: ChunkBackend, monkeypatch: pytest.MonkeyPatch) -> None:
    def put(self: ObjectPlace, name: str, data: bytes) -> bool:
        self.write(name, data)
        return True

    monkeypatch.setattr(ObjectPlace, "create", put)
    with pytest.raises(ConfigError, match="ignores conditional writes"):
        medium.claim("one")


@pytest.mark.parametrize("url", ["s3://no-such-bucket/x", "nonsense://x/y", "s3:"])
def test_unusable_store_is_a_config_error(objects: ObjectStore, url: str) -> None:
    with pytest.raises(ConfigError, match="chunk store"):
        ChunkBackend(url, objects.endpoint, allow_http=True).claim("c")


class _FlakyS3Handler(BaseHTTPRequestHandler):
    """An S3 server that deletes objects one by one, and fails its first PUT after storing the object."""

    objects: ClassVar[dict[str, bytes]] = {}
    has_failed: ClassVar[bool] = False

    def _answer(self, status: int, body: bytes = b"") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", '"1"')
        self.send_header("Last-Modified", "Tue, 01 Dec 2026 00:00:00 GMT")
        self.end_headers()
        self.wfile.write(body)

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.path in self.objects and self.headers["If-None-Match"] == "*":
            self._answer(412)
            return
        self.objects[self.path] = body
        self._answer(200 if type(self).has_failed else 503)
        type(self).has_failed = True

    def do_GET(self) -> None:
        found = self.objects.get(self.path)
        self._answer(404 if found is None else 200, found or b"")

    def do_DELETE(self) -> None:
        self.objects.pop(self.path, None)
        self._answer(204)

    def do_POST(self) -> None:
        self._answer(501)

    def log_message(self, *_: object) -> None: ...


def test_claim_succeeds_if_a_failed_put_was_stored(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in CREDENTIALS.items():
        monkeypatch.setenv(name, value)
    with ThreadingHTTPServer(("127.0.0.1", 0), _FlakyS3Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        place = ObjectPlace("s3://bucket/path", endpoint=f"http://127.0.0.1:{server.server_port}", allow_http=True)
        place.claim("one")
        place.claim("one")
        assert [name.rpartition("/")[2] for name in _FlakyS3Handler.objects] == ["owner.json"]
        assert not place.create("owner.json", b"another's")
        server.shutdown()
