"""The manifest format: the list of chunks that make up a checkpoint or snapshot."""

from __future__ import annotations

import itertools
import json
import logging
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, fields
from typing import NotRequired, TypedDict
from zlib import crc32

from aurora_mysql.errors import CorruptRecordError, VolumeFormatError
from aurora_mysql.storage.chunks.index import IndexedNames, ReadIndex, get_index, refuse_read
from aurora_mysql.storage.chunks.shared_runs import SharedRuns
from aurora_mysql.util.formats import Requirement, check_requirement, encode_requirement
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

FORMAT_VERSION = 5
#: A manifest that requires no format has at most this version, which release 0.5 reads.
_INDEXED_FORMAT_VERSION = 4
#: Manifests without index chunks are still written with these versions.
_PLAIN_FORMAT_VERSION, _ENCRYPTED_FORMAT_VERSION = 2, 3
#: A checkpoint replaces this `base_lsn` with its own LSN.
_UNSET_LSN = Lsn(-1)
#: Runs of more parts are *large*: their checkpoints and collections don't list the chunks.
MAX_SMALL_PARTS = 1024


class _Envelope(TypedDict):
    """The stored JSON. `crc32` covers `body`, which is JSON too."""

    format_version: int
    crc32: int
    body: str
    proved: NotRequired[bool]
    checked: NotRequired[bool]


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """A DuckDB file at `base_lsn`, and the redo that brings it to `lsn`. The field names are stored.

    In one that :attr:`has_only_runs`, the file is not DuckDB's, but has just the catalog, counters and statistics.

    Attributes:
        lsn: the last LSN that it contains.
        size_bytes: the file's size; 0, with no chunks, for the empty database.
        created_us: when the manifest was created (Unix microseconds).
        cluster_id: the cluster that owns it.
        chunks: the digests of the file's chunks, in order. Those of a large file are read on demand (index.py).
        time_us: the time of its last commit, or a later time.
        base_lsn: the LSN of the file itself; equal to `lsn` when there is no redo.
        redo: the digests of the redo from `base_lsn` + 1 to `lsn` (see redo/archive.py), in order.
        redo_bytes: the uncompressed size of that redo.
        name: the snapshot's name; empty for a checkpoint.
        root: the id of the root key that encrypts its chunks; empty if they are unencrypted.
        proved: a process has read all tables of the file. The first release did not.
        checked: the blocks in which the file differs from a proved or checked one were verified.
        formats: the formats that its reader must support, stored as a `Requirement`.
        runs: the rows in the row store's format, unless the file is DuckDB's.
    """

    lsn: Lsn
    size_bytes: int
    created_us: int
    cluster_id: str
    chunks: Sequence[str]
    time_us: int = 0
    base_lsn: Lsn = _UNSET_LSN
    redo: tuple[str, ...] = field(default=())
    redo_bytes: int = 0
    name: str = ""
    root: str = ""
    proved: bool = False
    checked: bool = False
    formats: frozenset[str] = frozenset()
    runs: SharedRuns | None = None

    def __post_init__(self) -> None:
        if self.base_lsn < 0:
            object.__setattr__(self, "base_lsn", self.lsn)
        if not self.time_us:
            object.__setattr__(self, "time_us", self.created_us)

    @property
    def is_verified(self) -> bool:
        return self.proved or self.checked

    @property
    def has_only_runs(self) -> bool:
        return self.runs is not None and self.runs.has_all_tables

    @property
    def data_bytes(self) -> int:
        """The size of the file and of the runs that it can't do without."""
        return self.size_bytes + (0 if self.runs is None else self.runs.size_bytes)

    @property
    def commit_time_us(self) -> int:
        """The exact time of the last commit, which identifies its history; 0 if `time_us` may be a later time."""
        return self.time_us if self.is_verified and self.lsn and self.time_us != self.created_us else 0

    @property
    def listed_names(self) -> tuple[str, ...]:
        """The chunks and the files of runs that the manifest itself names."""
        of_runs = () if self.runs is None else self.runs.listed_names
        return (*(get_index(self.chunks) or self.chunks), *self.redo, *of_runs)

    @property
    def index_chunks(self) -> tuple[str, ...]:
        return (*get_index(self.chunks), *(() if self.runs is None else self.runs.index))

    @property
    def is_large(self) -> bool:
        return bool(get_index(self.chunks)) or (self.runs is not None and self.runs.estimate_parts() > MAX_SMALL_PARTS)

    def estimate_chunks(self) -> int:
        """Return about how many chunks it needs. This reads nothing."""
        of_runs = 0 if self.runs is None else len(self.runs.redo) + self.runs.estimate_parts()
        return len(self.index_chunks) + len(self.chunks) + len(self.redo) + of_runs

    def iter_chunks(self) -> Iterator[str]:
        """Yield the chunks that must exist, some perhaps twice. Raises StorageError if an index chunk can't be read."""
        of_runs = self.runs.iter_chunks() if self.runs is not None and self.runs.root else ()
        return itertools.chain(get_index(self.chunks), self.chunks, self.redo, of_runs)

    def iter_pinned_runs(self) -> Iterator[str]:
        """Yield the chunks of a pin of runs, whose parts may not be stored yet. Raises like :meth:`iter_chunks`."""
        return iter(()) if self.runs is None or self.runs.root else self.runs.iter_chunks()


