"""Functions that return or replace a part or a property of a geometry."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from aurora_mysql.errors import ER
from aurora_mysql.spatial.geometry import EMPTY, FUNCTION_NAME, Geometry, Kind, SpatialError, make_envelope, make_point
from aurora_mysql.spatial.shape import Shape
from aurora_mysql.spatial.wkb import check_stored, read_srid, read_stored
from aurora_mysql.sql.builtins.spatial.definition import POINT_RESULT, find_system, require_kind, require_plane, spatial
from aurora_mysql.sql.functions.parameters import BYTES, DOUBLE, INT, SHAPE
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.type_rules.types import SqlType


def _getter_or_setter(getter_type: SqlType, setter_type: SqlType, args: Sequence[Typed]) -> SqlType:
    return getter_type if len(args) == 1 else setter_type


@spatial("st_srid", args=(BYTES, INT), returns=partial(_getter_or_setter, types.INT, types.GEOMETRY))
def access_srid(stored: bytes, srid: int | None = None) -> int | Shape:
    """Return the SRID, or the geometry with another SRID. Both work even if the current SRID is unknown."""
    if srid is None:
        check_stored(stored)
        return read_srid(stored)
    shape = Shape(read_stored(stored), find_system(srid))
    shape.system.check_range(shape.geometry, is_argument=True)
    return shape


def _access_coordinate(axis: int, is_angle: bool, shape: Shape, value: float | None = None) -> float | Geometry:
    """Return a coordinate, or the point with `value` for it. Unless `is_angle`, `axis` is in the system's order."""
    require_kind(shape.geometry, Kind.POINT)
    if is_angle and not shape.system.is_geographic:
        raise SpatialError(ER.SRS_NOT_GEOGRAPHIC, FUNCTION_NAME, shape.system.srid)
    if shape.system.is_latitude_first and not is_angle:
        axis = 1 - axis
    position: list[float] = list(shape.geometry.parts[0])
    if value is None:
        return position[axis]
    position[axis] = value
    point = make_point(*position)
    shape.system.check_range(point)
    return point


for _name, _axis, _is_angle in (("x", 0, False), ("y", 1, False), ("longitude", 0, True), ("latitude", 1, True)):
    spatial(f"st_{_name}", args=(SHAPE, DOUBLE), returns=partial(_getter_or_setter, types.DOUBLE, POINT_RESULT))(
        partial(_access_coordinate, _axis, _is_angle)
    )


@spatial("st_geometrytype", returns=types.STRING, max_length=15)
def geometry_type(shape: Shape) -> str:
    return shape.geometry.kind.name


@spatial("st_dimension", returns=types.INT)
def dimension(shape: Shape) -> int | None:
    return shape.dimension


@spatial("st_isempty", returns=types.BOOL)
def is_empty(shape: Shape) -> bool:
    return shape.dimension is None


@spatial("st_envelope")
def envelope(shape: Shape) -> Geometry:
    require_plane(shape)
    return EMPTY if shape.dimension is None else make_envelope(shape.box)


@spatial("st_swapxy")
def swap_xy(shape: Shape) -> Geometry:
    return shape.geometry.swap_axes()


@spatial("st_isclosed", returns=types.BOOL)
def is_closed(shape: Shape) -> bool | None:
    if shape.geometry.kind not in (Kind.LINESTRING, Kind.MULTILINESTRING):
        return None
    return all(path[0] == path[-1] for path in shape.geometry.paths())


def _count_parts(kind: Kind, skipped: int, shape: Shape) -> int | None:
    return len(shape.geometry.parts) - skipped if kind.includes(shape.geometry.kind) else None


def _get_part(kind: Kind, skipped: int, shape: Shape, number: int = 1) -> Geometry | None:
    """Return the part `number`, counted from 1 after the `skipped` ones, if the geometry is a `kind`."""
    if not 1 <= number <= (_count_parts(kind, skipped, shape) or 0):
        return None
    part = shape.geometry.parts[skipped + number - 1]
    return part if isinstance(part, Geometry) else make_point(*part)


spatial("st_numpoints", returns=types.INT)(partial(_count_parts, Kind.LINESTRING, 0))
spatial("st_numinteriorring", "st_numinteriorrings", returns=types.INT)(partial(_count_parts, Kind.POLYGON, 1))
spatial("st_numgeometries", returns=types.INT)(partial(_count_parts, Kind.GEOMCOLLECTION, 0))
spatial("st_pointn", args=(SHAPE, INT), arity=2)(partial(_get_part, Kind.LINESTRING, 0))
spatial("st_interiorringn", args=(SHAPE, INT), arity=2)(partial(_get_part, Kind.POLYGON, 1))
spatial("st_geometryn", args=(SHAPE, INT), arity=2)(partial(_get_part, Kind.GEOMCOLLECTION, 0))
spatial("st_startpoint")(partial(_get_part, Kind.LINESTRING, 0))
spatial("st_exteriorring")(partial(_get_part, Kind.POLYGON, 0))


@spatial("st_endpoint")
def end_point(shape: Shape) -> Geometry | None:
    return _get_part(Kind.LINESTRING, 0, shape, len(shape.geometry.parts))
