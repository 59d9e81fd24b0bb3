"""Generate a script from a seed, one step at a time, against the schema as it is at that step."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Protocol

from tests.stateful.ddl import Ddl
from tests.stateful.dml import Dml
from tests.stateful.expressions import AUDIT_TABLE, Expressions
from tests.stateful.partitions import Partitions
from tests.stateful.programs import Programs
from tests.stateful.schema import Schema, Table
from tests.stateful.script import MAX_SESSIONS, Step

#: The weights of the statement kinds in each profile.
PROFILES: dict[str, dict[str, float]] = {
    "writes": {"write": 20, "read": 3, "transaction": 3, "setting": 1, "alter": 1, "table": 0.3, "trigger": 0.5},
    "schema": {"write": 10, "read": 1, "setting": 0.3, "alter": 7, "table": 1, "trigger": 0.3, "view": 0.3},
    "sessions": {"write": 12, "read": 3, "locking_read": 3, "transaction": 7, "setting": 0.3, "alter": 0.2},
    "views": {"write": 14, "read": 4, "transaction": 1, "setting": 0.3, "alter": 0.5, "table": 0.3, "view": 2},
    "programs": {"write": 5, "call": 10, "transaction": 2, "setting": 0.3, "trigger": 0.3},
    "partitions": {"write": 10, "partition": 6, "transaction": 1, "alter": 0.5},
}
#: Seeds take their profiles from this list in rotation.
_ROTATION = ("writes", "schema", "sessions", "views", "schema", "sessions", "programs", "writes", "schema", "sessions")
_ROTATION += ("partitions",)
_SETTINGS = {
    "sql_mode = ''": 2,
    "sql_mode = DEFAULT": 3,
    "sql_mode = 'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO'": 1,
    "time_zone = '+13:00'": 1,
    "time_zone = '+00:00'": 1,
    "foreign_key_checks = 0": 0.7,
    "foreign_key_checks = 1": 1,
    "autocommit = 0": 1,
    "autocommit = 1": 1,
    "auto_increment_increment = 3": 0.1,
}
_TRANSACTION_CONTROL = {
    "BEGIN": 8, "COMMIT": 5, "ROLLBACK": 2, "SAVEPOINT s": 1, "ROLLBACK TO s": 1,
    "START TRANSACTION WITH CONSISTENT SNAPSHOT": 1,
}  # fmt: skip


class RunState(Protocol):
    """The generator reads this state of the run before each step."""

    @property
    def schema(self) -> Schema: ...

    def is_blocked(self, session: int) -> bool: ...


def profile_of(seed: int) -> str:
    return _ROTATION[seed % len(_ROTATION)]


class Generator:
    def __init__(self, seed: int, profile: str) -> None:
        self._profile = profile
        self._x = x = Expressions(seed)
        self._ddl, self._dml = Ddl(x), Dml(x)
        self._programs, self._partitions = Programs(x, self._dml), Partitions(x, self._ddl)
        self._session_count = x.random.randint(2, MAX_SESSIONS) if profile == "sessions" else 1
        self._recent_writes: list[str] = []

    def steps(self, state: RunState, count: int) -> Iterator[Step]:
        """Yield the set-up and then `count` random steps. The caller runs each step before it asks for the next."""
        x = self._x
        for step in self._setup():
            yield step
            x.schema = state.schema
        for _ in range(count):
            session = x.pick([number for number in range(self._session_count) if not state.is_blocked(number)])
            step = Step(session, self._statement())
            if step.is_ddl:
                self._recent_writes.clear()
            yield step
            x.schema = state.schema

    def _setup(self) -> Iterator[Step]:
        x = self._x
        yield Step(0, f"CREATE TABLE {AUDIT_TABLE} (event VARCHAR(9), value VARCHAR(40))")
        table_count = x.random.randint(1, 2 if self._profile in ("sessions", "partitions") else 3)
        while len(x.base_tables) < table_count:
            yield Step(0, (self._partitions if self._profile == "partitions" else self._ddl).create_table())
        for table in x.base_tables:
            yield from (Step(0, self._dml.insert(table, plain=True)) for _ in range(3))
        if self._profile == "views":
            yield from (Step(0, self._ddl.create_view(self._pick_table())) for _ in range(2))
        if self._profile == "programs":
            yield from (Step(0, sql) for sql in self._programs.create_all())
        for session in range(self._session_count if self._profile == "sessions" else 0):
            if x.chance(0.25):
                level = x.pick(("READ COMMITTED", "READ COMMITTED", "SERIALIZABLE"))
                yield Step(session, f"SET SESSION TRANSACTION ISOLATION LEVEL {level}")

    def _pick_table(self) -> Table:
        """Return a base table or a view. A view that has lost its table has no columns, and is left out."""
        return self._x.pick([t for t in self._x.schema.values() if t.name != AUDIT_TABLE and t.writable])

    def _statement(self) -> str:
        x, ddl = self._x, self._ddl
        base_table = x.pick(x.base_tables)
        kinds: dict[str, Callable[[], str]] = {
            "write": self._write,
            "read": lambda: self._dml.read(self._pick_table(), locking=False),
            "locking_read": lambda: self._dml.read(base_table, locking=True),
            "transaction": lambda: x.pick_weighted(_TRANSACTION_CONTROL),
            "setting": lambda: f"SET {x.pick_weighted(_SETTINGS)}",
            "alter": lambda: ddl.alter_table(base_table),
            "table": lambda: ddl.change_whole_table(base_table),
            "trigger": lambda: ddl.create_trigger(base_table),
            "view": lambda: ddl.create_view(self._pick_table()),
            "call": self._programs.call,
            "partition": lambda: self._partitions.statement(base_table),
        }
        return kinds[x.pick_weighted(PROFILES[self._profile])]()

    def _write(self) -> str:
        # A repeated statement runs from the plan cache, and on another session it competes for the same rows.
        if self._recent_writes and self._x.chance(0.25):
            return self._x.pick(self._recent_writes[-3:])
        self._recent_writes.append(self._dml.write(self._pick_table()))
        return self._recent_writes[-1]
