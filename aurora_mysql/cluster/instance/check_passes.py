"""Estimate how long the proof and the scrubber need for one pass over all data. This module does no I/O."""

from __future__ import annotations

from dataclasses import dataclass, field

from aurora_mysql.cluster.process.status_document import CheckPasses
from aurora_mysql.storage.checkpoints.proof_record import ProofProgress
from aurora_mysql.storage.chunks.scrubber import ChunkScrubStatus

#: A shorter pass is mostly fixed costs, and says nothing about the rate.
_MIN_MEASURED_BYTES = 256 << 20


@dataclass(frozen=True, slots=True)
class ProofState:
    """The record of the last long proof, and whether that has yet to end."""

    progress: ProofProgress = field(default_factory=ProofProgress)
    is_unfinished: bool = False


def estimate_passes(
    data_bytes: int, replicas: int, scrub: ChunkScrubStatus, proof: ProofState, rates: tuple[int, int]
) -> CheckPasses:
    """`rates` has the bytes that the scrubber and the proof may read in a second."""
    (scrub_rate, proof_rate), progress = rates, proof.progress
    scrubbed_bytes = replicas * data_bytes
    return {
        "scrub_s": _estimate_s(scrubbed_bytes, scrub_rate, scrub.checked_bytes, scrub.active_s) if scrub_rate else None,
        "proof_s": _estimate_s(data_bytes, proof_rate, progress.read_bytes, progress.active_s),
        "proof_percent": min(100 * progress.read_bytes // max(data_bytes, 1), 99) if proof.is_unfinished else None,
    }


def _estimate_s(size_bytes: int, bytes_per_s: int, measured_bytes: int, measured_s: float) -> int:
    is_measured = measured_bytes >= _MIN_MEASURED_BYTES
    return round(size_bytes * max(1 / bytes_per_s, measured_s / measured_bytes if is_measured else 0))
