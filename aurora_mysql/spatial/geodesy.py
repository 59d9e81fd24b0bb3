"""Geometry on an ellipsoid, where an edge is the shortest path (the geodesic) between its ends."""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import pairwise

import numpy as np

from aurora_mysql.errors import ER
from aurora_mysql.spatial.geometry import Geometry, Kind, Position, SpatialError, check_size, make_polygon
from aurora_mysql.spatial.projections import get_geod
from aurora_mysql.spatial.reference_systems import ReferenceSystem

#: MySQL's definition of a degree, which differs from pi / 180 in the last digits.
_DEGREE_RADIANS = 0.017453292519943278
#: A straight line of this length in longitude and latitude stays within 10 cm of the geodesic, up to latitude 78.
_STEP_M = 1000
#: A step that spans more degrees of longitude passes so near a pole that the straight line is far off.
_MAX_STEP_DEGREES = 2
#: A distance takes time for each pair of a point and an edge, and a running function can't be killed.
MAX_PAIRS = 1_000_000
_PROJECTION_ROUNDS = 5


def pole_error() -> SpatialError:
    return SpatialError(ER.NOT_SUPPORTED_YET, "geographic shapes that reach a pole or circle the earth")


def check_pairs(count: int) -> None:
    if count > MAX_PAIRS:
        raise SpatialError(
            ER.NOT_SUPPORTED_YET, f"geographic distances over more than {MAX_PAIRS} pairs of points and edges"
        )


def require_degrees(system: ReferenceSystem) -> None:
    if system.half_turn != 180:
        raise SpatialError(
            ER.NOT_SUPPORTED_YET, "calculations in geographic reference systems whose unit is not the degree"
        )


def measure_distance_m(start: Position, end: Position, system: ReferenceSystem) -> float:
    """Return the distance by Andoyer's formula, which MySQL uses too. It is within metres of the exact one."""
    if start == end:
        return 0.0
    lon1, lat1, lon2, lat2 = (degrees * _DEGREE_RADIANS for degrees in (*start, *end))
    sin1, sin2 = math.sin(lat1), math.sin(lat2)
    cosine = max(-1.0, min(1.0, sin1 * sin2 + math.cos(lat1) * math.cos(lat2) * math.cos(lon2 - lon1)))
    angle = math.acos(cosine)
    correction = 0.0
    if 1 - cosine > math.ulp(1):
        correction += (angle + 3 * math.sin(angle)) / (1 - cosine) * (sin1 - sin2) ** 2
    if 1 + cosine > math.ulp(1):
        correction += (angle - 3 * math.sin(angle)) / (1 + cosine) * (sin1 + sin2) ** 2
    return system.semi_major_m * (angle - system.flattening / 4 * correction)


def measure_sphere_angle(start: Position, end: Position) -> float:
    """Return the angle between two positions on a sphere in radians, by the haversine formula."""
    lon1, lat1, lon2, lat2 = map(math.radians, (*start, *end))
    haversine = math.sin((lat2 - lat1) / 2) ** 2 + math.cos(lat1) * math.cos(lat2) * math.sin((lon2 - lon1) / 2) ** 2
    return 2 * math.asin(math.sqrt(min(haversine, 1.0)))


def measure_area_m2(ring: Sequence[Position], system: ReferenceSystem) -> float:
    """Return the area of the smaller side of a ring."""
    return abs(float(get_geod(system).polygon_area_perimeter(*zip(*ring, strict=True))[0]))


