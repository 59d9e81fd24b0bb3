"""Predicates over shapes and over their bounding boxes. None means that the answer is undefined."""

from __future__ import annotations

import math

from aurora_mysql.errors import ER
from aurora_mysql.spatial.geometry import Box, Kind, SpatialError
from aurora_mysql.spatial.libraries import load_shapely
from aurora_mysql.spatial.shape import CUTS, Shape, call_geos, check_crossings, flatten

RELATIONS = ("contains", "crosses", "disjoint", "equals", "intersects", "overlaps", "touches", "within")
BOX_RELATIONS = ("contains", "coveredby", "covers", "disjoint", "equals", "intersects", "overlaps", "touches", "within")


def relate(relation: str, first: Shape, second: Shape) -> bool | None:
    """Evaluate one of `RELATIONS`."""
    if first.dimension is None or second.dimension is None:
        return first.dimension == second.dimension if relation == "equals" else None
    if (
        (relation == "crosses" and (first.dimension == 2 or second.dimension == 0))
        or (relation == "overlaps" and first.dimension != second.dimension)
        or (relation == "touches" and first.dimension == second.dimension == 0)
    ):
        return None
    first, second = flatten(first, second)
    if not _intersect(first.box, second.box):
        return relation == "disjoint"
    kinds = {first.geometry.kind, second.geometry.kind}
    is_point_in_area = Kind.POINT in kinds and bool(kinds & {Kind.POLYGON, Kind.MULTIPOLYGON})
    if not is_point_in_area:  # which GEOS answers without looking for crossings
        check_crossings(first, second)
    if Kind.GEOMCOLLECTION in kinds and relation in ("contains", "within", "overlaps"):
        return _relate_collections(relation, first, second)
    return bool(call_geos(getattr(load_shapely(), relation), first, second))


def _relate_collections(relation: str, first: Shape, second: Shape) -> bool:
    """Evaluate a relation through differences: GEOS 3.14 misjudges what a collection with an outlying point covers."""
    shapely = load_shapely()
    shared_dimension = str(first.dimension) if relation == "overlaps" else "T"
    if not call_geos(shapely.relate_pattern, first, second, pattern=shared_dimension + "********"):
        return False
    contains = bool(call_geos(shapely.difference, second, first).is_empty)
    is_within = bool(call_geos(shapely.difference, first, second).is_empty)
    return {"contains": contains, "within": is_within, "overlaps": not contains and not is_within}[relation]


def relate_boxes(relation: str, first: Shape, second: Shape) -> bool | None:
    """Evaluate one of `BOX_RELATIONS`. A box without an area counts as a line or a point."""
    if first.dimension is None or second.dimension is None:
        return first.dimension == second.dimension if relation == "equals" else None
    one, other = _find_boxes(first, second)
    if relation in ("within", "coveredby"):
        one, other = other, one
    match relation:
        case "equals":
            return one == other
        case "intersects" | "disjoint":
            return _intersect(one, other) == (relation == "intersects")
        case "covers" | "coveredby":
            return _covers(one, other)
        case "contains" | "within":
            return _covers(one, other) and _interiors_intersect(one, other)
        case "touches":
            return _intersect(one, other) and not _interiors_intersect(one, other)
    return _interiors_intersect(one, other) and not _covers(one, other) and not _covers(other, one)


def _find_boxes(first: Shape, second: Shape) -> tuple[Box, Box]:
    """Return the boxes of two shapes. Geographic ones span the shorter way around, maybe across the 180th meridian."""
    if not first.system.is_geographic:
        return first.box, second.box
    candidates = []
    for west in CUTS:
        one, other = (None if (flat := shape.try_unroll(west)) is None else flat.box for shape in (first, second))
        if one and other and max(_width(one), _width(other)) <= 180:
            return one, other
        candidates.append((one, other))
    narrowest = [min(map(_width, boxes)) for boxes in zip(*candidates, strict=True)]
    for one, other in candidates:
        if one and other and all(map(math.isclose, (_width(one), _width(other)), narrowest, strict=False)):
            return one, other
    raise SpatialError(ER.NOT_SUPPORTED_YET, "geographic bounding boxes that together circle the earth")


def _width(box: Box | None) -> float:
    return math.inf if box is None else box[2] - box[0]


def _intersect(one: Box, other: Box) -> bool:
    return one[0] <= other[2] and other[0] <= one[2] and one[1] <= other[3] and other[1] <= one[3]


def _covers(one: Box, other: Box) -> bool:
    return one[0] <= other[0] and one[1] <= other[1] and other[2] <= one[2] and other[3] <= one[3]


def _interiors_intersect(one: Box, other: Box) -> bool:
    return all(
        one[axis::2] == other[axis::2] or (one[axis] < other[axis + 2] and other[axis] < one[axis + 2])
        for axis in (0, 1)
    )


def is_valid(shape: Shape) -> bool:
    return bool(call_geos(load_shapely().is_valid, *flatten(shape)))


def is_simple(shape: Shape) -> bool:
    """Return True if no part crosses itself, and the members of a collection meet only at their boundaries."""
    shapely, (flat,) = load_shapely(), flatten(shape)
    if shape.dimension is None:
        return True
    if shape.geometry.kind is not Kind.GEOMCOLLECTION:
        return bool(call_geos(shapely.is_simple, flat))
    check_crossings(flat)
    members = [Shape(part) for part in flat.geometry.primitives()]
    tree = shapely.STRtree([member.geos for member in members])
    return all(map(is_simple, members)) and not any(
        call_geos(shapely.relate_pattern, member, members[other], pattern="T********")
        for number, member in enumerate(members)
        for other in tree.query(member.geos)
        if other > number
    )
