"""The information_schema tables about geometry columns, spatial reference systems and units."""

from __future__ import annotations

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.type_names import GEOMETRY_TYPES
from aurora_mysql.redo.record import Row
from aurora_mysql.spatial.reference_systems import get_system, list_definitions, list_length_units
from aurora_mysql.sql.context.services import NO_FILTER, InstanceServices, ObjectFilter, SystemTable
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.show.information_schema import objects
from aurora_mysql.sql.statements.show.system_table_builders import columns_of, double, longtext, text

_SRID = ColumnType("int", unsigned=True)


def _geometry_columns(
    ctx: SessionContext, services: InstanceServices, name_filter: ObjectFilter = NO_FILTER
) -> list[Row]:
    columns = objects.RELATIONS["columns"]
    names = [name for name, _ in columns.columns]
    type_at, srid_at = names.index("DATA_TYPE"), names.index("SRS_ID")
    warning_count = len(ctx.warnings)
    rows = columns.scan(ctx, services, name_filter)
    del ctx.warnings[warning_count:]  # unlike COLUMNS, this table doesn't warn about invalid views
    return [
        (*row[:4], None if row[srid_at] is None else get_system(row[srid_at]).name, row[srid_at], row[type_at])
        for row in rows
        if row[type_at] in GEOMETRY_TYPES
    ]


def _reference_systems(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    rows = [(name, srid, "EPSG", srid, definition, None) for srid, name, definition in list_definitions()]
    return [("", 0, None, None, "", None), *rows]


def _units(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [(name, "LINEAR", metres, "") for name, metres in list_length_units().items()]


RELATIONS: dict[str, SystemTable] = {
    "st_geometry_columns": SystemTable(
        columns_of("TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", "COLUMN_NAME", ("SRS_NAME", text(80)),
                   ("SRS_ID", _SRID), ("GEOMETRY_TYPE_NAME", longtext())),
        _geometry_columns,
        _geometry_columns,
    ),
    "st_spatial_reference_systems": SystemTable(
        columns_of(("SRS_NAME", text(80)), ("SRS_ID", _SRID), ("ORGANIZATION", text(256)),
                   ("ORGANIZATION_COORDSYS_ID", _SRID), ("DEFINITION", text(4096)), ("DESCRIPTION", text(2048))),
        _reference_systems,
    ),
    "st_units_of_measure": SystemTable(
        columns_of(("UNIT_NAME", text(255)), ("UNIT_TYPE", text(7)), ("CONVERSION_FACTOR", double()),
                   ("DESCRIPTION", text(255))),
        _units,
    ),
}  # fmt: skip