def measure_distance_to_edges_m(points: Sequence[Position], geometry: Geometry, system: ReferenceSystem) -> float:
    """Return the least distance between one of `points` and a point or an edge of `geometry`."""
    edges = [edge for path in geometry.paths() for edge in pairwise(path if len(path) > 1 else [*path, *path])]
    check_pairs(len(points) * len(edges))
    geod, radius_m = get_geod(system), system.semi_major_m
    lon, lat = np.repeat(np.array(points), len(edges), axis=0).T
    lon1, lat1, lon2, lat2 = np.tile(np.array(edges).reshape(-1, 4), (len(points), 1)).T
    azimuth, _, length_m = geod.inv(lon1, lat1, lon2, lat2)
    along_m = length_m / 2
    for _ in range(_PROJECTION_ROUNDS):
        # Move along each edge to where the perpendicular from the point would meet it on a sphere.
        foot_lon, foot_lat, back_azimuth = geod.fwd(lon1, lat1, azimuth, along_m)
        bearing, _, distance_m = geod.inv(foot_lon, foot_lat, lon, lat)
        angle, turn = distance_m / radius_m, np.radians(bearing - back_azimuth + 180)
        along_m = np.clip(along_m + radius_m * np.arctan2(np.sin(angle) * np.cos(turn), np.cos(angle)), 0, length_m)
    best = int(np.argmin(distance_m))
    foot = (float(foot_lon[best]), float(foot_lat[best]))
    if along_m[best] in (0, length_m[best]):
        foot = edges[best % len(edges)][bool(along_m[best])]
    return measure_distance_m(points[best // len(edges)], foot, system)


def interpolate(start: Position, end: Position, fraction: float, system: ReferenceSystem) -> Position:
    geod = get_geod(system)
    azimuth, _, length_m = geod.inv(*start, *end)
    lon, lat, _ = geod.fwd(*start, azimuth, length_m * fraction)
    return lon, lat


def make_circle(centre: Position, radius_m: float, point_count: int, system: ReferenceSystem) -> Geometry:
    """Return the polygon of the positions at `radius_m` from `centre`, starting in the north."""
    if radius_m >= system.semi_major_m * (1 - system.flattening) * math.pi / 2:
        raise SpatialError(ER.NOT_SUPPORTED_YET, "buffers that cover a hemisphere")
    geod = get_geod(system)
    ring = [geod.fwd(*centre, -360 * number / point_count, radius_m)[:2] for number in range(point_count)]
    return make_polygon([[*ring, ring[0]]])


def densify(geometry: Geometry, system: ReferenceSystem) -> Geometry:
    """Add positions along the edges, so that straight lines in longitude and latitude follow the geodesics."""
    point_count = 0

    def densify_path(path: Sequence[Position]) -> Sequence[Position]:
        nonlocal point_count
        if len(path) == 1:
            return [(0.0, path[0][1])] if abs(path[0][1]) == 90 else path  # a pole has every longitude
        dense = [path[0]]
        for start, end in pairwise(path):
            dense += [*_list_inner_positions(start, end, system), end]
            check_size(point_count + len(dense))
        point_count += len(dense)
        return dense

    return geometry.map_paths(densify_path)


def _list_inner_positions(start: Position, end: Position, system: ReferenceSystem) -> list[Position]:
    if abs(start[1]) == 90 or abs(end[1]) == 90:
        raise pole_error()
    if start[0] == end[0] or start[1] == end[1] == 0:
        return []  # meridians and the equator are straight already
    if end < start:
        # Shapes that share an edge must get the same positions, whichever way they run.
        return _list_inner_positions(end, start, system)[::-1]
    geod = get_geod(system)
    count = int(geod.inv(*start, *end)[2] // _STEP_M)
    inner: list[Position] = geod.npts(*start, *end, count) if count else []
    if any(_MAX_STEP_DEGREES < abs(a[0] - b[0]) < 360 - _MAX_STEP_DEGREES for a, b in pairwise([start, *inner, end])):
        raise pole_error()
    return inner


def try_unroll(geometry: Geometry, west: float) -> Geometry | None:
    """Move all longitudes into the 360 degrees east of `west`. Return None if an edge crosses that meridian."""
    unrolled = geometry.map_paths(lambda path: [(x if x > west else x + 360, y) for x, y in path])
    if geometry.kind is not Kind.POINT:
        for path in unrolled.paths():
            if any(abs(a[0] - b[0]) > 180 for a, b in pairwise(path)):
                return None
    return unrolled
