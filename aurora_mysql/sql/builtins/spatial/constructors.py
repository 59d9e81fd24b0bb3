"""Functions that build a geometry from numbers or other geometries, and the UDFs of CAST and ST_Collect."""

from __future__ import annotations

from functools import partial

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.core.programs import opcodes
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.spatial.casts import cast_geometry
from aurora_mysql.spatial.geometry import (
    MEMBER_KINDS,
    Geometry,
    Kind,
    SpatialError,
    check_size,
    collect,
    make_envelope,
    make_line,
    make_point,
    make_polygon,
)
from aurora_mysql.spatial.shape import Shape
from aurora_mysql.spatial.wkb import check_stored, read_srid, read_stored, write_stored
from aurora_mysql.sql.builtins.spatial.definition import POINT_RESULT, require_plane, spatial, wrong_arguments
from aurora_mysql.sql.functions.parameters import BYTES, DOUBLE, SHAPE
from aurora_mysql.sql.functions.registry import UNLIMITED
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.registry import udf

_PART_KINDS = {**MEMBER_KINDS, Kind.LINESTRING: Kind.POINT, Kind.POLYGON: Kind.LINESTRING}

spatial("point", args=(DOUBLE, DOUBLE), returns=POINT_RESULT, refuses_geometry=True, opcode=opcodes.Spatial.POINT)(
    make_point
)


def _assemble(kind: Kind, *stored: bytes) -> Geometry:
    """Return a geometry of these parts. As in MySQL, the result has SRID 0 whatever theirs are."""
    parts = [read_stored(value) for value in stored]
    if not all(_PART_KINDS.get(kind, Kind.GEOMETRY).includes(part.kind) for part in parts):
        raise wrong_arguments()
    if kind is Kind.LINESTRING:
        return make_line([point.parts[0] for point in parts])
    return make_polygon([line.parts for line in parts]) if kind is Kind.POLYGON else Geometry(kind, parts)


for _kind in (*_PART_KINDS, Kind.GEOMCOLLECTION):
    _is_general = _kind is Kind.GEOMCOLLECTION
    spatial(
        _kind.name.lower(),
        *["geometrycollection"] * _is_general,
        args=(),
        rest=(BYTES,),
        arity=(0 if _is_general else 1, UNLIMITED),
        returns=types.from_column_type(ColumnType(_kind.name.lower())),
    )(partial(_assemble, _kind))


@spatial("st_makeenvelope", args=(SHAPE, SHAPE))
def envelope_of_corners(first: Shape, second: Shape) -> Geometry:
    if not first.geometry.kind is second.geometry.kind is Kind.POINT:
        raise wrong_arguments()
    require_plane(first, second)
    return make_envelope(collect([first.geometry, second.geometry]).box)


@udf("my_geometry_cast", ["BLOB", "VARCHAR"], "BLOB")
def cast_stored(stored: bytes, type_name: str) -> bytes:
    try:
        return write_stored(cast_geometry(read_stored(stored), Kind[type_name.upper()]), read_srid(stored))
    except SpatialError as error:
        raise error.to_mysql_error(f"cast_as_{type_name}") from None


@udf("my_geometry_collect", ["BLOB[]"], "BLOB")
def collect_stored(values: list[bytes | None]) -> bytes | None:
    """Return the result of ST_Collect for the values of a group."""
    present = [value for value in values if value is not None]
    if not present:
        return None
    srid = read_srid(present[0])
    for value in present:
        if read_srid(value) != srid:
            raise mysql_error(ER.GIS_DIFFERENT_SRIDS_AGGREGATION, "st_collect", srid, read_srid(value))
    try:
        check_size(sum(map(len, present)) // 32, len(present))  # before parsing: a position takes under 32 bytes
        stored = write_stored(collect([read_stored(value) for value in present]), srid)
        check_stored(stored)
    except SpatialError as error:
        raise error.to_mysql_error("st_collect") from None
    return stored
