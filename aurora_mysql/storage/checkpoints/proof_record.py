"""The progress of a long proof, with which any instance can continue it. It is in the zones."""

from __future__ import annotations

import base64
import hashlib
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
_MAX_ATTEMPTS = 5


@dataclass(frozen=True, slots=True)
class ProofProgress:
    """The field names are stored.

    Attributes:
        lsn, runs: identify the checkpoint. One that is withdrawn may be followed by other runs at the same LSN.
        owner: identifies the process. An earlier one stops when it sees another.
        release: only this release can continue the proof.
        table_id: the tables with a lower id are proved.
        check: the core's progress in that table. It has a key of the table, so it is encrypted like the chunks.
        read_bytes, active_s: what the proof has read so far, and how long that took.
        attempts: how often it has been continued since it last made progress.
    """

    lsn: Lsn = ZERO_LSN
    runs: str = ""
    owner: str = ""
    release: str = ""
    table_id: int = 0
    check: str = ""
    read_bytes: int = 0
    active_s: float = 0.0
    attempts: int = 0

    def is_of(self, checkpoint: Checkpoint) -> bool:
        return (self.lsn, self.runs) == (checkpoint.lsn, identify_runs(checkpoint))


def identify_runs(checkpoint: Checkpoint) -> str:
    return hashlib.sha256(b"" if checkpoint.runs is None else checkpoint.runs.root.encode()).hexdigest()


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
        """Return the checkpoint whose proof has begun, unless it or a later one is proved, or it keeps failing."""
        progress, proved_lsn = self.read(), max((one.lsn for one in checkpoints if one.proved), default=ZERO_LSN)
        if progress.lsn <= proved_lsn or progress.attempts > _MAX_ATTEMPTS:
            return None
        return next(filter(progress.is_of, checkpoints), None)

    def count_attempt(self) -> None:
        progress = self.read()
        self.write(replace(progress, attempts=progress.attempts + 1))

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
    return f"{progress.lsn} {progress.runs} {progress.table_id}".encode()
