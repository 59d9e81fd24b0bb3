"""Find the part of the log that a restore's target names, or refuse a time that the log can't place.

See "Commit times" in docs/internals/design/backups.md.
"""

from __future__ import annotations

import contextlib
import itertools
import logging
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple, Protocol

from aurora_mysql.backup.times import Position, RelativeTime, Target, format_instant
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.header import find_commit_time, find_first_lsn, peek_commit_time
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.util.clock_periods import MAX_DRIFT_US, ClockHistory, Period
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

log = logging.getLogger(__name__)

END_LSN = Lsn(1 << 62)
#: The search for signs of a jump in a log without a clock record reads at most this many commits.
_MAX_INSPECTED_COMMITS = 100_000
#: The search for the nearest times tries this many in each direction.
_MAX_TRIES = 4
_UNRECORDED = ClockHistory((Period(ZERO_LSN, 0, ZERO_LSN, 0, is_recorded=False),), 0, "")


class TargetError(StorageError):
    """The backups are intact, but don't have the requested state."""


class NotRetainedError(TargetError):
    """The target is before the earliest state."""


class NotReplicatedError(TargetError):
    """A secondary region may lack commits from before the target."""


class UnplacedTimeError(TargetError):
    """The commit times don't tell which commits precede `time_us`. `offers` describe the positions around it."""

    def __init__(self, time_us: int, offers: Sequence[str]) -> None:
        self.reason = f"the log can't place {format_instant(time_us)}, because the writer's clock has jumped"
        self.offers = offers
        advice = f": {', '.join(offers)}" if offers else ", or restore the last commit"
        super().__init__(f"{self.reason}. Choose another time, or a position with --to-lsn{advice}")


class Bounds(NamedTuple):
    """Select the commits up to `min_lsn`, and those up to `max_lsn` that are not later than `until_us`."""

    min_lsn: Lsn = ZERO_LSN
    max_lsn: Lsn = END_LSN
    until_us: int | None = None


class Log(Protocol):
    """The checkpoints and the redo of a cluster or of its bucket. Every method may raise StorageError."""

    def check_retained(self, bounds: Bounds) -> None:
        """Raise NotRetainedError if the state is before the earliest one."""

    def locate(self, bounds: Bounds) -> tuple[Lsn, int]:
        """Return the LSN and the time of the last commit within `bounds`."""

    def read(self, from_lsn: Lsn, to_lsn: Lsn) -> Iterable[Record]:
        """Yield the records in the range, up to the first that is missing."""

    def find_last_lsn(self) -> Lsn: ...

    def list_checkpoints(self) -> Iterable[Checkpoint]: ...

    def read_clock(self) -> ClockHistory | None:
        """Return the history of the writers' clocks, or None if none is recorded."""

    def find_complete_us(self) -> int | None:
        """Return the time after which a secondary region may lack commits, or None for any other log."""


def place(target: Target, source: Log, now_us: int) -> Bounds:
    """Return the bounds of `target`. Raises TargetError, or StorageError if the log can't be read."""
    if target is None:
        return Bounds()
    return _place_position(target, source) if isinstance(target, Position) else _place_time(target, source, now_us)


def _place_position(position: Position, source: Log) -> Bounds:
    """Return the bounds of the last commit that ends at or before `position`."""
    lsn, last_lsn = position.lsn, source.find_last_lsn()
    if lsn > last_lsn:
        raise TargetError(f"LSN {lsn} is after the last commit, LSN {last_lsn}")
    for record in source.read(lsn, lsn) if lsn > 0 else ():
        lsn = lsn if record.cpl else find_first_lsn(record) - 1
    if lsn <= 0:
        raise NotRetainedError(f"LSN {position.lsn} is before the first commit")
    return Bounds(max_lsn=lsn)


