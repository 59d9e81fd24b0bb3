"""The zones' record of a cluster's bucket: copies of its manifests, and the result of its last check.

The record tells a lost manifest from a deleted one, and answers status requests without a request to the bucket. It
is unused until the writer's first check (backup/bucket_monitor.py) has stored a summary.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import asdict, dataclass
from typing import Any

from aurora_mysql.storage.checkpoints.location import ChunkLocation
from aurora_mysql.storage.checkpoints.manifests import Manifests, manifest_name
from aurora_mysql.storage.checkpoints.shortening import Shortening
from aurora_mysql.storage.checkpoints.zone_documents import ZoneDocuments
from aurora_mysql.storage.chunks.index import ReadIndex
from aurora_mysql.storage.chunks.manifest import Checkpoint, encode_manifest, try_decode_manifest
from aurora_mysql.util.lsn import Lsn

_DIRECTORY = "location"
_SUMMARY_KEY, _SCRUB_KEY = f"{_DIRECTORY}/summary.json", f"{_DIRECTORY}/scrub.json"
_LISTING_KEY = f"{_DIRECTORY}/listing.json"


@dataclass(frozen=True, slots=True)
class BucketSummary:
    """The summary records the findings of the last check. The field names are stored.

    Attributes:
        first_commit_us: the time of the cluster's first commit, while the redo since then is retained; otherwise 0.
        incomplete_lsns: the checkpoints that lack a chunk.
        conflict: why nothing may be published or deleted; empty unless the bucket has foreign objects.
        problems: the texts for the cluster's health.
    """

    first_commit_us: int = 0
    shortening: Shortening | None = None
    incomplete_lsns: tuple[Lsn, ...] = ()
    conflict: str = ""
    problems: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ScrubPosition:
    """When the last pass over the whole backup ended, and the object after which the current one continues."""

    ended_us: int
    after: str = ""


@dataclass(frozen=True, slots=True)
class ListingPosition:
    """The directory with which the listing of a very large database continues, and the chunks that it has missed."""

    prefix: str = ""
    missing: Collection[str] = ()


class BucketRecord:
    """The record of one volume. Methods block, and tolerate the failure of one zone."""

    def __init__(self, location: ChunkLocation, read_index: ReadIndex) -> None:
        self._location, self._read_index, self._zones = location, read_index, ZoneDocuments(location.zones)

    def read_summary(self, *, require_quorum: bool = False) -> BucketSummary | None:
        """Return the summary, or None if the cluster has no bucket or has not checked it yet.

        Pass `require_quorum` before a deletion. It raises StorageError if too few zones can be read.
        """
        values = self._zones.read(_SUMMARY_KEY, BucketSummary, require_quorum) if self._location.is_bucket else None
        if values is None:
            return None
        shortening = values.pop("shortening", None)
        lists: dict[str, Any] = {name: tuple(value) for name, value in values.items() if isinstance(value, list)}
        return BucketSummary(**(values | lists), shortening=shortening and Shortening(**shortening))

    def write_summary(self, summary: BucketSummary) -> None:
        """Store the summary. Raises StorageError."""
        self._zones.write(_SUMMARY_KEY, asdict(summary))

    def read_scrub_position(self) -> ScrubPosition | None:
        values = self._zones.read(_SCRUB_KEY, ScrubPosition)
        return None if values is None else ScrubPosition(**values)

    def write_scrub_position(self, position: ScrubPosition) -> None:
        """Store the position. Raises StorageError."""
        self._zones.write(_SCRUB_KEY, asdict(position))

    def read_listing_position(self) -> ListingPosition:
        """Raise StorageError if too few zones can be read."""
        return ListingPosition(**self._zones.read(_LISTING_KEY, ListingPosition, require_quorum=True) or {})

    def write_listing_position(self, position: ListingPosition) -> None:
        """Store the position. Raises StorageError."""
        self._zones.write(_LISTING_KEY, {"prefix": position.prefix, "missing": sorted(position.missing)})

    def count_copies(self, kind: str) -> tuple[Counter[str], int]:
        """Return how many zones have each manifest, and how many have answered. Raises StorageError if too few do."""
        if not self._location.is_bucket:
            return Counter(), 0
        listings = self._zones.ask_quorum(lambda zone: list(zone.list_names(f"{_DIRECTORY}/{kind}")))
        return Counter(manifest_name(key) for keys in listings for key in keys if key.endswith(".json")), len(listings)

    def list_names(self, kind: str) -> set[str]:
        """Return the names of the manifests that any zone has. Raises StorageError."""
        return set(self.count_copies(kind)[0])

    def has(self, kind: str, name: str) -> bool:
        return any(self._zones.ask(lambda zone: zone.has(_to_key(kind, name))))

    def read(self, kind: str, name: str) -> Checkpoint | None:
        """Return the newest copy of a manifest, or None if no zone has an intact one."""
        key = _to_key(kind, name)
        documents = set(self._zones.read_copies(key) if self._location.is_bucket else ())
        copies = (try_decode_manifest(data, key, self._read_index) for data in documents)
        return max(filter(None, copies), key=lambda state: (state.created_us, state.proved), default=None)

    def read_nearest(self, kind: str) -> list[Checkpoint]:
        """Return the manifests as the nearest zone has each, which is enough for a report. Raises StorageError."""
        nearest_first = Manifests(sorted(self._location.zones, key=lambda zone: zone.concurrency), self._read_index)
        return list(filter(None, (nearest_first.read(f"{_DIRECTORY}/{kind}", name) for name in self.list_names(kind))))

    def add(self, kind: str, name: str, state: Checkpoint) -> None:
        """Copy a manifest that the bucket has. The next check repeats this for a zone that fails."""
        document = encode_manifest(state)
        self._zones.ask(lambda zone: zone.write(_to_key(kind, name), document))

    def remove(self, kind: str, name: str) -> None:
        """Remove the copies of a manifest. Raises StorageError if so many remain that it would be uploaded again."""
        self._zones.ask_quorum(lambda zone: zone.remove(_to_key(kind, name)))


class RecordedManifests(Manifests):
    """Manifests whose changes also update the bucket's record, if there is one."""

    def __init__(self, location: ChunkLocation, record: BucketRecord, read_index: ReadIndex) -> None:
        super().__init__(location, read_index)
        self._record = record

    def write(self, kind: str, name: str, checkpoint: Checkpoint) -> None:
        super().write(kind, name, checkpoint)
        if self._record.read_summary() is not None:
            self._record.add(kind, name, checkpoint)

    def drop(self, kind: str, should_drop: Callable[[str], bool]) -> None:
        # The record changes first, because the writer would take the manifest for lost and upload it again.
        for name in self._record.list_names(kind):
            if should_drop(f"{kind}/{name}.json"):
                self._record.remove(kind, name)
        super().drop(kind, should_drop)


def _to_key(kind: str, name: str) -> str:
    return f"{_DIRECTORY}/{kind}/{name}.json"
