"""Functions that read and write WKT, WKB, GeoJSON and geohashes."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.values.json_format import dump_json
from aurora_mysql.catalog.values.text_format import format_double
from aurora_mysql.core.programs import opcodes
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.spatial.geohash import encode_geohash, try_decode_geohash
from aurora_mysql.spatial.geojson import read_geojson, read_geojson_srid, write_geojson
from aurora_mysql.spatial.geometry import FUNCTION_NAME, Geometry, Kind, Position, SpatialError, make_point
from aurora_mysql.spatial.reference_systems import WGS84_SRID, ReferenceSystem
from aurora_mysql.spatial.shape import Shape, decode_shape
from aurora_mysql.spatial.wkb import read_wkb, write_wkb
from aurora_mysql.spatial.wkt import read_wkt, write_wkt
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.conversions import make_bytes, make_double, make_integer
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.builtins.spatial.definition import POINT_RESULT, find_system, spatial
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.functions.definitions import call_udf, defines
from aurora_mysql.sql.functions.parameters import ANY, BYTES, INT, SHAPE, STRING
from aurora_mysql.sql.functions.registry import unbounded_length
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.json import parse_argument

#: The word for each type in names such as ST_PolyFromText.
_NAME_PARTS = {
    Kind.GEOMETRY: ("geom", "geometry"),
    Kind.POINT: ("point",),
    Kind.LINESTRING: ("line", "linestring"),
    Kind.POLYGON: ("poly", "polygon"),
    Kind.MULTIPOINT: ("mpoint", "multipoint"),
    Kind.MULTILINESTRING: ("mline", "multilinestring"),
    Kind.MULTIPOLYGON: ("mpoly", "multipolygon"),
    Kind.GEOMCOLLECTION: ("geomcoll", "geometrycollection"),
}
_MAX_INT = 2**31 - 1
_MAX_GEOHASH_CHARS = 100
#: The options of ST_AsGeoJSON.
_WITH_BOX, _SHORT_CRS, _LONG_CRS = 1, 2, 4
#: The option of ST_GeomFromGeoJSON that rejects a third coordinate. The other three drop it.
_REJECT_DIMENSIONS = 1


def _is_latitude_first(system: ReferenceSystem, options: str) -> bool:
    """Return True if text or WKB has the latitude first, given the argument 'axis-order=...'."""
    order = ""
    for option in options.split(",") if options.strip() else ():
        key, _, value = (part.strip().lower() for part in option.partition("="))
        if not key or not value:
            raise SpatialError(ER.INVALID_OPTION_KEY_VALUE_PAIR, option[:192], "=", FUNCTION_NAME)
        if key != "axis-order":
            raise SpatialError(ER.INVALID_OPTION_KEY, key[:192], FUNCTION_NAME)
        if order:
            raise SpatialError(ER.DUPLICATE_OPTION_KEY, key, FUNCTION_NAME)
        if value not in ("lat-long", "long-lat", "srid-defined"):
            raise SpatialError(ER.INVALID_OPTION_VALUE, value[:192], key, FUNCTION_NAME)
        order = value
    return system.is_geographic and (order == "lat-long" or (order != "long-lat" and system.is_latitude_first))


def _parse[S: (str, bytes)](
    read: Callable[[S], Geometry], format_name: str, kind: Kind, source: S, srid: int = 0, options: str = ""
) -> Shape:
    system = find_system(srid)
    is_latitude_first = _is_latitude_first(system, options)
    geometry = read(source)
    if not kind.includes(geometry.kind):
        raise SpatialError(ER.UNEXPECTED_GEOMETRY_TYPE, format_name, geometry.kind.name, FUNCTION_NAME)
    if is_latitude_first:
        geometry = geometry.swap_axes()
    system.check_range(geometry)
    return Shape(geometry, system)


for _kind, _parts in _NAME_PARTS.items():
    _text_names = [f"st_{part}fromtext" for part in _parts] + ["st_geomcollfromtxt"] * (_kind is Kind.GEOMCOLLECTION)
    _opcode = opcodes.Spatial.FROM_TEXT if _kind is Kind.GEOMETRY else None
    spatial(*_text_names, args=(STRING, INT, STRING), opcode=_opcode)(partial(_parse, read_wkt, "WKT", _kind))
    spatial(*(f"st_{p}fromwkb" for p in _parts), args=(BYTES, INT, STRING))(partial(_parse, read_wkb, "WKB", _kind))


def _in_axis_order(shape: Shape, options: str) -> Geometry:
    return shape.geometry.swap_axes() if _is_latitude_first(shape.system, options) else shape.geometry


@spatial("st_astext", "st_aswkt", args=(SHAPE, STRING), returns=types.STRING, max_length=unbounded_length)
def as_text(shape: Shape, options: str = "") -> str:
    return write_wkt(_in_axis_order(shape, options), format_double)


@spatial("st_asbinary", "st_aswkb", args=(SHAPE, STRING), returns=types.from_column_type(ColumnType("longblob")))
def as_binary(shape: Shape, options: str = "") -> bytes:
    return write_wkb(_in_axis_order(shape, options))


@spatial("st_asgeojson", args=(SHAPE, INT, INT), returns=types.JSON)
def as_geojson(shape: Shape, decimals: int = _MAX_INT, options: int = 0) -> str:
    if not 0 <= decimals <= _MAX_INT:
        raise SpatialError(ER.WRONG_VALUE_FOR_TYPE, "max decimal digits", decimals, FUNCTION_NAME)
    if not 0 <= options <= _WITH_BOX | _SHORT_CRS | _LONG_CRS:
        raise SpatialError(ER.WRONG_VALUE_FOR_TYPE, "options", options, FUNCTION_NAME)
    crs_name = ""
    if shape.system.srid and options & (_SHORT_CRS | _LONG_CRS):
        crs_name = ("urn:ogc:def:crs:EPSG::" if options & _LONG_CRS else "EPSG:") + str(shape.system.srid)
    return dump_json(write_geojson(shape.geometry, decimals, with_box=bool(options & _WITH_BOX), crs_name=crs_name))


@spatial("st_geomfromgeojson", args=(STRING, INT, INT))
def from_geojson(text: str, option: int = _REJECT_DIMENSIONS, srid: int | None = None) -> Shape | None:
    if not 1 <= option <= 4:
        raise SpatialError(ER.WRONG_VALUE_FOR_TYPE, "option", option, FUNCTION_NAME)
    document = parse_argument(text, 1, "st_geomfromgeojson")
    geometry = None if document is None else read_geojson(document, drops_dimensions=option != _REJECT_DIMENSIONS)
    if geometry is None:
        return None
    system = find_system(read_geojson_srid(document) if srid is None else srid)
    system.check_range(geometry)
    return Shape(geometry, system)


@spatial(
    "st_geohash", args=(ANY, ANY, ANY), arity=(2, 3), returns=types.STRING, max_length=_MAX_GEOHASH_CHARS, slow=True
)
def geohash(*values: Value) -> str:
    """Return the geohash for (point, length) or for (longitude, latitude, length)."""
    *position, max_chars = values
    if len(position) == 1:
        shape = decode_shape(position[0])
        if shape.geometry.kind is not Kind.POINT:
            raise SpatialError(ER.INCORRECT_TYPE, "point", FUNCTION_NAME)
        if shape.system.srid not in (0, WGS84_SRID):
            raise SpatialError(ER.ONLY_IMPLEMENTED_FOR_SRID_0_AND_4326, FUNCTION_NAME)
        position = shape.geometry.parts[0]
    longitude, latitude = map(float, position)
    for name, is_in_range in (
        ("longitude", abs(longitude) <= 180),
        ("latitude", abs(latitude) <= 90),
        ("max geohash length", 0 < max_chars <= _MAX_GEOHASH_CHARS),
    ):
        if not is_in_range:
            raise SpatialError(ER.DATA_OUT_OF_RANGE, name, FUNCTION_NAME)
    return encode_geohash((longitude, latitude), max_chars)


@defines("st_geohash")
def _define_geohash(_: SessionSettings, e: FunctionCall) -> Expr:
    *point, length = e.args
    coordinates = map(make_bytes if len(point) == 1 else make_double, point)
    return call_udf(e.type, "my_spatial_varchar", e.operation, *coordinates, make_integer(length))


def _decode_geohash(text: str, function_name: str) -> Position:
    position = try_decode_geohash(text)
    if position is None:
        raise mysql_error(ER.WRONG_VALUE_FOR_TYPE, "geohash", text[:128], function_name)
    return position


@spatial("st_longfromgeohash", args=(STRING,), returns=types.DOUBLE)
def longitude_from_geohash(text: str) -> float:
    return _decode_geohash(text, "ST_LONGFROMGEOHASH")[0]


@spatial("st_latfromgeohash", args=(STRING,), returns=types.DOUBLE)
def latitude_from_geohash(text: str) -> float:
    return _decode_geohash(text, "ST_LATFROMGEOHASH")[1]


@spatial("st_pointfromgeohash", args=(STRING, INT), returns=POINT_RESULT)
def point_from_geohash(text: str, srid: int) -> Shape:
    return Shape(make_point(*_decode_geohash(text, "st_pointfromgeohash")), find_system(srid))
