"""The bounded list of the statement shapes that clients repeat, from which an instance builds plans in advance.

Each shape has one sample command. A new one waits apart from the list, and is neither stored nor sent, until fillers
have replaced its strings. Numbers and pinned strings remain, so no SQL statement, log or metric may show the list.
"""

from __future__ import annotations

import hashlib
import math
import re
import time
from collections import Counter, OrderedDict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from aurora_mysql.sql.parse.mode_rewrite import ansi_to_backticks
from aurora_mysql.sql.parse.text_patterns import cut_any_length

MAX_SHAPES = 20_000
MAX_BYTES = 16 << 20
#: One text may need plans for several literals, kinds of values, accounts or settings.
MAX_VARIANTS = 64
#: A shape leaves the list when others have been used this much later.
MAX_UNUSED_S = 7 * 86_400
#: A shape that is still used after this time is more than a burst, as from a test or a migration.
RECURRING_AFTER_S = 10
_ENTRY_BYTES = 400
_MAX_CANDIDATE_BYTES = 4 << 20
_MAX_UNCOUNTED_TEXTS = 512
#: Twice as many uses rank a shape as high as a use that is this much later.
_DOUBLING_S = 600
#: A use changes the stored list only once in this time.
_REVISION_INTERVAL_S = 600
#: Matches a quoted name as its group, and the strings and comments that a sample's fillers may replace.
_REPLACEABLE = re.compile(
    r"""(`[^`]*+`)|'(?:[^'\\]++|\\.|'')*+'|"(?:[^"\\]++|\\.|"")*+"|/\*.*?\*/|(?:--\s|#)[^\n]*+|\b0[xb][0-9A-Fa-f]++""",
    re.DOTALL,
)


class SessionKind(NamedTuple):
    """The state of a session that its plans and compiled statements depend on."""

    account: tuple[str, str]
    roles: tuple[tuple[str, str], ...]
    database: str
    variables: tuple[tuple[str, str | int | None], ...]
    deprecates_eof: bool
    reads_lock: bool
    #: The `variables` are then PostgreSQL's settings, and the `types` of a sample are object ids.
    is_postgresql: bool = False


class Sample(NamedTuple):
    """A client's command. A prepared one has its COM_STMT_EXECUTE packet and the types of its parameters."""

    session: SessionKind
    sql: str
    execution: bytes = b""
    types: tuple[int, ...] = ()
    #: The shape covers lists of any length.
    is_folded: bool = False


@dataclass(slots=True, eq=False)
class Shape:
    """An entry of the list. The times are Unix times, and `revision` and `generation` are local to a process."""

    id: bytes
    #: The result of :func:`hash_pattern`, by which the core's executions are counted.
    pattern: bytes
    sample: Sample
    listed_s: float
    used_s: float
    uses: int = 1
    #: The list's `revision` at the last change of this entry.
    revision: int = 0
    #: The list's `generation` in which the shape was last known to have its plan, or 0.
    generation: int = 0
    #: The sample has no string that its plan doesn't need, so it may be stored and sent.
    is_redacted: bool = False

    @property
    def size_bytes(self) -> int:
        return _ENTRY_BYTES + self.sample.sql.__sizeof__() + len(self.sample.execution) + 8 * len(self.sample.types)

    @property
    def rank(self) -> float:
        return self.used_s + _DOUBLING_S * math.log2(self.uses)

    @property
    def is_recurring(self) -> bool:
        return self.used_s - self.listed_s >= RECURRING_AFTER_S


def hash_value(value: object) -> bytes:
    """Return a hash of plain data that is the same in every process."""
    return hashlib.blake2b(ascii(value).encode(), digest_size=12).digest()


def hash_pattern(database: str, sql: str) -> bytes:
    """Return the hash of a text without its literals and comments, which its redacted form has too.

    Its names must not be in double quotes, which would count as literals.
    """
    found = cut_any_length(sql)
    return hash_value((database, _REPLACEABLE.sub(r"\1", sql if found is None else "\0".join(found.key))))


