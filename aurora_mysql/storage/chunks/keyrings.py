"""Store keyrings as ``keyrings/<root key id>.json`` in every zone. A write needs two zones.

An object store gets a copy of them for restores (cluster/state/recovery_file.py).
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from pathlib import Path

from aurora_mysql.encryption.keyring import Keyring
from aurora_mysql.errors import CorruptRecordError, StorageError
from aurora_mysql.network.roster import ZONE_QUORUM, ZONES
from aurora_mysql.util import path_checks
from aurora_mysql.util.durable_files import write_durably

log = logging.getLogger(__name__)


class Keyrings:
    """The keyrings of one volume or one exported snapshot. Methods block."""

    @classmethod
    def for_volume(cls, volume_dir: Path) -> Keyrings:
        return cls([volume_dir / zone for zone in ZONES])

    def __init__(self, zones: Sequence[Path]) -> None:
        self._directories = [zone / "keyrings" for zone in zones]
        self._quorum = min(ZONE_QUORUM, len(zones))

    def read(self, root_id: str) -> list[Keyring]:
        """Return the distinct readable keyrings of a root key, highest generation first.

        Zones may differ during a rotation or after an interrupted one. Any keyring that unlocks is valid.
        """
        keyrings: list[Keyring] = []
        for directory in self._directories:
            path = directory / f"{root_id}.json"
            try:
                keyring = Keyring.decode(path.read_bytes(), str(path))
            except (OSError, CorruptRecordError) as error:
                log.warning("keyring %s can't be used: %s", path, error)
                continue
            if keyring.root_id == root_id and keyring not in keyrings:
                keyrings.append(keyring)
        return sorted(keyrings, key=lambda keyring: keyring.generation, reverse=True)

    def newest(self, root_id: str) -> Keyring:
        """Return the keyring with the highest generation. Raises StorageError if none is readable."""
        for keyring in self.read(root_id):
            return keyring
        raise StorageError(f"the keyring of root key {root_id} is in no zone: nothing encrypted with it can be opened")

    def write(self, keyring: Keyring) -> None:
        """Write `keyring` to every zone.

        Raises:
            StorageError: fewer than two zones accepted it. The others may have the old or the new keyring.
        """
        data, stored = keyring.encode(), 0
        for directory in self._directories:
            path = directory / f"{keyring.root_id}.json"
            try:
                if not path_checks.exists(path) or path.read_bytes() != data:
                    write_durably(path, data)
                stored += 1
            except OSError as error:
                log.warning("keyring not stored in %s: %s", directory, error)
        if stored < self._quorum:
            raise StorageError(f"only {stored} zones could store the keyring")

    def add(self, keyring: Keyring) -> None:
        """Write the keyring of a root key that is new to the volume. Raises like :meth:`write`."""
        self.write(keyring)

    def remove(self, root_id: str) -> None:
        """Remove the keyring of a root key that no longer encrypts any data."""
        for directory in self._directories:
            (directory / f"{root_id}.json").unlink(missing_ok=True)

    def root_ids(self) -> list[str]:
        return sorted({path.stem for directory in self._directories for path in directory.glob("*.json")})
