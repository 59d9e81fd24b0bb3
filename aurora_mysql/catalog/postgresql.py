"""The definitions that only the PostgreSQL endpoint writes. No MySQL statement can set their text.

The text is PostgreSQL's own spelling, with every name qualified. Dataclass fields are stored by name.
"""

from __future__ import annotations

from dataclasses import dataclass

#: The schema of each session's temporary objects.
TEMPORARY_SCHEMA = "pg_temporary"


def is_temporary_name(name: str) -> bool:
    """Return whether a table's name in MySQL, or an object's identity, is one in the temporary schema."""
    return name.startswith(f"{TEMPORARY_SCHEMA}.")


@dataclass(frozen=True, slots=True)
class PostgresqlColumn:
    """What a column's MySQL definition can't express. An empty text means that it can.

    Attributes:
        base_name: the type that a domain is based on, "enum" for an enum, and otherwise `type_name`.
        default: the expression of a default that the endpoint computes.
        has_sequence: the AUTO_INCREMENT counter is a sequence, which the ids that PostgreSQL clients store don't move.
        needs_value: the type is a domain that rejects NULL or has a default.
    """

    type_name: str = ""
    base_name: str = ""
    default: str = ""
    has_sequence: bool = False
    needs_value: bool = False


@dataclass(frozen=True, slots=True)
class PostgresqlTrigger:
    """A row trigger. `events` are the clauses between OR, and `action` begins with FOR EACH ROW."""

    name: str
    timing: str
    events: tuple[str, ...]
    action: str


@dataclass(frozen=True, slots=True)
class SequenceState:
    """The values of a sequence. The engine's counter `counter_id` says how many have been used since `position`.

    A counter never decreases, so setval() and RESTART assign a new one. With `is_called`, `position` itself is used.
    """

    counter_id: int
    position: int
    is_called: bool
    increment: int
    minimum: int
    maximum: int
    cycles: bool

    def compute_value(self, number: int) -> int | None:
        """Return the value with this number, counted from 1, or None if the sequence is exhausted."""
        steps, step = number - 1 + self.is_called, abs(self.increment)
        first, last = (self.minimum, self.maximum) if self.increment > 0 else (self.maximum, self.minimum)
        until_end = abs(last - self.position) // step
        if steps <= until_end:
            return self.position + steps * self.increment
        if not self.cycles:
            return None
        return first + (steps - until_end - 1) % (abs(last - first) // step + 1) * self.increment


@dataclass(frozen=True, slots=True)
class PostgresqlObject:
    """A schema, extension, type, domain, sequence, function or view.

    Attributes:
        kind: the keyword with which DROP names it.
        identity: its name as DROP takes it. A catalog's key is (database, kind, identity).
        id: taken from the table ids. It orders the objects, and gives a type the same oid on every instance.
        statements: they create the object. All but the first may need the tables.
        labels: those of an enum.
    """

    database: str
    kind: str
    identity: str
    schema: str
    name: str
    id: int
    statements: tuple[str, ...]
    labels: tuple[str, ...] = ()
    sequence: SequenceState | None = None

    @property
    def key(self) -> tuple[str, str, str]:
        return self.database, self.kind, self.identity
