"""The snapshots that the API has taken of a cluster, as the cluster's own commands see them."""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path
from typing import TypedDict

from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.managed_settings import ManagedSettings, SettingsName


class SnapshotPlaces(TypedDict, total=False):
    """A snapshot has a `stored_name` in the cluster's chunk store, a `path` in the manager's directory, or both."""

    stored_name: str
    path: str


#: The snapshots by identifier.
SETTINGS_NAME = SettingsName[dict[str, SnapshotPlaces]]("snapshots")
_MAX_STEM_CHARS = 50


@dataclass(frozen=True, slots=True)
class ApiSnapshot:
    stored_name: str
    path: Path | None


def format_stored_name(identifier: str, snapshot_id: str) -> str:
    """Return a name for the chunk store that shows the identifier, and that no other snapshot has had."""
    return f"{_format_prefix(identifier)}{snapshot_id[-8:].lower()}"


def _format_prefix(identifier: str) -> str:
    return f"rds.{re.sub(r'^rds:', '', identifier)[:_MAX_STEM_CHARS]}."


def resolve_stored_name(text: str, names: Collection[str]) -> str:
    """Return the one of `names` that `text` stands for when the manager's state is not at hand, or else `text`."""
    matches = [name for name in names if name.startswith(_format_prefix(text))]
    return matches[0] if len(matches) == 1 and text not in names else text


def read_api_snapshots(directory: DataDir, key: str) -> dict[str, ApiSnapshot]:
    """Return the snapshots by identifier. Raises KeyUnavailableError if an encrypted cluster has any."""
    if not (directory.root / "managed" / SETTINGS_NAME).exists():
        return {}
    settings = ManagedSettings(directory, unlock_cluster(directory, directory.load(), key=key)).read(SETTINGS_NAME)
    return {
        identifier: ApiSnapshot(entry.get("stored_name", ""), Path(entry["path"]) if "path" in entry else None)
        for identifier, entry in (settings or {}).items()
    }
