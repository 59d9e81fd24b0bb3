"""The load of one period of time, and how periods are merged, limited in size and encoded. This module does no I/O.

Load is counted in *session seconds*: each sample of a running or waiting session stands for one second. The order of
the fields of the named tuples is stored (see docs/internals/formats.md).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

import msgpack
import zstandard

#: A stored period describes at most this many of each. The load of the others is kept without its details.
MAX_STATEMENTS, MAX_BLOCKERS, MAX_DEADLOCKS, MAX_ACTIVITIES = 50, 20, 10, 300
#: A period that is still growing keeps this many times more, so that a newcomer can catch up with the others.
GROWING_SCALE = 10
MAX_EXAMPLE_BYTES, MAX_TEXT_BYTES, MAX_NAME_BYTES = 4096, 1024, 256
#: The value of a field whose details were not kept.
OTHER = "(other)"
IDLE = "idle"
#: The statement of a blocker that is a prepared XA transaction has these words and its XID.
XA_PREPARE = "XA PREPARE"
_FORMAT = 1


class Activity(NamedTuple):
    """Describes what sessions were doing. `statement` and `blocker` are keys in their period, OTHER, or '' for none."""

    instance: str
    wait: str
    statement: str
    database: str
    user: str
    host: str
    blocker: str


class Statement(NamedTuple):
    """A digest's text, and the execution of it that had run longest when it was sampled."""

    text: str
    example: str
    is_complete: bool
    keyword: str
    is_postgresql: bool
    database: str
    account_user: str
    account_host: str
    elapsed_s: float
    python_reason: str
    duckdb_reason: str


class Blocker(NamedTuple):
    """A transaction or a session for whose lock others have waited.

    Attributes:
        state: IDLE, or its own wait. `state_s` is how long it had been idle, or its statement had been running.
        statement: its running or last statement, with values, or '' if that is unknown.
        blocked_by: the connection for which it waited itself, or 0.
    """

    instance: str
    connection_id: int
    user: str
    host: str
    database: str
    lock: str
    state: str
    state_s: float
    transaction_age_s: float | None
    statement: str
    blocked_by: int
    first_seen_s: int
    last_seen_s: int

    def merge(self, other: Blocker) -> Blocker:
        """Keep the state that lasted longest, because the statement that ends a blockage doesn't explain it."""
        ages_s = [age_s for age_s in (self.transaction_age_s, other.transaction_age_s) if age_s is not None]
        return (self if self.state_s > other.state_s else other)._replace(
            transaction_age_s=max(ages_s, default=None),
            first_seen_s=min(self.first_seen_s, other.first_seen_s),
            last_seen_s=max(self.last_seen_s, other.last_seen_s),
        )


class Participant(NamedTuple):
    """A session in a deadlock, and the lock that it wanted. The next participant held that lock."""

    connection_id: int
    user: str
    host: str
    lock: str
    statement: str
    is_victim: bool


class Deadlock(NamedTuple):
    time_s: float
    instance: str
    participants: tuple[Participant, ...]


def clip_text(text: str, max_bytes: int) -> str:
    """Return the beginning of `text` as valid Unicode. A client's statement may contain any bytes."""
    return text[:max_bytes].encode(errors="replace")[:max_bytes].decode(errors="ignore")


def rank[Key: Hashable](seconds: Mapping[Key, float]) -> list[tuple[Key, float]]:
    """Return the items with the most load first."""
    return sorted(seconds.items(), key=lambda item: -item[1])