def _place_time(time_us: int, source: Log, now_us: int) -> Bounds:
    """Return the bounds of the commits up to `time_us`, if exactly one period's clock has shown it, and is trusted."""
    if (complete_us := source.find_complete_us()) is not None and time_us > complete_us:
        raise NotReplicatedError(
            f"this secondary region has the primary's commits only up to {format_instant(complete_us)}: choose an"
            " earlier time, or restore its last commit"
        )
    clock = source.read_clock() or _UNRECORDED
    found: dict[int, Bounds] = {}
    offers: dict[Lsn, str] = {}
    expired: NotRetainedError | None = None
    for index, period in enumerate(clock.periods):
        if (bounds := _find_bounds(clock, index, time_us, now_us)) is None:
            continue
        try:
            source.check_retained(bounds)
        except NotRetainedError as error:
            expired = error
            continue
        next_us = clock.periods[index + 1].start_us if index + 1 < len(clock.periods) else now_us
        if not period.is_recorded and (around := _find_unrecorded_jump(source, bounds, time_us, next_us)):
            offers |= around
        else:
            found[index] = bounds
    if len(found) == 1:
        ((index, bounds),) = found.items()
        is_comparable = not isinstance(time_us, RelativeTime) or clock.may_agree(index, len(clock.periods) - 1)
        if is_comparable and clock.is_trusted(index):
            return bounds
    if expired is not None and not found and not offers:
        raise expired
    offers = _list_offers(clock, found.values(), source, time_us) | offers
    raise UnplacedTimeError(time_us, [f"LSN {lsn} ({text})" for lsn, text in sorted(offers.items()) if lsn])


