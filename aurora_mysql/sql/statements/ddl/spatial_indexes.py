"""MySQL's rules for SPATIAL indexes."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.catalog.type_names import GEOMETRY_TYPES
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.parse.ddl.nodes import KeySpec
from aurora_mysql.sql.statements.ddl.expression_checks import is_virtual
from aurora_mysql.sql.statements.ddl.plan import DdlRun

_ON_VIRTUAL_COLUMN = "Spatial index on virtual generated column"


def is_spatial_key(key: KeySpec, columns: Sequence[Column]) -> bool:
    """Return True if `key` is declared SPATIAL, or becomes so because it has a geometry column.

    Raises:
        MySQLError: 1070, 1089, 1221 or 3728 if a spatial key can't have that form.
    """
    geometries = {column.name.lower() for column in columns if column.type.name in GEOMETRY_TYPES}
    has_geometry = any(name.lower() in geometries for name, _, _ in key.parts)
    if key.kind == "FULLTEXT" or not (has_geometry or key.kind == "SPATIAL"):
        return False
    if key.kind in ("PRIMARY", "UNIQUE"):
        virtual = {column.name.lower() for column in columns if is_virtual(column)}
        if key.parts[0][0].lower() in virtual:
            raise mysql_error(ER.UNSUPPORTED_ACTION_ON_GENERATED_COLUMN, _ON_VIRTUAL_COLUMN)
        raise mysql_error(ER.SPATIAL_UNIQUE_INDEX)
    if len(key.parts) > 1:
        raise mysql_error(ER.TOO_MANY_KEY_PARTS, 1)
    _, length, descending = key.parts[0]
    if length is not None:
        raise mysql_error(ER.WRONG_SUB_KEY)
    if descending:
        raise mysql_error(ER.WRONG_USAGE, "spatial/fulltext/hash index", "explicit index order")
    return True


def check_spatial_indexes(table: Table) -> None:
    """Raise 1252, 1687 or 3106 if a SPATIAL index can't have its column, and 1170 if another index has a geometry."""
    for index in table.indexes:
        for column in filter(None, map(table.column, index.columns)):
            is_geometry = column.type.name in GEOMETRY_TYPES
            if index.kind != "SPATIAL":
                if is_geometry and index.unique:
                    raise mysql_error(ER.SPATIAL_UNIQUE_INDEX)
                if is_geometry:
                    raise mysql_error(ER.BLOB_KEY_WITHOUT_LENGTH, column.name)
            elif not is_geometry:
                raise mysql_error(ER.SPATIAL_MUST_HAVE_GEOM_COL)
            elif is_virtual(column):
                raise mysql_error(ER.UNSUPPORTED_ACTION_ON_GENERATED_COLUMN, _ON_VIRTUAL_COLUMN)
            elif column.nullable:
                raise mysql_error(ER.SPATIAL_CANT_HAVE_NULL)


def refuse_srid_change(table: Table, old: Column, new: Column) -> None:
    """Raise 3644 if a column with a SPATIAL index gets another SRID."""
    is_indexed = any(index.kind == "SPATIAL" and old.name in index.columns for index in table.indexes)
    if is_indexed and new.type.name in GEOMETRY_TYPES and old.type.srid != new.type.srid:
        raise mysql_error(ER.CANNOT_ALTER_SRID_DUE_TO_INDEX, old.name)


def warn_about_missing_srids(run: DdlRun, table: Table, old_index_names: Iterable[str] = ()) -> None:
    """Add warning 3674 for each new SPATIAL index whose column has no SRID."""
    known = set(old_index_names)
    for index in table.indexes:
        column = table.column(index.columns[0])
        if index.kind == "SPATIAL" and index.name not in known and column is not None and column.type.srid is None:
            run.warn(ER.WARN_USELESS_SPATIAL_INDEX, column.name)
