"""Generate the scripts of a seed, and run each on the endpoint and on PostgreSQL."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from random import Random

from tests.postgresql.concurrent.comparison import (
    FAILURES,
    Outcome,
    Verdict,
    can_serialize,
    compare,
    delay_wait,
    list_serial_orders,
)
from tests.postgresql.concurrent.databases import WAITS, EndpointDatabase, Event, ReferenceDatabase
from tests.postgresql.concurrent.known import SKIP_UNCHANGED_KEYS, has_reused_key, watch_keys
from tests.postgresql.concurrent.schemas import LAST_ID, TABLES, Schema
from tests.postgresql.concurrent.script import LEVELS, PROTOCOLS, SESSIONS, Script, Step
from tests.postgresql.concurrent.statements import Generator
from tests.support.postgresql import WARM_EXECUTIONS, Endpoint, Server

#: The nodes that PostgreSQL's planner must avoid. The first plan visits rows in key order, as the endpoint mostly does.
#: The others are tried after a difference, because the result of any plan is correct.
_PLANS = (
    ("seqscan", "bitmapscan", "hashjoin", "mergejoin", "hashagg"),
    ("seqscan", "bitmapscan", "nestloop", "mergejoin"),
    ("seqscan", "bitmapscan", "nestloop", "hashjoin"),
    ("indexscan", "bitmapscan"),
)


def _interleave(random: Random, programs: dict[str, list[str]]) -> tuple[Step, ...]:
    """Merge the sessions' statements. A session tends to yield before its COMMIT, so that the other one meets locks."""
    left = {session: list(statements) for session, statements in programs.items()}
    steps: list[Step] = []
    while ready := [session for session in left if left[session]]:
        weights = [0.25 if left[session][0] in ("COMMIT", "ROLLBACK") else 1 for session in ready]
        (session,) = random.choices(ready, weights)
        steps.append(Step(session, left[session].pop(0)))
    return tuple(steps)


def check_serial_orders(reference: ReferenceDatabase, script: Script, events: list[Event]) -> Verdict:
    """Search for an order in which PostgreSQL gives the committed transactions the same results, one after another."""
    if any(event.status == "0A000" for event in events) or not can_serialize(script, events):
        return Verdict.NOT_COMPARABLE
    for plan in _PLANS:
        reference.choose_plans(plan)
        for serial, expected in list_serial_orders(script, events):
            if compare(serial, expected, reference.run(serial)).verdict == Verdict.SAME:
                return Verdict.SERIALIZABLE
    return Verdict.NOT_SERIALIZABLE