def encode_manifest(checkpoint: Checkpoint) -> bytes:
    values = {one.name: getattr(checkpoint, one.name) for one in fields(checkpoint)}
    version = _ENCRYPTED_FORMAT_VERSION
    if not checkpoint.root:
        values.pop("root")
        version = _PLAIN_FORMAT_VERSION
    if runs := values.pop("runs"):
        values["runs"] = runs.encode()
    if index := get_index(checkpoint.chunks):
        values.update(index=index, chunk_count=len(values.pop("chunks")))
        version = _INDEXED_FORMAT_VERSION
    if formats := values.pop("formats"):
        values.update(encode_requirement(formats))
        version = FORMAT_VERSION
    # These are stored outside the body, where older releases ignore them.
    flags = {"proved": values.pop("proved")} | ({"checked": True} if values.pop("checked") else {})
    body = json.dumps(values)
    document = {"format_version": version, "crc32": crc32(body.encode()), "body": body, **flags}
    return json.dumps(document).encode()


def decode_manifest(data: bytes, source: str, read_index: ReadIndex = refuse_read) -> Checkpoint:
    """Parse a manifest. `source` names it in error messages.

    Raises:
        VolumeFormatError: a newer release wrote it.
        CorruptRecordError: it is damaged.
    """
    try:
        document: _Envelope = json.loads(data)
        if document["format_version"] > FORMAT_VERSION:
            raise VolumeFormatError(
                f"{source} has manifest format {document['format_version']}, this version reads {FORMAT_VERSION}"
            )
        if crc32(document["body"].encode()) != document["crc32"]:
            raise ValueError("wrong checksum")
        values = json.loads(document["body"])
        values["formats"] = check_requirement(values, source)
        for key in Requirement.__annotations__:
            values.pop(key, None)
        lists: dict[str, Sequence[str]] = {key: tuple(values.get(key, ())) for key in ("chunks", "redo")}
        if "index" in values:
            lists["chunks"] = IndexedNames(values.pop("index"), values.pop("chunk_count"), read_index)
        if runs := values.get("runs"):
            values["runs"] = SharedRuns.decode(runs, read_index)
        flags = {key: document.get(key, False) for key in ("proved", "checked")}
        return Checkpoint(**{**values, **lists, **flags})
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise CorruptRecordError(f"{source} can't be read: {error}") from error


def try_decode_manifest(data: bytes | None, source: str, read_index: ReadIndex) -> Checkpoint | None:
    """Parse a manifest. Return None if it is unusable (with a warning) or was just removed (`data` is None)."""
    try:
        return None if data is None else decode_manifest(data, source, read_index)
    except (CorruptRecordError, VolumeFormatError) as error:
        log.warning("checkpoint manifest can't be used: %s", error)
        return None
