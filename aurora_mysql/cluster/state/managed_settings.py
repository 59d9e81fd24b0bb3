"""The settings that the manager gives a cluster, such as security group rules, as files in the cluster's managed/.

The cluster's processes read only these files, so they work while the manager is down.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Mapping
from typing import Any

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.sealed_files import is_sealed, read_sealed, write_sealed
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError
from aurora_mysql.util.durable_files import sync_directory


class SettingsName[T](str):
    """This is the name of one file, which also tells the type checker that the file's content is a `T`."""


class ManagedSettings:
    """Reads and writes the files of one cluster. They are encrypted if the cluster is."""

    def __init__(self, directory: DataDir, root: RootKey | None) -> None:
        self._directory, self._root = directory.root / "managed", root
        self._watchers: list[tuple[str, Callable[[Any], None]]] = []
        self._applied: dict[str, Any] = {}
        self._lock = asyncio.Lock()

    def read[T](self, name: SettingsName[T]) -> T | None:
        """Return one file's content, or None if there is no such file. Raises ConfigError if it is damaged."""
        settings: T | None = self._read_file(name)
        return settings

    def _read_file(self, name: str) -> Any:
        text = read_sealed(self._directory / name, self._root)
        return None if text is None else dict(json.loads(text))

    def write(self, name: str, settings: Mapping[str, object] | None) -> None:
        """Replace one file. An equal one is kept, because a paused cluster resumes when a file changes."""
        if settings is None:
            (self._directory / name).unlink(missing_ok=True)
        elif not self._has_text(name, json.dumps(settings)):
            self._directory.mkdir(exist_ok=True)
            sync_directory(self._directory.parent)
            write_sealed(self._directory / name, json.dumps(settings), self._root)

    def _has_text(self, name: str, text: str) -> bool:
        path = self._directory / name
        try:
            return read_sealed(path, self._root) == text and is_sealed(path) == (self._root is not None)
        except (ConfigError, OSError, ValueError):  # writing repairs the file, or reports the error
            return False

    def watch[T](self, name: SettingsName[T], apply: Callable[[T | None], None]) -> None:
        """Call `apply` with the file's content now, and whenever :meth:`reload` finds a change."""
        if name not in self._applied:
            self._applied[name] = self.read(name)
        self._watchers.append((name, apply))
        apply(self._applied[name])

    async def reload(self) -> bool:
        """Apply the files that have changed. Return True, as the answer to the request `reload_settings`."""
        async with self._lock:
            names = list(self._applied)
            current = await asyncio.to_thread(lambda: {name: self._read_file(name) for name in names})
            for name, apply in self._watchers:
                if name in current and current[name] != self._applied[name]:
                    apply(current[name])
            self._applied.update(current)
        return True