def find_nearest(time_us: int, source: Log, from_us: int, now_us: int) -> list[int]:
    """Return the nearest earlier and later time that can be placed, from `from_us` on. Either may be missing.

    They are whole milliseconds, because many clients of the API keep no more. Raises StorageError.
    """
    clock = source.read_clock() or _UNRECORDED
    indexes, edges_us = range(len(clock.periods)), set[int]()
    for index, period in enumerate(clock.periods):
        edges_us |= {period.start_us, period.end_us}
        if not period.is_recorded and (bounds := _find_bounds(clock, index, time_us, now_us)) is not None:
            with contextlib.suppress(NotRetainedError):
                edges_us.add(source.locate(bounds)[1])
    rounded_us = (at for edge in edges_us for at in ((edge - 1) // 1000 * 1000, edge // 1000 * 1000 + 1000))
    times_us = sorted(at for at in rounded_us if from_us <= at <= now_us)

    def is_shown_once(at_us: int) -> bool:
        shown = [index for index in indexes if _find_bounds(clock, index, at_us, now_us) is not None]
        return len(shown) == 1 and clock.is_trusted(shown[0])

    def can_place(at_us: int) -> bool:
        try:
            _place_time(at_us, source, now_us)
        except TargetError:
            return False
        return True

    nearest: list[int] = []
    for side in ([at for at in reversed(times_us) if at < time_us], [at for at in times_us if at > time_us]):
        nearest += itertools.islice(filter(can_place, itertools.islice(filter(is_shown_once, side), _MAX_TRIES)), 1)
    return nearest


def _find_bounds(clock: ClockHistory, index: int, time_us: int, now_us: int) -> Bounds | None:
    """Return the bounds of `time_us` in the period `index`, or None if its clock never showed that time."""
    period, following = clock.periods[index], clock.periods[index + 1 : index + 2]
    if time_us < period.start_us:
        return None
    if clock.is_open and not following:
        return Bounds(period.start_lsn, END_LSN, time_us)
    end_us = period.end_us
    for after in following:
        # The machine was off until the next period, unless that period's clock has turned out to be wrong.
        is_downtime = not after.is_measured and after.start_lsn == period.end_lsn
        if is_downtime and after.start_us <= now_us + MAX_DRIFT_US and clock.is_trusted(index + 1):
            end_us = max(end_us, after.start_us - 1)
    return Bounds(period.start_lsn, period.end_lsn, time_us) if time_us <= end_us else None


def _list_offers(clock: ClockHistory, found: Iterable[Bounds], source: Log, time_us: int) -> dict[Lsn, str]:
    """Return the retained positions that the operator may have meant, each with its description."""
    wanted = [(bounds, "by the clock of that time") for bounds in found]
    edges: list[tuple[Lsn, str]] = []
    for index, period in enumerate(clock.periods):
        difference_us, is_last = clock.find_difference_us(index), index == len(clock.periods) - 1
        then_us = time_us - difference_us
        if abs(difference_us) > MAX_DRIFT_US and period.start_us <= then_us <= period.end_us and period.is_recorded:
            wanted.append((Bounds(period.start_lsn, period.end_lsn, then_us), "by the present clock"))
        if not clock.is_trusted(index) or not period.is_recorded:
            continue
        if period.end_us < time_us and not (is_last and clock.is_open):
            edges[:] = [(period.end_lsn, f"before the jump, at {format_instant(period.end_us)}")]
        elif period.start_us > time_us:
            edges.append((period.start_lsn, f"after the jump, at {format_instant(period.start_us)}"))
            break
    offers: dict[Lsn, str] = {}
    for bounds, text in (*((Bounds(max_lsn=lsn), text) for lsn, text in edges), *wanted):
        try:
            source.check_retained(bounds)
            offers[bounds.max_lsn if bounds.until_us is None else _locate_offer(clock, bounds, source)] = text
        except StorageError as error:
            log.debug("a position is not offered: %s", error)
    return offers


def _locate_offer(clock: ClockHistory, bounds: Bounds, source: Log) -> Lsn:
    """Return the last commit within `bounds`, or the next one if that is the empty commit that marks a jump back.

    Both have the same rows, but a cluster that is restored to the first has a commit time ahead of its clock.
    """
    lsn = source.locate(bounds)[0]
    for period in clock.periods:
        is_next = period.start_lsn == lsn + 1 and period.known_jump_us < 0
        if is_next and source.locate(Bounds(max_lsn=period.start_lsn)) == (period.start_lsn, period.start_us):
            return period.start_lsn
    return lsn


def find_shown_positions(time_us: int, source: Log) -> list[Lsn]:
    """Return the retained positions at which a writer's clock has shown `time_us`. Raises StorageError."""
    clock, lsns = source.read_clock() or _UNRECORDED, list[Lsn]()
    for period in clock.periods:
        if period.is_recorded and period.start_us <= time_us <= period.end_us:
            bounds = Bounds(period.start_lsn, period.end_lsn, time_us)
            with contextlib.suppress(NotRetainedError):
                source.check_retained(bounds)
                lsns.append(_locate_offer(clock, bounds, source))
    return lsns


def _find_unrecorded_jump(source: Log, bounds: Bounds, time_us: int, next_us: int) -> dict[Lsn, str]:
    """Return the positions around `time_us` if the commits there show that a clock has jumped, or else nothing.

    Without a record, times never went back: after a jump back, each commit got the last one's time plus a microsecond.
    The first commit after a jump forward looks like one after a pause, until such a series follows. `next_us` is what
    the clock showed after all of these commits.
    """
    lsn, last_us = source.locate(bounds)
    offers = {lsn: f"the commit of {format_instant(last_us)}"}
    times_us = sorted((one.lsn, one.commit_time_us) for one in source.list_checkpoints() if one.commit_time_us)
    for (before_lsn, before_us), (after_lsn, after_us) in itertools.pairwise(times_us):
        # Times have gone back, so the record is lost. The restore would start beyond the jump, and never meet it.
        if after_us < before_us and after_lsn <= lsn:
            return offers | {before_lsn: f"before the jump, at {format_instant(before_us)}"}
    try:
        later = _list_commits(source.read(lsn + 1, bounds.max_lsn))
        following_lsn, following_us = next(later, (ZERO_LSN, time_us))
        if following_us - last_us <= MAX_DRIFT_US:
            return {}
        if following_lsn:
            offers[following_lsn] = f"the next one, of {format_instant(following_us)}"
        first_lsn = next(map(find_first_lsn, source.read(lsn, lsn) if lsn else ()), ZERO_LSN)
        before_us = find_commit_time(source.read, first_lsn - 1)
        is_jump = before_us > 0 and last_us - before_us <= 1
        if following_lsn and not is_jump:
            times = (commit_us for _, commit_us in itertools.islice(later, _MAX_INSPECTED_COMMITS))
            is_ahead = following_us > next_us + MAX_DRIFT_US
            is_jump = is_ahead or _has_stopped_times(following_us, times, 2 * following_us - last_us)
    except StorageError as error:  # a restore needs no later redo, so damage there must not stop it
        log.warning("the commits after LSN %d were not checked for jumps of the clock: %s", lsn, error)
        return {}
    return offers if is_jump else {}


def _has_stopped_times(previous_us: int, times: Iterable[int], until_us: int) -> bool:
    """Return whether the times have stalled before `until_us`. Under load, two commits can be as close by chance."""
    was_pause, was_close = True, False
    for time_us in times:
        step_us, previous_us = time_us - previous_us, time_us
        is_pause, is_close = step_us > MAX_DRIFT_US, step_us <= 1
        if step_us < 0 or (is_close and (was_close or was_pause)) or (was_close and is_pause):
            return True
        if time_us > until_us:
            return False
        was_pause, was_close = is_pause, is_close
    return was_close


def _list_commits(records: Iterable[Record]) -> Iterator[tuple[Lsn, int]]:
    time_us = 0
    for record in records:
        time_us = peek_commit_time(record) or time_us
        if record.cpl:
            yield record.lsn, time_us
