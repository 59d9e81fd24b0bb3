"""Conversion of a geometry to another type that holds the same positions."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.errors import ER
from aurora_mysql.spatial.geometry import MEMBER_KINDS, Geometry, Kind, SpatialError, make_point, signed_area


def cast_geometry(geometry: Geometry, target: Kind) -> Geometry:
    """Return `geometry` as a `target`. Raises 4032 if it has no such form, and 4033 for a ring's wrong direction."""
    result = _try_cast(geometry, target)
    if result is None:
        raise SpatialError(ER.INVALID_CAST_TO_GEOMETRY, geometry.kind.name, target.name)
    if result.dimension == 2 and geometry.dimension == 1:
        for polygon in result.primitives():
            if any((signed_area(ring) > 0) != (number == 0) for number, ring in enumerate(polygon.paths())):
                raise SpatialError(ER.INVALID_CAST_POLYGON_RING_DIRECTION, geometry.kind.name, target.name)
    return result


def _are_rings(lines: Sequence[Geometry]) -> bool:
    return all(len(path) >= 4 and path[0] == path[-1] for _, path in lines)


def _try_cast(geometry: Geometry, target: Kind) -> Geometry | None:
    source, parts = geometry
    is_collection = source >= Kind.MULTIPOINT
    if source is target:
        return geometry
    if target is Kind.GEOMCOLLECTION:
        return Geometry(target, parts if is_collection else [geometry])
    if MEMBER_KINDS.get(target) is source:
        return Geometry(target, [geometry])
    if is_collection and len(parts) == 1 and parts[0].kind is target:
        member: Geometry = parts[0]
        return member
    match source, target:
        case Kind.GEOMCOLLECTION, _ if parts and all(part.kind is MEMBER_KINDS.get(target) for part in parts):
            return Geometry(target, parts)
        case Kind.LINESTRING, Kind.MULTIPOINT:
            return Geometry(target, [make_point(x, y) for x, y in parts])
        case Kind.MULTIPOINT, Kind.LINESTRING if len(parts) > 1:
            return Geometry(target, geometry.positions())
        case Kind.LINESTRING, Kind.POLYGON if _are_rings([geometry]):
            return Geometry(target, [geometry])
        case Kind.POLYGON, Kind.LINESTRING if len(parts) == 1:
            return Geometry(target, parts[0].parts)
        case Kind.POLYGON, Kind.MULTILINESTRING:
            return Geometry(target, parts)
        case Kind.MULTILINESTRING, Kind.POLYGON if _are_rings(parts):
            return Geometry(target, parts)
        case Kind.MULTILINESTRING, Kind.MULTIPOLYGON if _are_rings(parts):
            return Geometry(target, [Geometry(Kind.POLYGON, [line]) for line in parts])
        case Kind.MULTIPOLYGON, Kind.MULTILINESTRING if all(len(part.parts) == 1 for part in parts):
            return Geometry(target, [part.parts[0] for part in parts])
    return None
