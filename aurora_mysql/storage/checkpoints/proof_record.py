"""The progress of a long proof, with which any instance can continue it. It is in the zones."""

from __future__ import annotations

import base64
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace

from aurora_mysql.encryption.encrypted_bytes import decrypt_bytes, encrypt_bytes
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.storage.checkpoints.zone_documents import ZoneDocuments
from aurora_mysql.storage.chunks.blob_store import BlobStore
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

_KEY, _PURPOSE = "location/proof.json", "proof progress"
#: In an unencrypted cluster, the cipher only detects damage.
_PUBLIC_KEY = RootKey("", bytes(32))


@dataclass(frozen=True, slots=True)
class ProofProgress:
    """The field names are stored.

    Attributes:
        lsn, time_us: identify the checkpoint.
        owner: identifies the process. An earlier one stops when it sees another.
        release: only this release can continue the proof.
        table_id: the tables with a lower id are proved.
        check: the core's progress in that table. It has a key of the table, so it is encrypted like the chunks.
        read_bytes, active_s: what the proof has read so far, and how long that took.
    """

    lsn: Lsn = ZERO_LSN
    time_us: int = 0
    owner: str = ""
    release: str = ""
    table_id: int = 0
    check: str = ""
    read_bytes: int = 0
    active_s: float = 0.0

    def is_of(self, checkpoint: Checkpoint) -> bool:
        return (self.lsn, self.time_us) == (checkpoint.lsn, checkpoint.time_us)


class ProofRecord:
    """Methods block. A lost or damaged record only makes a proof begin again."""

    def __init__(self, zones: Sequence[BlobStore], root: RootKey | None) -> None:
        self._zones, self._root = ZoneDocuments(zones), root or _PUBLIC_KEY

    def read(self) -> ProofProgress:
        return ProofProgress(**self._zones.read(_KEY, ProofProgress) or {})

    def write(self, progress: ProofProgress) -> None:
        """Raise StorageError unless two zones have stored it."""
        self._zones.write(_KEY, asdict(progress))

    def find_unfinished(self, checkpoints: Sequence[Checkpoint]) -> Checkpoint | None:
        """Return the checkpoint whose proof has begun, unless that one or a later one is proved."""
        progress, proved_lsn = self.read(), max((one.lsn for one in checkpoints if one.proved), default=ZERO_LSN)
        return next((one for one in checkpoints if progress.is_of(one) and one.lsn > proved_lsn), None)

    def seal(self, progress: ProofProgress, check: bytes) -> ProofProgress:
        sealed = encrypt_bytes(self._root, _PURPOSE, check, _identify(progress))
        return replace(progress, check=base64.b64encode(sealed).decode())

    def unseal(self, progress: ProofProgress) -> bytes | None:
        """Return the core's progress, or None if there is none, or the record is damaged."""
        try:
            return decrypt_bytes(self._root, _PURPOSE, base64.b64decode(progress.check), _identify(progress))
        except ValueError:
            return None


def _identify(progress: ProofProgress) -> bytes:
    return f"{progress.lsn} {progress.time_us} {progress.table_id}".encode()