class ShapeList:
    """The list of one instance. It belongs to the event loop.

    Attributes:
        revision: increases with each change that is worth storing.
        generation: increases when plans may have been discarded.
        additions: the number of shapes that have been added.
        candidate_added_s: the time of the last call of :meth:`add_candidate`.
        sightings: by a hash of each recent command's shape, the id that it has in the list, or b"".
    """

    def __init__(self) -> None:
        self.clock: Callable[[], float] = time.time
        self.revision = 0
        self.generation = 1
        self.additions = 0
        self.size_bytes = 0
        self.sightings: dict[int, bytes] = {}
        self._shapes: dict[bytes, Shape] = {}
        self._variants: dict[bytes, list[Shape]] = {}
        self._native_uses: Counter[tuple[str, str]] = Counter()
        self.candidate_added_s = 0.0
        self._candidates: OrderedDict[tuple[str, str], list[Shape]] = OrderedDict()
        self._candidate_bytes = 0
        self._unredacted: OrderedDict[bytes, Shape] = OrderedDict()
        self._unredacted_bytes = 0
        #: The id in the list, by the id that a shape had before its redaction.
        self._redacted_ids: dict[bytes, bytes] = {}

    def __len__(self) -> int:
        return len(self._shapes)

    def __iter__(self) -> Iterator[Shape]:
        return iter(self._shapes.values())

    def get(self, shape_id: bytes) -> Shape | None:
        """Return the entry that has this id or had it before its redaction, also if it still waits for that."""
        return self._shapes.get(self._redacted_ids.get(shape_id, shape_id)) or self._unredacted.get(shape_id)

    def list_unredacted(self) -> list[Shape]:
        return list(self._unredacted.values())

    def finish_redaction(self, shape: Shape, redacted: Shape | None) -> None:
        """Forget a waiting shape, and list its redacted form if it has one."""
        if (waiting := self._unredacted.pop(shape.id, None)) is not None:
            self._unredacted_bytes -= waiting.size_bytes
        if redacted is not None:
            if len(self._redacted_ids) >= 2 * MAX_SHAPES:
                self._redacted_ids.clear()
            self._redacted_ids[shape.id] = redacted.id
            self.add(redacted)

    def add(self, shape: Shape) -> None:
        """Add a shape, or merge its uses into the entry that has its id."""
        if (known := self._shapes.get(shape.id) if shape.is_redacted else self.get(shape.id)) is not None:
            self._update(known, max(known.uses, shape.uses), max(known.used_s, shape.used_s))
            return
        if not shape.is_redacted:
            self._unredacted[shape.id] = shape
            self._unredacted_bytes += shape.size_bytes
            while self._unredacted_bytes > MAX_BYTES:
                self._unredacted_bytes -= self._unredacted.popitem(last=False)[1].size_bytes
            return
        self._shapes[shape.id] = shape
        self.size_bytes += shape.size_bytes
        self.additions += 1
        self._mark_changed(shape)
        variants = self._variants.setdefault(shape.pattern, [])
        variants.append(shape)
        if len(variants) > MAX_VARIANTS:
            self.remove(min(variants, key=lambda one: one.rank))
        while len(self) > MAX_SHAPES or self.size_bytes > MAX_BYTES:
            # Removing many at once makes the sort rare.
            for lowest in sorted(self, key=lambda one: one.rank)[: len(self) // 16 + 1]:
                self.remove(lowest)

    def add_candidate(self, shape: Shape) -> None:
        """Keep a shape that has run once, because the core may serve its second execution without Python."""
        variants = self._candidates.setdefault((shape.sample.session.database, shape.sample.sql), [])
        if len(variants) < MAX_VARIANTS:
            variants.append(shape)
            self._candidate_bytes += shape.size_bytes
            self.candidate_added_s = self.clock()
        while self._candidate_bytes > _MAX_CANDIDATE_BYTES:
            self._candidate_bytes -= sum(one.size_bytes for one in self._candidates.popitem(last=False)[1])

    def remove(self, shape: Shape) -> None:
        if self._shapes.get(shape.id) is not shape:
            return
        del self._shapes[shape.id]
        self.size_bytes -= shape.size_bytes
        self.revision += 1
        self._variants[shape.pattern].remove(shape)
        if not self._variants[shape.pattern]:
            del self._variants[shape.pattern]

    def remove_unused(self) -> None:
        """Remove the expired shapes. The time for which a cluster is stopped or idle doesn't count."""
        newest_s = min(max((shape.used_s for shape in self), default=0), self.clock())
        for shape in [one for one in self if one.used_s < newest_s - MAX_UNUSED_S]:
            self.remove(shape)

    def count_uses(self, shape: Shape, count: int) -> None:
        self._update(shape, shape.uses + count, self.clock())

    def add_native_uses(self, database: str, sql: str, count: int, *, has_ansi_quotes: bool = False) -> None:
        """Remember executions of the core's statement for `sql`, until :meth:`count_native_uses`."""
        for shape in self._candidates.pop((database, sql), ()):
            self._candidate_bytes -= shape.size_bytes
            self.add(shape)
        self._native_uses[database, ansi_to_backticks(sql) if has_ansi_quotes else sql] += count
        if len(self._native_uses) >= _MAX_UNCOUNTED_TEXTS:
            self.count_native_uses()

    def count_native_uses(self) -> None:
        for (database, sql), count in self._native_uses.items():
            for shape in self._variants.get(hash_pattern(database, sql), ()):
                self.count_uses(shape, count)
        self._native_uses.clear()

    def _update(self, shape: Shape, uses: int, used_s: float) -> None:
        before = shape.is_recurring, shape.used_s // _REVISION_INTERVAL_S
        shape.uses = uses
        shape.used_s = used_s
        if before != (shape.is_recurring, used_s // _REVISION_INTERVAL_S):
            self._mark_changed(shape)

    def _mark_changed(self, shape: Shape) -> None:
        self.revision += 1
        shape.revision = self.revision
