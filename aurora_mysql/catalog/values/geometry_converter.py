"""Validation of the values of geometry columns."""

from __future__ import annotations

from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.conversion_errors import Converter, Warn
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.spatial.geometry import Kind, SpatialError
from aurora_mysql.spatial.wkb import check_stored, read_srid


def geometry_converter(column: Column, strict: bool) -> Converter:
    """Return a converter that raises 1416 for a malformed value or another type, and 3643 for another SRID.

    A geometry has no nearest valid value, so these are errors in every SQL mode.
    """
    declared_kind, srid = Kind[column.type.name.upper()], column.type.srid

    def convert(value: object, row: int, warn: Warn) -> StorageValue:
        if value is None:
            return None
        if isinstance(value, str):
            value = value.encode("utf-8", "surrogateescape")
        if not isinstance(value, bytes | bytearray):
            raise mysql_error(ER.CANT_CREATE_GEOMETRY_OBJECT)
        stored = bytes(value)
        try:
            kind = check_stored(stored)
        except SpatialError as error:
            raise (
                mysql_error(ER.CANT_CREATE_GEOMETRY_OBJECT)
                if error.args[0] == ER.GIS_INVALID_DATA
                else error.to_mysql_error("")
            ) from None
        if not declared_kind.includes(kind):
            raise mysql_error(ER.CANT_CREATE_GEOMETRY_OBJECT)
        if srid is not None and read_srid(stored) != srid:
            raise mysql_error(ER.WRONG_SRID_FOR_COLUMN, column.name, read_srid(stored), srid)
        return stored

    return convert
