"""Spatial predicates, measures and operations."""

from __future__ import annotations

import struct
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import get_args

from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.opcodes import Relation
from aurora_mysql.engine.inverted_indexes import find_surface
from aurora_mysql.errors import ER
from aurora_mysql.spatial import geodesy, measures, operations, relations
from aurora_mysql.spatial.geometry import FUNCTION_NAME, Geometry, Kind, SpatialError, check_size
from aurora_mysql.spatial.operations import BufferStyle
from aurora_mysql.spatial.projections import transform
from aurora_mysql.spatial.reference_systems import WGS84_SRID, convert_length, get_system
from aurora_mysql.spatial.shape import Shape
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.index_searches import BOX_RELATIONS
from aurora_mysql.sql.builtins.spatial.definition import (
    POINT_RESULT,
    find_system,
    format_kinds,
    require_kind,
    require_plane,
    spatial,
    wrong_arguments,
)
from aurora_mysql.sql.functions.parameters import BYTES, DOUBLE, INT, SHAPE, STRING
from aurora_mysql.sql.functions.registry import FUNCTIONS
from aurora_mysql.sql.lower.rows.calls import call_opcode, row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.type_rules import types

_DEFAULT_EARTH_RADIUS_M = 6_370_986
#: In the order of their codes, from 1. A strategy's value is its code and its number.
_STRATEGIES = ("end_round", "end_flat", "join_round", "join_miter", "point_circle", "point_square")
_STRATEGY = struct.Struct("<Id")
_MAX_CIRCLE_POINTS = 65536

_calculation = partial(spatial, slow=True, checks_range=True)

for _name in relations.RELATIONS:
    _calculation(f"st_{_name}", args=(SHAPE, SHAPE), returns=types.BOOL)(partial(relations.relate, _name))
for _name in relations.BOX_RELATIONS:
    _calculation(f"mbr{_name}", args=(SHAPE, SHAPE), returns=types.BOOL)(partial(relations.relate_boxes, _name))
_NATIVE_RELATIONS: dict[str, Relation] = {name: name for name in get_args(Relation)}


@row_rule(*filter(BOX_RELATIONS.fullmatch, {function.name for function in FUNCTIONS.values()}))
def _build_relation(_: RowContext, e: FunctionCall) -> Expr | None:
    relation = _NATIVE_RELATIONS.get(e.operation.removeprefix("st_").removeprefix("mbr"))
    declared = (arg.type.declared for arg in e.args if arg.origin is not None)
    srid = next((one.srid for one in declared if one is not None and one.srid is not None), 0)
    if relation is None or not (surface := find_surface(srid)):
        return None
    relate = opcodes.Spatial.relate if e.operation.startswith("st_") else opcodes.Spatial.relate_boxes
    return call_opcode(e, relate(relation, srid, surface == "globe"))


for _name in ("union", "intersection", "difference"):
    _calculation(f"st_{_name}", args=(SHAPE, SHAPE))(partial(operations.overlay, _name))
_calculation("st_symdifference", args=(SHAPE, SHAPE))(partial(operations.overlay, "symmetric_difference"))
_calculation("st_isvalid", returns=types.BOOL)(relations.is_valid)
_calculation("st_issimple", returns=types.BOOL)(relations.is_simple)


@_calculation("st_validate")
def validate(shape: Shape) -> Shape | None:
    return shape if relations.is_valid(shape) else None


@_calculation("st_distance", args=(SHAPE, SHAPE, STRING), returns=types.DOUBLE)
def distance(first: Shape, second: Shape, unit: str | None = None) -> float | None:
    if first.dimension is None or second.dimension is None:
        return None
    result = measures.measure_distance(first, second)
    return result if unit is None else convert_length(result, first.system, unit)


@_calculation("st_distance_sphere", args=(SHAPE, SHAPE, DOUBLE), returns=types.DOUBLE)
def sphere_distance(first: Shape, second: Shape, radius: float | None = None) -> float:
    system = first.system
    if system.srid and not system.is_geographic:
        raise SpatialError(ER.NOT_IMPLEMENTED_FOR_PROJECTED_SRS, FUNCTION_NAME, format_kinds(first, second))
    if radius is not None and radius <= 0:
        raise SpatialError(ER.NONPOSITIVE_RADIUS, FUNCTION_NAME)
    if not {first.geometry.kind, second.geometry.kind} <= {Kind.POINT, Kind.MULTIPOINT}:
        errno = ER.NOT_IMPLEMENTED_FOR_GEOGRAPHIC_SRS if system.srid else ER.NOT_IMPLEMENTED_FOR_CARTESIAN_SRS
        raise SpatialError(errno, FUNCTION_NAME, format_kinds(first, second))
    if system.srid:
        geodesy.require_degrees(system)
        radius = radius or (2 * system.semi_major_m + system.semi_major_m * (1 - system.flattening)) / 3
    else:
        for shape in (first, second):
            get_system(WGS84_SRID).check_range(shape.geometry)
    starts, ends = first.geometry.positions(), second.geometry.positions()
    geodesy.check_pairs(len(starts) * len(ends))
    angle = min(geodesy.measure_sphere_angle(start, end) for start in starts for end in ends)
    return angle * (radius or _DEFAULT_EARTH_RADIUS_M)