class Tester:
    """`counts` has the numbers of the endpoint's statements, waits and errors."""

    __test__ = False

    def __init__(self, endpoint: Endpoint, reference: Server) -> None:
        self._endpoint, self._reference = endpoint, reference
        self._ours: EndpointDatabase | None = None
        self._theirs: ReferenceDatabase | None = None
        self.counts: Counter[str] = Counter()

    def close(self) -> None:
        """Drop the databases, and with them what the endpoint has cached."""
        for database in filter(None, (self._ours, self._theirs)):
            database.close()
        self._ours = self._theirs = None

    def run_seed(self, seed: int, count: int) -> Iterator[tuple[Script, Outcome]]:
        """Run `count` pairs of sessions in one schema.

        Each pair runs at every level, and then again at READ COMMITTED, the only one at which the core runs warm
        statements. Each run has other rows and another interleaving.
        """
        schema = Schema(Random(seed))
        for number in range(count):
            random = Random(f"{seed} {number}")
            focus = (random.choice(TABLES), random.randint(1, LAST_ID - 1))
            is_short = random.random() < 0.25
            generate = Generator.generate_short_transactions if is_short else Generator.generate_transactions
            programs = {name: generate(Generator(random, schema, name, focus)) for name in SESSIONS}
            protocol = random.choice(PROTOCOLS)
            repetitions = WARM_EXECUTIONS + 2 if is_short else WARM_EXECUTIONS - 1
            for level in (*random.sample(LEVELS, len(LEVELS)), *[LEVELS[0]] * repetitions):
                # PostgreSQL is the faster side, so it tries several interleavings for one with a wait.
                for _ in range(random.choice((1, 4, 4))):
                    steps = _interleave(random, programs)
                    script = Script(schema.statements, schema.generate_data(random), steps, level, protocol)
                    self._install(script.schema)
                    theirs = self._run_reference(script)
                    if any(event.status == WAITS for event in theirs):
                        break
                outcome = self._compare(script, theirs)
                yield script, outcome
                if outcome.verdict in FAILURES:
                    break
                if outcome.verdict == Verdict.REFUSED:
                    session, refused = steps[outcome.ours.at]
                    programs[session].remove(refused)

    def replay(self, script: Script) -> Outcome:
        """Run a script in new databases until it fails or its statements are warm."""
        self.close()
        for _ in range(WARM_EXECUTIONS + 1):
            if (outcome := self.run(script)).verdict in FAILURES:
                break
        return outcome

    def run(self, script: Script) -> Outcome:
        self._install(script.schema)
        return self._compare(script, self._run_reference(script))

    def _install(self, schema: tuple[str, ...]) -> None:
        if not (self._ours and all(side.try_change_triggers(schema) for side in (self._ours, self._theirs))):
            self.close()
            self._theirs = ReferenceDatabase(self._reference, schema)
            self._ours = EndpointDatabase(self._endpoint, schema)

    def _compare(self, script: Script, theirs: list[Event]) -> Outcome:
        ours = self._ours.run(script, theirs)
        self.counts.update("waits" if event.status == WAITS else "statements" for event in ours[:-1])
        self.counts["in the core"] += self._ours.native_count
        self.counts["errors"] += sum(bool(event.error) for event in ours)
        outcome = compare(script, ours, theirs)
        if outcome.verdict == Verdict.DIFFERENT:
            others = (compare(script, ours, self._run_reference(script, plan)) for plan in _PLANS[1:])
            if any(other.verdict in (Verdict.SAME, Verdict.DEADLOCK) for other in others):
                return outcome._replace(verdict=Verdict.OTHER_PLAN)
            if self._matches_later_start(script, ours, outcome.ours):
                return outcome._replace(verdict=Verdict.LATER_START)
            if self._repeats_check(script, ours):
                return outcome._replace(verdict=Verdict.REPEATED_CHECK)
            if self._reuses_key(script, outcome.ours):
                return outcome._replace(verdict=Verdict.REUSED_KEY)
        if outcome.verdict == Verdict.SERIALIZABLE:
            return outcome._replace(verdict=check_serial_orders(self._theirs, script, ours))
        return outcome

    def _matches_later_start(self, script: Script, ours: list[Event], own: Event) -> bool:
        if (order := delay_wait(script, ours, own)) is None:
            return False
        delayed = self._run_reference(script._replace(steps=tuple(script.steps[at] for at in order)))
        theirs = [event._replace(at=[*order, len(order)][event.at]) for event in delayed]
        ends = ([event for event in events if event.status != WAITS] for events in (ours, theirs))
        return compare(script, *ends).verdict == Verdict.SAME

    def _repeats_check(self, script: Script, ours: list[Event]) -> bool:
        with closing(ReferenceDatabase(self._reference, (*script.schema, SKIP_UNCHANGED_KEYS))) as database:
            database.choose_plans(_PLANS[0])
            return compare(script, ours, database.run(script)).verdict not in FAILURES

    def _reuses_key(self, script: Script, own: Event) -> bool:
        if script.level == LEVELS[0] and not any("ISOLATION LEVEL" in step.sql for step in script.steps):
            return False
        watched = watch_keys(script)
        with closing(ReferenceDatabase(self._reference, watched.schema)) as database:
            database.choose_plans(_PLANS[0])
            return has_reused_key(script, database.run(watched), own)

    def _run_reference(self, script: Script, plan: tuple[str, ...] = _PLANS[0]) -> list[Event]:
        self._theirs.choose_plans(plan)
        return self._theirs.run(script)
