"""The `@spatial` decorator, which registers a function over shapes as a built-in function over stored geometries.

All spatial functions share one UDF for each result type, because each UDF adds to an instance's start.
"""

from __future__ import annotations

import inspect
import math
from collections.abc import Callable
from itertools import chain, cycle
from typing import TypedDict, Unpack

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.errors import ER
from aurora_mysql.spatial.geometry import FUNCTION_NAME, Geometry, Kind, SpatialError, make_line
from aurora_mysql.spatial.reference_systems import MAX_SRID, PLANE, ReferenceSystem, get_system
from aurora_mysql.spatial.shape import Shape, decode_shape
from aurora_mysql.spatial.wkb import check_stored, write_stored
from aurora_mysql.sql.functions.definitions import defines
from aurora_mysql.sql.functions.parameters import SHAPE, Parameter
from aurora_mysql.sql.functions.registry import Function, ReturnRule, builtin
from aurora_mysql.sql.lower.duckdb.calls import SqlCall, lowers_call
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import LengthRule
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.registry import udf

POINT_RESULT = SqlType("binary", declared=ColumnType("point"))

_EVALUATORS: dict[str, Callable[..., Value]] = {}
for _duckdb_type in ("BLOB", "VARCHAR", "BIGINT", "DOUBLE", "BOOLEAN"):
    udf(f"my_spatial_{_duckdb_type.lower()}", None, _duckdb_type)(lambda name, *values: _EVALUATORS[name](*values))


class _Properties(TypedDict, total=False):
    """The further fields of `Function` that spatial functions have."""

    arity: int | tuple[int, int]
    rest: tuple[Parameter, ...]
    max_length: int | LengthRule
    refuses_geometry: bool
    slow: bool
    opcode: Opcode | None


def spatial[F: Callable[..., object]](
    *names: str,
    args: tuple[Parameter, ...] = (SHAPE,),
    returns: SqlType | ReturnRule = types.GEOMETRY,
    checks_range: bool = False,
    **properties: Unpack[_Properties],
) -> Callable[[F], F]:
    """Register the decorated function under each of `names`. `properties` are fields of `Function`.

    The function returns a geometry as a `Shape`, or as a `Geometry` in the system of its first shape. One that calls
    shapely or pyproj must be `slow`. With `checks_range`, longitudes and latitudes of the arguments must be valid.
    """

    def decorate(compute: F) -> F:
        declared = list(inspect.signature(compute).parameters.values())[: len(args)]
        properties.setdefault("arity", (sum(one.default is one.empty for one in declared), len(args)))
        for name in names:
            function = builtin(name, args=args, returns=returns, **properties)
            function.evaluate = _EVALUATORS[name] = _make_evaluator(function, compute, checks_range)
        lowers_call(*names)(_lower_spatial)
        return compute

    return decorate


def _lower_spatial(call: SqlCall) -> str | None:
    if call.name in defines:
        return None
    pairs = zip(call.coerce(), call.function.parameters(len(call.args)), strict=True)
    coerced = [f"CAST({sql} AS {parameter.duckdb_type})" for sql, parameter in pairs]
    return f"my_spatial_{types.duckdb_type(call.node.type).lower()}({', '.join([repr(call.name), *coerced])})"


def _make_evaluator(function: Function, compute: Callable[..., object], checks_range: bool) -> Callable[..., Value]:
    name = function.name

    def evaluate(*values: Value) -> Value:
        try:
            parameters = chain(function.args, cycle(function.rest))
            arguments = [decode_shape(v) if p is SHAPE else v for v, p in zip(values, parameters, strict=False)]
            shapes = [argument for argument in arguments if isinstance(argument, Shape)]
            systems = [shape.system for shape in shapes] or [PLANE]
            if systems[0].srid != systems[-1].srid:
                raise SpatialError(ER.GIS_DIFFERENT_SRIDS, name, systems[0].srid, systems[-1].srid)
            for shape in shapes if checks_range and systems[0].is_geographic else ():
                if shape.geometry.kind is Kind.POINT:
                    shape.system.check_range(shape.geometry, is_argument=True)
                elif shape.dimension is not None:  # the box is kept, so a large constant is read only once
                    shape.system.check_range(make_line([shape.box[:2], shape.box[2:]]), is_argument=True)
            return _to_sql_value(compute(*arguments), systems[0])
        except SpatialError as error:
            raise error.to_mysql_error(name) from None

    return evaluate


def _to_sql_value(result: object, system: ReferenceSystem) -> Value:
    if isinstance(result, Shape):
        system, result = result.system, result.geometry
    if isinstance(result, Geometry):
        stored = write_stored(result, system.srid)
        if result.kind is not Kind.POINT:
            check_stored(stored)  # the size limits
        return stored
    if isinstance(result, float) and not math.isfinite(result):
        raise SpatialError(ER.DATA_OUT_OF_RANGE, "Result", FUNCTION_NAME)
    return int(result) if isinstance(result, bool) else result


def find_system(srid: int) -> ReferenceSystem:
    """Return the reference system of an SRID argument. Raises 1690, 3548."""
    if not 0 <= srid <= MAX_SRID:
        raise SpatialError(ER.DATA_OUT_OF_RANGE, "SRID", FUNCTION_NAME)
    return get_system(srid)


def require_kind(geometry: Geometry, *kinds: Kind) -> None:
    if geometry.kind not in kinds:
        raise SpatialError(
            ER.UNEXPECTED_GEOMETRY_TYPE, "/".join(kind.name for kind in kinds), geometry.kind.name, FUNCTION_NAME
        )


def require_plane(*shapes: Shape, suffix: str = "") -> None:
    """Raise 3618 for geographic shapes. `suffix` follows their types in the message."""
    if shapes[0].system.is_geographic:
        raise SpatialError(ER.NOT_IMPLEMENTED_FOR_GEOGRAPHIC_SRS, FUNCTION_NAME, format_kinds(*shapes) + suffix)


def format_kinds(*shapes: Shape) -> str:
    return ", ".join(shape.geometry.kind.name for shape in shapes)


def wrong_arguments() -> SpatialError:
    return SpatialError(ER.WRONG_ARGUMENTS, FUNCTION_NAME)
