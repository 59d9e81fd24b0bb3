"""Distances, lengths and areas: in the system's unit on a plane, and in metres on an ellipsoid."""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Callable, Iterable
from functools import partial
from itertools import accumulate, pairwise

from aurora_mysql.errors import ER
from aurora_mysql.spatial import geodesy
from aurora_mysql.spatial.geometry import Geometry, Kind, Position, SpatialError, make_point, signed_area
from aurora_mysql.spatial.libraries import load_shapely
from aurora_mysql.spatial.reference_systems import ReferenceSystem
from aurora_mysql.spatial.relations import relate
from aurora_mysql.spatial.shape import Shape, call_geos

#: GEOS compares every edge of one geometry with every edge of the other.
_MAX_PLANAR_PAIRS = 1_000_000_000


def _get_metric(system: ReferenceSystem) -> Callable[[Position, Position], float]:
    if not system.is_geographic:
        return math.dist
    geodesy.require_degrees(system)
    return partial(geodesy.measure_distance_m, system=system)


def measure_distance(first: Shape, second: Shape) -> float:
    """Return the least distance between two shapes that are not empty."""
    one, other, system = first.geometry, second.geometry, first.system
    if one.kind is other.kind is Kind.POINT:
        return _get_metric(system)(one.parts[0], other.parts[0])
    if not system.is_geographic:
        if first.point_count * second.point_count > _MAX_PLANAR_PAIRS:
            raise SpatialError(ER.NOT_SUPPORTED_YET, f"distances over more than {_MAX_PLANAR_PAIRS} pairs of edges")
        return float(call_geos(load_shapely().distance, first, second))
    if relate("intersects", first, second):
        return 0.0
    distance_m = geodesy.measure_distance_to_edges_m(one.positions(), other, system) if second.dimension else math.inf
    if first.dimension or not second.dimension:
        distance_m = min(distance_m, geodesy.measure_distance_to_edges_m(other.positions(), one, system))
    return distance_m


def measure_length(shape: Shape) -> float:
    metric = _get_metric(shape.system)
    return sum(metric(start, end) for path in shape.geometry.paths() for start, end in pairwise(path))


def measure_area(shape: Shape) -> float:
    """Return the area of a polygon or a multipolygon."""
    system, total = shape.system, 0.0
    if system.is_geographic:
        geodesy.require_degrees(system)
    for polygon in shape.geometry.primitives():
        outer, *holes = (
            geodesy.measure_area_m2(ring, system) if system.is_geographic else abs(signed_area(ring))
            for ring in polygon.paths()
        )
        total += outer - sum(holes)
    return total


def locate_points(line: Shape, distances: Iterable[float]) -> list[Geometry]:
    """Return the points of a line at these distances from its start."""
    path, metric = line.geometry.parts, _get_metric(line.system)
    reached = [0.0, *accumulate(metric(start, end) for start, end in pairwise(path))]
    points = []
    for distance in distances:
        number = min(bisect_left(reached, distance), len(path) - 1)
        position = path[number]
        if number and distance < reached[number]:
            start, end = path[number - 1], position
            fraction = (distance - reached[number - 1]) / (reached[number] - reached[number - 1])
            if line.system.is_geographic:
                position = geodesy.interpolate(start, end, fraction, line.system)
            else:
                position = (start[0] + (end[0] - start[0]) * fraction, start[1] + (end[1] - start[1]) * fraction)
        points.append(make_point(*position))
    return points
