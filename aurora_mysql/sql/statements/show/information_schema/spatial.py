"""The information_schema tables about geometry columns, spatial reference systems and units."""

from __future__ import annotations

from aurora_mysql.catalog.type_names import GEOMETRY_TYPES
from aurora_mysql.redo.record import Row
from aurora_mysql.spatial.reference_systems import get_system, list_definitions, list_length_units
from aurora_mysql.sql.statements.show.information_schema.objects import column_rows
from aurora_mysql.sql.statements.show.scan import Scan
from aurora_mysql.sql.statements.show.system_table_builders import DOUBLE, INFORMATION_SCHEMA, LONGTEXT, UINT, text


@INFORMATION_SCHEMA.table("st_geometry_columns", [
    "TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", "COLUMN_NAME", ("SRS_NAME", text(80)), ("SRS_ID", UINT),
    ("GEOMETRY_TYPE_NAME", LONGTEXT),
], is_filtered=True)  # fmt: skip
def _geometry_columns(scan: Scan) -> list[Row]:
    names = [name for name, _ in INFORMATION_SCHEMA.tables["columns"].columns]
    type_at, srid_at = names.index("DATA_TYPE"), names.index("SRS_ID")
    warning_count = len(scan.ctx.warnings)
    rows = column_rows(scan)
    del scan.ctx.warnings[warning_count:]  # unlike COLUMNS, this table doesn't warn about invalid views
    return [
        (*row[:4], None if row[srid_at] is None else get_system(row[srid_at]).name, row[srid_at], row[type_at])
        for row in rows
        if row[type_at] in GEOMETRY_TYPES
    ]


@INFORMATION_SCHEMA.table("st_spatial_reference_systems", [
    ("SRS_NAME", text(80)), ("SRS_ID", UINT), ("ORGANIZATION", text(256)), ("ORGANIZATION_COORDSYS_ID", UINT),
    ("DEFINITION", text(4096)), ("DESCRIPTION", text(2048)),
])  # fmt: skip
def _reference_systems(scan: Scan) -> list[Row]:
    rows = [(name, srid, "EPSG", srid, definition, None) for srid, name, definition in list_definitions()]
    return [("", 0, None, None, "", None), *rows]


@INFORMATION_SCHEMA.table("st_units_of_measure", [
    ("UNIT_NAME", text(255)), ("UNIT_TYPE", text(7)), ("CONVERSION_FACTOR", DOUBLE), ("DESCRIPTION", text(255)),
])  # fmt: skip
def _units(scan: Scan) -> list[Row]:
    return [(name, "LINEAR", metres, "") for name, metres in list_length_units().items()]
