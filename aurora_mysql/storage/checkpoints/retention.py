"""Decide which checkpoints and how much redo to keep for point-in-time restore.

A restore replays redo on top of an earlier checkpoint. All redo after the oldest retained checkpoint is kept, so every
instant since that checkpoint can be restored. The empty database counts as a checkpoint before the first one.
"""

from __future__ import annotations

import itertools
import math
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from aurora_mysql.storage.chunks.index import count_shared, iter_changed
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.storage.chunks.shared_runs import SharedRuns, weigh_differences
from aurora_mysql.util.clock_periods import ClockHistory
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

#: The number of checkpoints that are always kept. The older one is a fallback if the newer one is unreadable.
MIN_CHECKPOINTS = 2

#: Restoring an instant replays redo that spans at most this fraction of its age (or one checkpoint interval).
REPLAY_SHARE = 0.5

#: Checkpoints of runs that only shorten a replay may add this many times the chunks of the largest, or a minimum.
_EXTRA_FACTOR, _MIN_EXTRA_CHUNKS = 3, 1024

_MIN_PROOF_INTERVAL_US, _MAX_PROOF_INTERVAL_US = 3600 * 10**6, 86_400 * 10**6
_MAX_LISTING_INTERVAL_S = 7 * 86_400


@dataclass(frozen=True, slots=True)
class Retention:
    """The retention policy. `window_s` is the longer of the restore and backtrack windows."""

    window_s: float = 0.0


@dataclass(frozen=True, slots=True)
class RestorePoint:
    """A checkpoint's LSN, the time of its last commit (Unix microseconds), and whether it was read in full."""

    lsn: Lsn
    time_us: int
    is_proved: bool = False


def to_points(checkpoints: Iterable[Checkpoint]) -> list[RestorePoint]:
    return [RestorePoint(checkpoint.lsn, checkpoint.time_us, checkpoint.proved) for checkpoint in checkpoints]


def correct_times(points: Iterable[RestorePoint], clock: ClockHistory | None, now_us: int) -> list[RestorePoint]:
    """Replace each time with `now_us` minus its age, which no jump of a clock changes. Without `clock`, all are new."""
    return [
        replace(point, time_us=now_us - (0 if clock is None else clock.find_age_us(point.lsn, point.time_us)))
        for point in points
    ]


def choose_retained(points: Sequence[RestorePoint], now_us: int, window_us: int) -> set[Lsn]:
    """Return the LSNs of the checkpoints to keep.

    The newest two and the newest proved one are always kept. So is the newest one at or before the start of the window,
    which makes the whole window restorable. Later ones are thinned out according to `REPLAY_SHARE`.
    """
    ordered = sorted(points, key=lambda point: point.lsn)
    newest, older = ordered[-MIN_CHECKPOINTS:], ordered[:-MIN_CHECKPOINTS]
    begin_us = now_us - window_us
    before_window = [point for point in ordered if point.time_us <= begin_us]
    base_lsn = before_window[-1].lsn if before_window else 0
    kept = {point.lsn for point in (*newest, *[point for point in ordered if point.is_proved][-1:])}
    candidates = [point for point in older if point.lsn >= base_lsn]
    before: RestorePoint | None = None
    for point, after in itertools.pairwise([*candidates, *newest[:1]]):
        gap_us = after.time_us - before.time_us if before is not None else None
        if gap_us is not None and gap_us <= (now_us - after.time_us) * REPLAY_SHARE:
            continue
        kept.add(point.lsn)
        before = point
    return kept


def choose_expired(
    lsns: Sequence[Lsn], readable: Sequence[RestorePoint], complete: Sequence[RestorePoint], now_us: int, window_us: int
) -> set[Lsn]:
    """Return which of the checkpoints at `lsns` have expired. The `complete` ones are readable, and lack no chunk.

    An incomplete checkpoint takes no other's place. An unreadable one expires once the window no longer reaches it.
    """
    kept = choose_retained(readable, now_us, window_us) | choose_retained(complete, now_us, window_us)
    base_lsn = max((point.lsn for point in complete if point.time_us <= now_us - window_us), default=0)
    readable_lsns, oldest_lsn = {point.lsn for point in readable}, min((base_lsn, *kept))
    return {lsn for lsn in lsns if lsn not in kept and (lsn in readable_lsns or lsn < oldest_lsn)}


