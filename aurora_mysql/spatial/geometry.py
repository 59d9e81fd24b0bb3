"""The in-memory form of a geometry, and the error that spatial code raises."""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise
from typing import Any, NamedTuple

from aurora_mysql.errors import ER, AuroraError, MySQLError, mysql_error

#: (x, y). In a geographic system, x is always the longitude, whatever the system's axis order.
Position = tuple[float, float]
#: (lowest x, lowest y, highest x, highest y)
Box = tuple[float, float, float, float]

#: Limits for one geometry. Parts are its members and rings at all levels.
MAX_DEPTH, MAX_PARTS, MAX_POINTS = 64, 100_000, 1_000_000

#: Stands for the name of the SQL function among the arguments of a :class:`SpatialError`.
FUNCTION_NAME = object()


class SpatialError(AuroraError):
    """A MySQL error whose message may need the name of the SQL function, which only the caller knows."""

    def to_mysql_error(self, function_name: str) -> MySQLError:
        errno, *values = self.args
        return mysql_error(errno, *(function_name if value is FUNCTION_NAME else value for value in values))


def invalid_data() -> SpatialError:
    return SpatialError(ER.GIS_INVALID_DATA, FUNCTION_NAME)


def check_size(points: int, parts: int = 0, depth: int = 0) -> None:
    """Raise 1235 if a geometry exceeds a limit."""
    if points > MAX_POINTS or parts > MAX_PARTS or depth > MAX_DEPTH:
        raise SpatialError(
            ER.NOT_SUPPORTED_YET, f"geometries of over {MAX_POINTS} points, {MAX_PARTS} parts or {MAX_DEPTH} levels"
        )


class Kind(enum.IntEnum):
    """The geometry types by their WKB codes. In lower case, the names are those of the column types."""

    GEOMETRY = 0
    POINT = 1
    LINESTRING = 2
    POLYGON = 3
    MULTIPOINT = 4
    MULTILINESTRING = 5
    MULTIPOLYGON = 6
    GEOMCOLLECTION = 7

    def includes(self, other: Kind) -> bool:
        """Return True if a geometry of the type `other` is also one of this type."""
        return self in (other, Kind.GEOMETRY) or (self is Kind.GEOMCOLLECTION and other >= Kind.MULTIPOINT)


MEMBER_KINDS = {Kind.MULTIPOINT: Kind.POINT, Kind.MULTILINESTRING: Kind.LINESTRING, Kind.MULTIPOLYGON: Kind.POLYGON}
COLLECTION_KINDS = {member: collection for collection, member in MEMBER_KINDS.items()}


class Geometry(NamedTuple):
    """A geometry without its SRID.

    `parts` holds the positions of a point (one) or a line, the rings of a polygon as lines, or the members of a
    collection.
    """

    kind: Kind
    parts: Sequence[Any]

    def paths(self) -> Iterator[Sequence[Position]]:
        """Yield the positions of each point, line and ring."""
        if self.kind <= Kind.LINESTRING:
            yield self.parts
        else:
            for part in self.parts:
                yield from part.paths()

    def positions(self) -> list[Position]:
        return [position for path in self.paths() for position in path]

    def primitives(self) -> Iterator[Geometry]:
        """Yield each point, line and polygon."""
        if self.kind <= Kind.POLYGON:
            yield self
        else:
            for part in self.parts:
                yield from part.primitives()

    def map_paths(self, change: Callable[[Sequence[Position]], Sequence[Position]]) -> Geometry:
        if self.kind <= Kind.LINESTRING:
            return Geometry(self.kind, change(self.parts))
        return Geometry(self.kind, [part.map_paths(change) for part in self.parts])

    def swap_axes(self) -> Geometry:
        return self.map_paths(lambda path: [(y, x) for x, y in path])

    @property
    def is_empty(self) -> bool:
        return next(self.primitives(), None) is None

    @property
    def dimension(self) -> int | None:
        return max((part.kind - Kind.POINT for part in self.primitives()), default=None)

    @property
    def box(self) -> Box:
        """The bounds of the positions of a geometry that is not empty."""
        xs, ys = zip(*self.positions(), strict=True)
        return min(xs), min(ys), max(xs), max(ys)


EMPTY = Geometry(Kind.GEOMCOLLECTION, ())


def make_point(x: float, y: float) -> Geometry:
    return Geometry(Kind.POINT, ((x, y),))


def make_line(path: Sequence[Position]) -> Geometry:
    """Return a line. Raises 3037 if it has fewer than two positions."""
    if len(path) < 2:
        raise invalid_data()
    return Geometry(Kind.LINESTRING, path)


def make_polygon(rings: Sequence[Sequence[Position]]) -> Geometry:
    """Return a polygon. Raises 3037 unless it has rings, and each is closed and has at least four positions."""
    if not rings or any(len(ring) < 4 or ring[0] != ring[-1] for ring in rings):
        raise invalid_data()
    return Geometry(Kind.POLYGON, [Geometry(Kind.LINESTRING, ring) for ring in rings])


def make_envelope(box: Box) -> Geometry:
    """Return the box as a polygon, or as a line or a point if it has no area."""
    left, bottom, right, top = box
    if left == right and bottom == top:
        return make_point(left, bottom)
    if left == right or bottom == top:
        return make_line([(left, bottom), (right, top)])
    return make_polygon([[(left, bottom), (right, bottom), (right, top), (left, top), (left, bottom)]])


def collect(members: Sequence[Geometry]) -> Geometry:
    """Return the narrowest type of collection that holds `members`."""
    kinds = {COLLECTION_KINDS.get(member.kind, Kind.GEOMCOLLECTION) for member in members}
    return Geometry(kinds.pop() if len(kinds) == 1 else Kind.GEOMCOLLECTION, members)


def signed_area(ring: Sequence[Position]) -> float:
    """Return the planar area of a ring, which is negative if the ring runs clockwise."""
    origin = ring[0][0]  # keeps the terms small, for precision
    return sum((a[0] - origin + b[0] - origin) * (b[1] - a[1]) for a, b in pairwise(ring)) / 2
