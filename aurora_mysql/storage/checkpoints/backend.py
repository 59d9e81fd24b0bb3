"""The storage backend for a cluster's chunks and manifests."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import overload

from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.network.roster import ZONES
from aurora_mysql.storage.chunks.blob_store import BlobStore
from aurora_mysql.storage.chunks.object_store import ObjectStore
from aurora_mysql.storage.remote.locator import get_locator


class _ZoneStores(Sequence[BlobStore]):
    """The blob stores of the three zones. Each access resolves the zone again, since zones move between machines."""

    def __init__(self, volume_dir: Path) -> None:
        self._directory, self._locator = volume_dir, get_locator(volume_dir.parent)

    def __len__(self) -> int:
        return len(ZONES)

    @overload
    def __getitem__(self, index: int) -> BlobStore: ...
    @overload
    def __getitem__(self, index: slice) -> Sequence[BlobStore]: ...
    def __getitem__(self, index: int | slice) -> BlobStore | Sequence[BlobStore]:
        if isinstance(index, slice):
            return list(self)[index]
        return self._locator.blob_store(self._directory, ZONES[index])


@dataclass(frozen=True, slots=True)
class ChunkBackend:
    """An object store if `url` is set, otherwise the three zones of the volume.

    Attributes:
        url: ``s3://bucket/path``, ``gs://...``, ``az://...``.
        endpoint: overrides the vendor's default endpoint.
        region: the bucket's region.
        allow_http: allows an endpoint without TLS.
        credentials_file: a file with lines such as ``AWS_ACCESS_KEY_ID=...``, which override the environment.
        ca: a PEM file with certificates to trust beside the system's.
        conditional_writes: the path is claimed with a conditional write, unless the operator has waived that.
    """

    url: str = ""
    endpoint: str = ""
    region: str = ""
    allow_http: bool = False
    credentials_file: str = field(default="", compare=False)
    ca: str = field(default="", compare=False)
    conditional_writes: bool = field(default=True, compare=False)

    def blob_stores(self, volume_dir: Path) -> Sequence[BlobStore]:
        """Return the blob stores without contacting them. Raises ConfigError if the settings are invalid."""
        return [self.open_bucket()] if self.url else _ZoneStores(volume_dir)

    def open_stores(self, volume_dir: Path) -> Sequence[BlobStore]:
        """Return :meth:`blob_stores` in a running process, for which invalid settings are a StorageError."""
        try:
            return self.blob_stores(volume_dir)
        except ConfigError as error:
            raise StorageError(str(error)) from error

    def claim(self, cluster_id: str) -> None:
        """Claim the object store's path. Raises ConfigError if another cluster owns it or it is unusable."""
        if self.url:
            self.open_bucket().claim(cluster_id)

    def open_bucket(self) -> ObjectStore:
        """Return the object store without contacting it. Raises ConfigError if the settings are invalid."""
        return ObjectStore(
            self.url,
            endpoint=self.endpoint,
            region=self.region,
            allow_http=self.allow_http,
            credentials_file=self.credentials_file,
            ca=self.ca,
            conditional_writes=self.conditional_writes,
        )

    @property
    def identity(self) -> str:
        """A text that is equal for two settings that lead to the same objects, and empty for the zones."""
        return self.url and f"{self.url.rstrip('/')} {self.endpoint.rstrip('/')}".strip()

    def describe_location(self) -> dict[str, str | bool]:
        """Return the fields that decide whether two backends are equal. Each is named like its setting."""
        return {one.name: getattr(self, one.name) for one in dataclasses.fields(self) if one.compare}

    def to_dict(self) -> dict[str, str | bool]:
        """Return the fields. Earlier releases reject the later ones, so those are left out at their defaults."""
        defaults = {"credentials_file": "", "ca": "", "conditional_writes": True}
        return {name: value for name, value in dataclasses.asdict(self).items() if value != defaults.get(name)}

    def to_json(self) -> str:
        return json.dumps(self.to_dict())

    @classmethod
    def from_json(cls, text: str) -> ChunkBackend:
        return cls(**json.loads(text))