def choose_too_large(checkpoints: Iterable[Checkpoint]) -> set[Lsn]:
    """Return the complete checkpoints of runs that should go, because merges have given too many their own files.

    The oldest stays, so the window doesn't change, and so does its successor, so that old redo can expire.
    The others go by what they free, for the replay that this adds. Raises StorageError if an index chunk is unreadable.
    """
    kept = sorted((one for one in checkpoints if one.has_only_runs), key=lambda one: one.lsn)
    needed = {one.lsn for one in (*kept[:2], *kept[-MIN_CHECKPOINTS:], *[one for one in kept if one.proved][-1:])}
    bits, users = {one.lsn: 1 << position for position, one in enumerate(kept)}, Counter[str]()
    runs, sizes = [one.runs for one in kept if one.runs is not None], dict[str, int]()
    if len(needed) == len(kept):
        return set()
    for one, weights in zip(kept, weigh_differences(runs), strict=True):
        users.update(dict.fromkeys(weights, bits[one.lsn]))
        sizes |= weights
    needed_bits = sum(bits[lsn] for lsn in needed)
    # This counts the extra chunks by the set of checkpoints that have them.
    extra = Counter[int]()
    for name, mask in users.items():
        extra[mask] += 0 if mask & needed_bits else sizes[name]
    limit, lsns = max([_MIN_EXTRA_CHUNKS, *(_EXTRA_FACTOR * one.estimate_parts() for one in runs)]), list(bits)
    while extra.total() > limit:
        # As in `choose_retained`, an older instant may need a longer replay.
        spans = {lsn: (lsns[at - 1], lsns[at + 1]) for at, lsn in enumerate(lsns) if lsn not in needed}
        gaps = {lsn: math.log((lsns[-1] - first + 1) / (lsns[-1] - last + 1)) for lsn, (first, last) in spans.items()}
        lsns.remove(dropped := max(gaps, key=lambda lsn: (extra[bits[lsn]] + 1) / gaps[lsn]))
        for mask in [mask for mask in extra if mask & bits[dropped]]:
            count = extra.pop(mask)
            extra[mask ^ bits[dropped]] += count
        del extra[0]
    return set(bits).difference(lsns)


def find_conversion(checkpoints: Iterable[Checkpoint]) -> set[Lsn]:
    """Return the first checkpoint of runs if a DuckDB file precedes it. Later states may not fit into such a file."""
    pairs = itertools.pairwise(sorted(checkpoints, key=lambda one: one.lsn))
    return {one.lsn for earlier, one in pairs if one.has_only_runs and not earlier.has_only_runs}


def is_proof_due(newest: Checkpoint, proved: Checkpoint | None, now_us: int, window_us: int) -> bool:
    """Return True if `newest` should be read in full, and so replace `proved` as the last resort of a recovery.

    The chunks of `proved` and all later redo are retained, so it must not differ too much or be too old.
    """
    if proved is None:
        return True
    max_age_us = min(max(window_us, _MIN_PROOF_INTERVAL_US), _MAX_PROOF_INTERVAL_US)
    return abs(now_us - proved.created_us) >= max_age_us or is_mostly_new(newest, proved)


def list_changed_chunks(checkpoint: Checkpoint, base: Checkpoint) -> list[int]:
    """Return the positions at which the file of `checkpoint` has another chunk than that of `base`."""
    return [position for position, _ in iter_changed(checkpoint.chunks, base.chunks)]


def is_mostly_new(checkpoint: Checkpoint, base: Checkpoint) -> bool:
    """Compare two states by their chunks. This may read index chunks, and raises StorageError."""
    if checkpoint.runs is not None:
        new, old = weigh_differences([checkpoint.runs, base.runs or SharedRuns("")])
        return 2 * sum(size for name, size in new.items() if name not in old) >= checkpoint.runs.estimate_parts()
    if 2 * count_shared(checkpoint.chunks, base.chunks) > len(checkpoint.chunks):
        return False
    return 2 * len(list_changed_chunks(checkpoint, base)) >= len(checkpoint.chunks)


def compute_listing_interval_s(states: Iterable[Checkpoint]) -> float:
    """Return the time between two listings of all chunks: a day for each TiB up to a week, or 0 if all are small."""
    chunks = max((one.estimate_chunks() for one in states if one.is_large), default=0)
    return min(chunks * 86_400 / (1 << 20), _MAX_LISTING_INTERVAL_S)


def needs_empty_database(points: Sequence[RestorePoint], now_us: int, window_us: int) -> bool:
    """Return True if the window starts before every checkpoint, so that a restore may replay the log from its start."""
    return all(point.time_us > now_us - window_us for point in points)


def log_floor_lsn(segments: Sequence[tuple[Lsn, int]], limit_bytes: int) -> Lsn:
    """Return the lowest LSN from which the log fits in `limit_bytes`, or 0 if it all fits or there is no limit.

    `segments` are ascending (start LSN, bytes) pairs. The last segment is always kept.
    """
    if limit_bytes <= 0:
        return ZERO_LSN
    total = 0
    for index in range(len(segments) - 1, -1, -1):
        total += segments[index][1]
        if total > limit_bytes and index < len(segments) - 1:
            return segments[index + 1][0]
    return ZERO_LSN
