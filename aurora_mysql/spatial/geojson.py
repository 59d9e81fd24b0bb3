"""Conversion between geometries and parsed GeoJSON documents."""

from __future__ import annotations

import math
import re
import sys
from decimal import Decimal
from typing import Any

from aurora_mysql.errors import ER
from aurora_mysql.spatial.geometry import (
    FUNCTION_NAME,
    MEMBER_KINDS,
    Geometry,
    Kind,
    Position,
    SpatialError,
    check_size,
    make_point,
)
from aurora_mysql.spatial.reference_systems import MAX_SRID, WGS84_SRID
from aurora_mysql.util.json_types import JsonObject, JsonValue

_NAMES = {
    Kind.POINT: "Point",
    Kind.LINESTRING: "LineString",
    Kind.POLYGON: "Polygon",
    Kind.MULTIPOINT: "MultiPoint",
    Kind.MULTILINESTRING: "MultiLineString",
    Kind.MULTIPOLYGON: "MultiPolygon",
    Kind.GEOMCOLLECTION: "GeometryCollection",
}
_KINDS = {name: kind for kind, name in _NAMES.items()}
_JSON_TYPE_NAMES: dict[type, str] = {str: "string", list: "array", dict: "object"}
_EPSG_NAME = re.compile(r"(?:urn:ogc:def:crs:EPSG::|EPSG:)([0-9]{1,10})", re.IGNORECASE)
_CRS84_NAME = "urn:ogc:def:crs:ogc:1.3:crs84"


def _round(value: float, decimals: int) -> float:
    """Round as MySQL's ROUND does for a double, which scales it first."""
    if decimals > sys.float_info.max_10_exp or not math.isfinite(scaled := value * 10.0**decimals):
        return value
    return round(scaled, 0) / 10.0**decimals


def write_geojson(geometry: Geometry, decimals: int, *, with_box: bool, crs_name: str = "") -> JsonObject:
    """Return the GeoJSON object, with its members in the order of a MySQL JSON value."""

    def to_coordinates(part: Geometry) -> JsonValue:
        if part.kind > Kind.LINESTRING:
            return [to_coordinates(member) for member in part.parts]
        path: list[JsonValue] = [[_round(x, decimals), _round(y, decimals)] for x, y in part.parts]
        return path[0] if part.kind is Kind.POINT else path

    document: JsonObject = {}
    if crs_name:
        document["crs"] = {"type": "name", "properties": {"name": crs_name}}
    if with_box and not geometry.is_empty:
        document["bbox"] = [_round(value, decimals) for value in geometry.box]
    document["type"] = _NAMES[geometry.kind]
    if geometry.kind is Kind.GEOMCOLLECTION:
        document["geometries"] = [write_geojson(member, decimals, with_box=with_box) for member in geometry.parts]
    else:
        document["coordinates"] = to_coordinates(geometry)
    return document


def _invalid() -> SpatialError:
    return SpatialError(ER.INVALID_GEOJSON_UNSPECIFIED, FUNCTION_NAME)


def _get_member(document: object, name: str, json_type: type, *, nullable: bool = False) -> Any:
    if not isinstance(document, dict):
        raise _invalid()
    for key, value in document.items():
        if key.lower() == name:
            if not isinstance(value, json_type) and not (nullable and value is None):
                raise SpatialError(ER.INVALID_GEOJSON_WRONG_TYPE, FUNCTION_NAME, name, _JSON_TYPE_NAMES[json_type])
            return value
    raise SpatialError(ER.INVALID_GEOJSON_MISSING_MEMBER, FUNCTION_NAME, name)


def read_geojson_srid(document: object) -> int:
    """Return the SRID that the document's `crs` member names, or 4326 if there is none."""
    if not isinstance(document, dict) or document.get("crs") is None:
        return WGS84_SRID
    crs = _get_member(document, "crs", dict)
    if _get_member(crs, "type", str).lower() != "name":
        raise _invalid()
    name = _get_member(_get_member(crs, "properties", dict), "name", str)
    if name.lower() == _CRS84_NAME:
        return WGS84_SRID
    match = _EPSG_NAME.fullmatch(name)
    if match is None or not 0 < int(match[1]) <= MAX_SRID:
        raise _invalid()
    return int(match[1])


def read_geojson(document: object, *, drops_dimensions: bool, depth: int = 0) -> Geometry | None:
    """Return the geometry of a GeoJSON object, or None for a feature without one. Raises 3070 to 3073."""
    check_size(0, depth=depth)
    name = _get_member(document, "type", str)
    if name == "Feature":
        inner = _get_member(document, "geometry", dict, nullable=True)
        _get_member(document, "properties", dict, nullable=True)
        return None if inner is None else read_geojson(inner, drops_dimensions=drops_dimensions, depth=depth + 1)
    if name in ("FeatureCollection", "GeometryCollection"):
        items = _get_member(document, "features" if name == "FeatureCollection" else "geometries", list)
        members = (read_geojson(item, drops_dimensions=drops_dimensions, depth=depth + 1) for item in items)
        return Geometry(Kind.GEOMCOLLECTION, [member for member in members if member is not None])
    if name not in _KINDS:
        raise _invalid()
    return _read_coordinates(_KINDS[name], _get_member(document, "coordinates", list), drops_dimensions)


def _read_coordinates(kind: Kind, items: object, drops_dimensions: bool) -> Geometry:
    if kind is Kind.POINT:
        return make_point(*_read_position(items, drops_dimensions))
    if not isinstance(items, list) or len(items) < (2 if kind is Kind.LINESTRING else 1):
        raise _invalid()
    check_size(len(items))
    if kind is Kind.LINESTRING:
        return Geometry(kind, [_read_position(item, drops_dimensions) for item in items])
    parts = [_read_coordinates(MEMBER_KINDS.get(kind, Kind.LINESTRING), item, drops_dimensions) for item in items]
    if kind is Kind.POLYGON and any(len(ring) < 4 or ring[0] != ring[-1] for _, ring in parts):
        raise _invalid()
    return Geometry(kind, parts)


def _read_position(numbers: object, drops_dimensions: bool) -> Position:
    if not isinstance(numbers, list) or len(numbers) < 2:
        raise _invalid()
    if len(numbers) > 2 and not drops_dimensions:
        raise SpatialError(ER.DIMENSION_UNSUPPORTED, FUNCTION_NAME, len(numbers), 2)
    if any(isinstance(number, bool) or not isinstance(number, int | float | Decimal) for number in numbers):
        raise SpatialError(ER.INVALID_GEOJSON_WRONG_TYPE, FUNCTION_NAME, "array coordinate", "number")
    return float(Decimal(numbers[0])), float(Decimal(numbers[1]))