@spatial("st_length", args=(SHAPE, STRING), returns=types.DOUBLE, checks_range=True)
def length(shape: Shape, unit: str | None = None) -> float | None:
    if shape.geometry.kind not in (Kind.LINESTRING, Kind.MULTILINESTRING):
        return None
    result = measures.measure_length(shape)
    return result if unit is None else convert_length(result, shape.system, unit)


@_calculation("st_area", returns=types.DOUBLE)
def area(shape: Shape) -> float:
    require_kind(shape.geometry, Kind.POLYGON, Kind.MULTIPOLYGON)
    return measures.measure_area(shape)


def _find_in_plane(find: Callable[[Shape], Geometry | None], shape: Shape) -> Geometry | None:
    require_plane(shape)
    return None if shape.dimension is None else find(shape)


_calculation("st_centroid", returns=POINT_RESULT)(partial(_find_in_plane, operations.find_centroid))
_calculation("st_convexhull")(partial(_find_in_plane, operations.find_convex_hull))


@_calculation("st_simplify", args=(SHAPE, DOUBLE))
def simplify(shape: Shape, tolerance: float) -> Geometry | None:
    if tolerance <= 0:
        raise wrong_arguments()
    require_plane(shape, suffix=", ...")
    return operations.simplify(shape.geometry, tolerance)


@_calculation("st_transform", args=(SHAPE, INT))
def transform_shape(shape: Shape, srid: int) -> Shape:
    target = find_system(srid)
    return Shape(transform(shape.geometry, shape.system, target), target)


@spatial("st_buffer_strategy", args=(STRING, DOUBLE), returns=types.BINARY, max_length=_STRATEGY.size)
def buffer_strategy(name: str, number: float | None = None) -> bytes:
    name = name.lower()
    needs_number = name not in ("end_flat", "point_square")
    if name not in _STRATEGIES or needs_number != (number is not None) or (number is not None and number <= 0):
        raise wrong_arguments()
    if name != "join_miter" and (number or 0) > _MAX_CIRCLE_POINTS:
        raise SpatialError(
            ER.GIS_MAX_POINTS_IN_GEOMETRY_OVERFLOWED, "points_per_circle", _MAX_CIRCLE_POINTS, FUNCTION_NAME
        )
    return _STRATEGY.pack(_STRATEGIES.index(name) + 1, number or 0)


def _apply_strategy(style: BufferStyle, strategy: bytes) -> BufferStyle:
    code, number = _STRATEGY.unpack(strategy) if len(strategy) == _STRATEGY.size else (0, 0)
    if not 1 <= code <= len(_STRATEGIES) or not 0 <= number <= _MAX_CIRCLE_POINTS:
        raise wrong_arguments()
    match _STRATEGIES[code - 1]:
        case "end_flat":
            return replace(style, has_flat_ends=True)
        case "join_miter":
            return replace(style, miter_limit=number)
        case "end_round" | "join_round":
            return replace(style, join_points=int(number))
    return replace(style, circle_points=int(number))


@_calculation("st_buffer", args=(SHAPE, DOUBLE), rest=(BYTES,), arity=(2, 5))
def buffer(shape: Shape, distance: float, *strategies: bytes) -> Geometry:
    style = BufferStyle()
    for strategy in strategies:
        style = _apply_strategy(style, strategy)
    if not distance or shape.dimension is None:
        return shape.geometry
    if shape.geometry.kind is not Kind.POINT:
        require_plane(shape)
    if (distance < 0 and shape.dimension < 2) or (strategies and shape.system.is_geographic):
        raise wrong_arguments()
    return operations.make_buffer(shape, distance, style)


def _measure_line(line: Shape) -> float:
    require_kind(line.geometry, Kind.LINESTRING)
    return measures.measure_length(line)


def _check_distance(distance: float, limit: float) -> None:
    if not 0 <= distance <= limit:
        raise SpatialError(ER.DATA_OUT_OF_RANGE, "Distance", FUNCTION_NAME)


@_calculation("st_pointatdistance", args=(SHAPE, DOUBLE))
def point_at_distance(line: Shape, distance: float) -> Geometry:
    _check_distance(distance, _measure_line(line))
    return measures.locate_points(line, [distance])[0]


@_calculation("st_lineinterpolatepoint", args=(SHAPE, DOUBLE))
def point_at_fraction(line: Shape, fraction: float) -> Geometry:
    total = _measure_line(line)
    _check_distance(fraction, 1)
    return measures.locate_points(line, [total * fraction])[0]


@_calculation("st_lineinterpolatepoints", args=(SHAPE, DOUBLE))
def points_at_fractions(line: Shape, fraction: float) -> Geometry:
    step = _measure_line(line) * fraction
    _check_distance(fraction, 1)
    count = int(min(1 / fraction, 2**32)) if step and fraction else 1
    check_size(count, count)
    return Geometry(Kind.MULTIPOINT, measures.locate_points(line, (step * number for number in range(1, count + 1))))
