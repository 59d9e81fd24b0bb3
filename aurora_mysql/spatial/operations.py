"""Operations that derive a geometry: set operations, buffers, hulls and simplification."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import accumulate, repeat
from typing import TYPE_CHECKING

import numpy as np

from aurora_mysql.errors import ER
from aurora_mysql.spatial import geodesy
from aurora_mysql.spatial.geometry import (
    Geometry,
    Kind,
    Position,
    SpatialError,
    check_size,
    invalid_data,
    make_envelope,
    make_line,
    make_point,
    make_polygon,
)
from aurora_mysql.spatial.libraries import load_shapely
from aurora_mysql.spatial.shape import Shape, call_geos, check_crossings, flatten, from_geos

if TYPE_CHECKING:
    from shapely.geometry.base import BaseGeometry

#: Simplification takes quadratic time at worst, and a running function can't be killed.
_MAX_VISITS_PER_POINT = 1000


def overlay(operation: str, first: Shape, second: Shape) -> Geometry:
    """Return the union, intersection, difference or symmetric_difference of two shapes."""
    flat = flatten(first, second)
    check_crossings(*flat)
    result = from_geos(_join_lines(call_geos(getattr(load_shapely(), operation), *flat)))
    return _restore_geographic(result, (first, second), flat) if first.system.is_geographic else result


def _join_lines(result: BaseGeometry) -> BaseGeometry:
    """Join the pieces into which GEOS cuts a line wherever it meets the other operand."""
    shapely = load_shapely()
    if result.geom_type == "MultiLineString":
        return shapely.line_merge(result, directed=True)
    if result.geom_type != "GeometryCollection" or result.is_empty:
        return result
    lines = shapely.MultiLineString([part for part in result.geoms if part.geom_type == "LineString"])
    others = [part for part in result.geoms if part.geom_type != "LineString"]
    return shapely.GeometryCollection([*others, *shapely.get_parts(_join_lines(lines))])


def _restore_geographic(result: Geometry, shapes: Sequence[Shape], flat: Sequence[Shape]) -> Geometry:
    """Undo :func:`flatten` in its result: drop the positions that it added, and restore the longitudes."""
    original: dict[Position, Position] = {}
    for shape, unrolled in zip(shapes, flat, strict=True):
        original.update(zip(unrolled.geometry.positions(), shape.dense.positions(), strict=True))
    added = set(original.values()).difference(*(shape.geometry.positions() for shape in shapes))

    def restore(path: Sequence[Position]) -> Sequence[Position]:
        path = [original.get((x, y), (x - 360 if x > 180 else x, y)) for x, y in path]
        if len(path) > 1 and path[0] == path[-1]:
            corners = [position for position in path[:-1] if position not in added]
            return [*corners, corners[0]] if len(corners) > 2 else path
        return [position for at, position in enumerate(path) if position not in added or at in (0, len(path) - 1)]

    return result.map_paths(restore)


@dataclass(frozen=True, slots=True)
class BufferStyle:
    """The shape of a buffer around points, and at the corners and ends of lines. Counts are points per circle."""

    #: 0 for a square.
    circle_points: int = 32
    join_points: int = 32
    has_flat_ends: bool = False
    #: 0 for round corners.
    miter_limit: float = 0.0


def make_buffer(shape: Shape, distance: float, style: BufferStyle) -> Geometry:
    """Return the area within `distance` of a planar shape or a geographic point."""
    geometry = shape.geometry
    if shape.system.is_geographic:
        geodesy.require_degrees(shape.system)
        return geodesy.make_circle(geometry.parts[0], distance, style.circle_points, shape.system)
    if geometry.kind is Kind.POINT:
        return _make_point_buffer(geometry.parts[0], distance, style.circle_points)
    quarter_points = max(1, (style.join_points if shape.dimension else style.circle_points) // 4)
    check_size(shape.point_count * quarter_points * 2)
    check_crossings(shape)
    is_square = not shape.dimension and not style.circle_points
    result = call_geos(
        load_shapely().buffer,
        shape,
        distance=distance,
        quad_segs=quarter_points,
        cap_style="square" if is_square else "flat" if style.has_flat_ends and shape.dimension else "round",
        join_style="mitre" if style.miter_limit else "round",
        mitre_limit=style.miter_limit or 1.0,
    )
    return from_geos(result)


def _make_point_buffer(centre: Position, radius: float, point_count: int) -> Geometry:
    x, y = centre
    if not point_count:
        return make_envelope((x - radius, y - radius, x + radius, y + radius))
    point_count = max(point_count, 3)
    # MySQL steps clockwise and then reverses the ring. Doing the same gives the same last digits.
    angles = accumulate(repeat(-math.tau / point_count, point_count - 1), initial=0.0)
    ring = [(x + radius * math.cos(angle), y + radius * math.sin(angle)) for angle in angles]
    return make_polygon([[ring[0], *reversed(ring)]])


def find_centroid(shape: Shape) -> Geometry:
    if shape.dimension == 2 and not all(
        Shape(part).geos.area for part in shape.geometry.primitives() if part.dimension == 2
    ):
        raise invalid_data()
    return from_geos(call_geos(load_shapely().centroid, shape))


def find_convex_hull(shape: Shape) -> Geometry:
    """Return the convex hull, starting at its least position as in MySQL."""
    hull = from_geos(call_geos(load_shapely().convex_hull, shape))
    path = hull.positions()
    if hull.kind is not Kind.POLYGON:
        return make_line(sorted(path)) if hull.kind is Kind.LINESTRING else make_point(*path[0])
    start = path.index(min(path))
    return make_polygon([path[start:-1] + path[: start + 1]])


def simplify(geometry: Geometry, tolerance: float) -> Geometry | None:
    """Simplify each line and ring by the Douglas-Peucker algorithm. Return None if nothing remains."""
    kind = geometry.kind
    if kind is Kind.POINT:
        return geometry
    if kind is Kind.LINESTRING:
        return Geometry(kind, _simplify_path(geometry.parts, tolerance))
    parts = [simplify(part, tolerance) for part in geometry.parts]
    if kind is Kind.POLYGON:
        parts = [ring if ring is not None and len(ring.parts) >= 4 else None for ring in parts]
        if parts[0] is None:
            return None
    remaining = [part for part in parts if part is not None]
    return Geometry(kind, remaining) if remaining else None


def _simplify_path(path: Sequence[Position], tolerance: float) -> list[Position]:
    """Return the positions that remain. GEOS would choose others than MySQL among equally distant ones."""
    points, kept, pending = np.array(path), [0, len(path) - 1], [(0, len(path) - 1)]
    remaining_visits = _MAX_VISITS_PER_POINT * len(path)
    while pending:
        first, last = pending.pop()
        if last - first < 2:
            continue
        remaining_visits -= last - first
        if remaining_visits < 0:
            raise SpatialError(ER.NOT_SUPPORTED_YET, "simplifying lines that need so many passes")
        with np.errstate(all="ignore"):
            inner, direction = points[first + 1 : last], points[last] - points[first]
            along = ((inner - points[first]) * direction).sum(axis=1) / ((direction**2).sum() or 1)
            squares = ((inner - (points[first] + np.clip(along, 0, 1)[:, None] * direction)) ** 2).sum(axis=1)
        if squares.max() > tolerance * tolerance:
            farthest = first + 1 + int(squares.argmax())
            kept.append(farthest)
            pending += [(first, farthest), (farthest, last)]
    return [path[number] for number in sorted(kept)]
