"""Decide which times a bucket can restore, from its checkpoints and the names of its redo. This module does no I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from aurora_mysql.backup.times import format_instant
from aurora_mysql.storage.checkpoints.redo_archive import RedoRange
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

_MAX_NAMED = 3


class Gap(NamedTuple):
    """Records that no object has. `after_us` is the time of an earlier commit, or 0 if none is known."""

    first_lsn: Lsn
    last_lsn: Lsn
    after_us: int = 0


class Base(NamedTuple):
    """A checkpoint or the empty database, on top of which a restore replays redo."""

    lsn: Lsn
    time_us: int
    is_complete: bool = True


class Loss(NamedTuple):
    """A period that may not be restorable. `to_us` is None if it lasts until now."""

    from_us: int
    to_us: int | None


def find_gaps(spans: Iterable[RedoRange], from_lsn: Lsn, to_lsn: Lsn) -> list[Gap]:
    """Return the records in the range that the `spans` lack. These are ordered by their last LSN, and may overlap."""
    runs: list[RedoRange] = []  # each is a series without a gap, with the time of its latest object
    for span in spans:
        first_lsn, time_us = span.first_lsn, span.time_us
        while runs and runs[-1].last_lsn + 1 >= first_lsn:
            run = runs.pop()
            first_lsn, time_us = min(first_lsn, run.first_lsn), max(time_us, run.time_us)
        runs.append(RedoRange(span.last_lsn, first_lsn, time_us))
    gaps, after_us = [], 0
    for run in (*runs, RedoRange(to_lsn + 1, to_lsn + 1, 0)):
        if from_lsn <= (last_lsn := min(run.first_lsn - 1, to_lsn)):
            gaps.append(Gap(from_lsn, last_lsn, after_us))
        from_lsn, after_us = max(from_lsn, run.last_lsn + 1), max(after_us, run.time_us)
    return gaps


def find_losses(bases: Iterable[Base], gaps: Iterable[Gap], window_start_us: int) -> list[Loss]:
    """Return the periods since `window_start_us` for which a complete base, or the redo after it, is missing."""
    ordered = sorted(bases)
    if not ordered:
        return [Loss(0, None)]

    def find_resumption(lsn: Lsn) -> int | None:
        return next((base.time_us for base in ordered if base.is_complete and base.lsn >= lsn), None)

    found = [] if ordered[0].is_complete else [Loss(ordered[0].time_us, find_resumption(ZERO_LSN))]
    for gap in gaps:
        if gap.last_lsn > ordered[0].lsn:
            base_us = max((base.time_us for base in ordered if base.lsn < gap.first_lsn), default=ordered[0].time_us)
            found.append(Loss(max(base_us, gap.after_us), find_resumption(gap.last_lsn)))
    losses: list[Loss] = []
    for loss in found:
        if losses and (losses[-1].to_us is None or losses[-1].to_us >= loss.from_us):
            losses[-1] = Loss(losses[-1].from_us, loss.to_us)
        else:
            losses.append(loss)
    return [loss for loss in losses if loss.to_us is None or loss.to_us > window_start_us]


def describe_damage(losses: Sequence[Loss], snapshots: Mapping[str, str]) -> list[str]:
    """Return texts for the lost periods, and for the `snapshots` that are given with what each of them lacks."""
    texts = []
    if losses:
        periods = [_format_period(loss) for loss in losses]
        texts.append(f"the bucket has lost objects, and can't restore the time {_list_some(periods)}")
    if snapshots:
        named = [f"{name} ({snapshots[name]})" for name in sorted(snapshots)]
        texts.append(f"the bucket can't restore the snapshot{'s' * (len(named) > 1)} {_list_some(named)}")
    return texts


def describe_missing_chunks(count: int) -> str:
    return f"{count} chunks are lost" if count > 1 else "a chunk is lost"


def _format_period(loss: Loss) -> str:
    start = format_instant(loss.from_us) if loss.from_us else "the start"
    return f"from {start} to {'now' if loss.to_us is None else format_instant(loss.to_us)}"


def _list_some(texts: Sequence[str]) -> str:
    more = len(texts) - _MAX_NAMED
    return ", ".join(texts[:_MAX_NAMED]) + (f" and {more} more" if more > 0 else "")