@dataclass(slots=True)
class Period:
    """The load from `start_s` to before `end_s`, in Unix time.

    Attributes:
        deadlocks: the latest of `deadlock_count`.
        ages_s: by wait, the sum over its samples of how long their statements had been running. Time spent
            waiting for locks counts only for the lock waits.
    """

    start_s: int
    end_s: int
    seconds: defaultdict[Activity, float] = field(default_factory=lambda: defaultdict(float))
    statements: dict[str, Statement] = field(default_factory=dict)
    blockers: dict[str, Blocker] = field(default_factory=dict)
    deadlocks: list[Deadlock] = field(default_factory=list)
    deadlock_count: int = 0
    ages_s: defaultdict[str, float] = field(default_factory=lambda: defaultdict(float))

    @property
    def is_empty(self) -> bool:
        return not (self.seconds or self.deadlock_count)

    def sum_by[Key: Hashable](self, get_key: Callable[[Activity], Key]) -> defaultdict[Key, float]:
        sums = defaultdict[Key, float](float)
        for activity, seconds in self.seconds.items():
            sums[get_key(activity)] += seconds
        return sums

    def add_statement(self, key: str, statement: Statement) -> None:
        if key not in self.statements or statement.elapsed_s > self.statements[key].elapsed_s:
            self.statements[key] = statement

    def add(self, other: Period) -> None:
        """Add the load of another period or instance. The size stays within a multiple of a stored period's."""
        for activity, seconds in other.seconds.items():
            self.seconds[activity] += seconds
        for wait, age_s in other.ages_s.items():
            self.ages_s[wait] += age_s
        for key, statement in other.statements.items():
            self.add_statement(key, statement)
        for key, blocker in other.blockers.items():
            self.blockers[key] = self.blockers[key].merge(blocker) if key in self.blockers else blocker
        if other.deadlock_count:
            self.deadlocks = sorted((*self.deadlocks, *other.deadlocks))[-MAX_DEADLOCKS:]
            self.deadlock_count += other.deadlock_count
        if self._exceeds(2 * GROWING_SCALE):
            limited = self.limit(GROWING_SCALE)
            self.seconds, self.statements, self.blockers = limited.seconds, limited.statements, limited.blockers

    def _exceeds(self, scale: int) -> bool:
        return (
            len(self.statements) > scale * MAX_STATEMENTS
            or len(self.blockers) > scale * MAX_BLOCKERS
            or len(self.seconds) > scale * MAX_ACTIVITIES
        )

    def limit(self, scale: int = 1) -> Period:
        """Return a period with the details of only the largest contributors. The load of each wait stays the same."""
        if not self._exceeds(scale):
            return self
        statements = _keep_largest(self.statements, self.sum_by(lambda it: it.statement), scale * MAX_STATEMENTS)
        blockers = _keep_largest(self.blockers, self.sum_by(lambda it: it.blocker), scale * MAX_BLOCKERS)

        def drop_details(activity: Activity) -> Activity:
            statement, blocker = activity.statement, activity.blocker
            return activity._replace(
                statement=statement if not statement or statement in statements else OTHER,
                blocker=blocker if not blocker or blocker in blockers else OTHER,
            )

        seconds = _limit_activities(self.sum_by(drop_details), scale * MAX_ACTIVITIES)
        return replace(self, seconds=seconds, statements=statements, blockers=blockers)

    def select(self, accepts: Callable[[Activity], bool]) -> Period:
        """Return some of the activities, with their statements and blockers, and without deadlocks and ages."""
        part = Period(self.start_s, self.end_s)
        part.seconds.update(item for item in self.seconds.items() if accepts(item[0]))
        for activity in part.seconds:
            if activity.statement in self.statements:
                part.statements[activity.statement] = self.statements[activity.statement]
            if activity.blocker in self.blockers:
                part.blockers[activity.blocker] = self.blockers[activity.blocker]
        return part

    def rename_instances(self, get_name: Callable[[str], str]) -> None:
        """Replace the ids of the instances, which the samples have, by their current names."""
        self.seconds = self.sum_by(lambda it: it._replace(instance=get_name(it.instance)))
        self.blockers = {key: it._replace(instance=get_name(it.instance)) for key, it in self.blockers.items()}
        self.deadlocks = [it._replace(instance=get_name(it.instance)) for it in self.deadlocks]

    def cut(self, start_s: int, end_s: int) -> Period:
        """Return the part within an overlapping range, as if the load had been even."""
        start_s, end_s = max(start_s, self.start_s), min(end_s, self.end_s)
        share = (end_s - start_s) / (self.end_s - self.start_s)
        if share == 1:
            return self
        seconds = defaultdict(float, {activity: share * whole for activity, whole in self.seconds.items()})
        deadlocks = [deadlock for deadlock in self.deadlocks if start_s <= deadlock.time_s < end_s]
        count = max(len(deadlocks), int(share * self.deadlock_count))
        ages_s = defaultdict(float, {wait: share * whole for wait, whole in self.ages_s.items()})
        return Period(start_s, end_s, seconds, self.statements, self.blockers, deadlocks, count, ages_s)

    def encode(self) -> bytes:
        """Return the limited period in its stored format."""
        kept = self.limit()
        fields = kept.start_s, kept.end_s, list(kept.seconds.items()), kept.statements, kept.blockers, kept.deadlocks
        return bytes(zstandard.compress(msgpack.packb((_FORMAT, *fields, kept.deadlock_count, kept.ages_s))))

    @classmethod
    def try_decode(cls, data: bytes) -> Period | None:
        """Return None for data that is damaged or has a later format."""
        try:
            version, start_s, end_s, seconds, statements, blockers, deadlocks, count, ages_s = msgpack.unpackb(
                zstandard.decompress(data)
            )
            period = cls(
                start_s,
                end_s,
                defaultdict(float, {Activity(*activity): value for activity, value in seconds}),
                {key: Statement(*fields) for key, fields in statements.items()},
                {key: Blocker(*fields) for key, fields in blockers.items()},
                [Deadlock(at_s, name, tuple(map(Participant._make, cycle))) for at_s, name, cycle in deadlocks],
                count,
                defaultdict(float, ages_s),
            )
        except (zstandard.ZstdError, ValueError, TypeError, AttributeError):
            return None
        return period if version == _FORMAT else None


def _keep_largest[Details](details: dict[str, Details], seconds: Mapping[str, float], count: int) -> dict[str, Details]:
    keys = [key for key, _ in rank(seconds) if key in details]
    return {key: details[key] for key in keys[:count]}


#: The ways to merge small activities, with the least useful details first.
_SIMPLIFICATIONS: tuple[Callable[[Activity], Activity], ...] = (
    lambda it: it._replace(host=OTHER),
    lambda it: it._replace(host=OTHER, user=OTHER, database=OTHER),
    lambda it: Activity(it.instance, it.wait, OTHER, OTHER, OTHER, OTHER, it.blocker and OTHER),
)


def _limit_activities(seconds: defaultdict[Activity, float], count: int) -> defaultdict[Activity, float]:
    """Keep the larger half of `count` activities, and simplify the others until they fit into the rest."""
    for simplify in _SIMPLIFICATIONS:
        if len(seconds) <= count:
            break
        ranked = rank(seconds)
        seconds = defaultdict(float, ranked[: count // 2])
        for activity, value in ranked[count // 2 :]:
            seconds[simplify(activity)] += value
    return seconds
