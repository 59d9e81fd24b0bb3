"""The formats that a cluster may write only once all its processes can read them.

A format is first *required*, so that a release which can't read it refuses the data, and then *active*, so that it may
be written. cluster/state/format_activation.py takes both steps. See "Adding a format" in CONTRIBUTING.md.
"""

from __future__ import annotations

import json
from abc import ABC, abstractmethod
from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import TypedDict

from aurora_mysql import __version__
from aurora_mysql.errors import ConfigError, StorageError, VolumeFormatError


class Format(StrEnum):
    """Each format has a stored name, and the first release whose processes report that they can read it."""

    release: str

    def __new__(cls, name: str, release: str) -> Format:
        member = str.__new__(cls, name)
        member._value_ = name
        member.release = release
        return member

    #: Manifests that list their chunks through index chunks.
    INDEX_CHUNKS = "index_chunks", "0.6.0"
    #: An engine version other than 8.0.
    ENGINE_VERSION = "engine_version", "0.6.0"
    #: A catalog with lower_case_table_names=1.
    LOWER_CASE_NAMES = "lower_case_names", "0.6.0"
    #: GTIDs with a tag.
    TAGGED_GTIDS = "tagged_gtids", "0.6.0"
    #: DuckDB files whose large tables lack the changes in their delta tables.
    STORED_DELTAS = "stored_deltas", "0.6.0"
    #: The PostgreSQL definitions that `postgresql/ddl/formats.py` lists.
    POSTGRESQL_DEFINITIONS = "postgresql_definitions", "0.6.0"
    #: Commit times that go back with the clock, and the record that says where they do.
    CLOCK_PERIODS = "clock_periods", "0.7.0"
    #: Tables whose collation keys have version 4.
    COLLATION_KEYS_4 = "collation_keys_4", "0.7.0"
    #: PostgreSQL definitions with the major version that has printed them.
    POSTGRESQL_VERSIONS = "postgresql_versions", "0.7.0"
    #: Privileges on PostgreSQL's routines, and grants that belong to their tables.
    POSTGRESQL_GRANTS = "postgresql_grants", "0.7.0"
    #: Checkpoints with the runs of the row store.
    SHARED_RUNS = "shared_runs", "0.7.0"
    #: Checkpoints that are runs alone, and DuckDB files that lack tables.
    RUN_CHECKPOINTS = "run_checkpoints", "0.7.0"
    #: Regions that are clusters of their own, the primary's term in the catalog, and logs that restart at a seed.
    REGIONS = "regions", "0.7.0"


#: The names of the formats that this process can read.
READABLE_FORMATS = frozenset(one.value for one in Format)


class Requirement(TypedDict, total=False):
    """Stored data has these keys to say what its reader must support. Data of release 0.5 and earlier has neither."""

    required_formats: list[str]
    oldest_release: str


class StoredFormats(Requirement, total=False):
    """This is the stored form of :class:`FormatState`."""

    active_formats: list[str]


def find_oldest_release(names: Iterable[str]) -> str:
    """Return the oldest release that reads all these formats, or an empty string if there are none."""
    wanted = set(names)
    releases = [one.release for one in Format if one in wanted]
    return max(releases, key=lambda release: tuple(map(int, release.split("."))), default="")


def encode_requirement(names: frozenset[str]) -> Requirement:
    return {"required_formats": sorted(names), "oldest_release": find_oldest_release(names)} if names else {}


def check_requirement(document: Requirement, source: str) -> frozenset[str]:
    """Return the formats that `source` requires. Raises VolumeFormatError if this process can't read them all."""
    names = frozenset(document.get("required_formats", ()))
    if unknown := names - READABLE_FORMATS:
        raise VolumeFormatError(
            f"{source} needs release {document['oldest_release']} or later: this build of {__version__} can't read"
            f" its formats ({', '.join(sorted(unknown))})"
        )
    return names


@dataclass(frozen=True, slots=True)
class FormatState:
    """The formats of one data directory. Both sets only grow, and every active format is required."""

    required: frozenset[str] = frozenset()
    active: frozenset[str] = frozenset()

    def to_json(self) -> StoredFormats:
        return {**encode_requirement(self.required), "active_formats": sorted(self.active)} if self.required else {}

    @classmethod
    def from_json(cls, document: StoredFormats, source: str) -> FormatState:
        """Parse the state. Raises VolumeFormatError if this process can't read a required format."""
        return cls(check_requirement(document, source), frozenset(document.get("active_formats", ())))


class Formats(ABC):
    """Code that writes data asks this object which formats it may use. Any thread may call it."""

    @abstractmethod
    def read(self) -> FormatState:
        """Return the current state. Raises StorageError."""

    def is_active(self, wanted: Format) -> bool:
        """Return whether the format may be written. True is final. Raises StorageError."""
        return wanted in self.read().active

    def require(self, wanted: Format, feature: str) -> None:
        """Raise ConfigError, with `feature` as the subject of its message, unless the format may be written."""
        if not self.is_active(wanted):
            raise ConfigError(
                f"{feature} needs release {wanted.release} in every process of the cluster: finish the upgrade"
                " (see `aurora-mysql status`)"
            )


@dataclass(frozen=True, slots=True)
class FixedFormats(Formats):
    """These formats are active, for data that belongs to no running cluster."""

    names: frozenset[str] = frozenset()

    def read(self) -> FormatState:
        return FormatState(self.names, self.names)


class ClusterFormats(Formats):
    """Follows the cluster.json of a data directory. Each call reads that file until all formats are active."""

    def __init__(self, root: Path) -> None:
        self._path = root / "cluster.json"
        self._final: FormatState | None = None

    def read(self) -> FormatState:
        if self._final is not None:
            return self._final
        try:
            state = FormatState.from_json(json.loads(self._path.read_bytes()), str(self._path.parent))
        except FileNotFoundError:  # a new cluster gets the file last
            return FormatState()
        except (OSError, ValueError) as error:
            raise StorageError(f"{self._path} can't be read: {error}") from None
        if state.active == READABLE_FORMATS:
            self._final = state
        return state
