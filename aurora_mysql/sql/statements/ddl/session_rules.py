"""Apply the session variables that change or restrict a table definition."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from aurora_mysql.catalog.collations.charsets import get_charset, get_collation
from aurora_mysql.catalog.model import ColumnType, Table
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.parse.ddl.alter import AlterSpec
from aurora_mysql.sql.parse.ddl.nodes import ColumnSpec, TableSpec
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.statements.ddl.create import ENGINES
from aurora_mysql.sql.statements.ddl.plan import DdlRun

_GENERATED_KEY = "my_row_id"
#: These engines don't store their own rows, so an InnoDB table can't stand in for them.
_UNSUPPORTED_ENGINES = ("blackhole", "federated", "merge", "mrg_myisam")


def get_server_charset(run: DdlRun) -> tuple[str, str]:
    """Return the character set and collation of a new database that names neither."""
    charset = get_charset(run.ctx.get_variable("character_set_server"))
    collation = get_collation(run.ctx.get_variable("collation_server"))
    # A parameter group or SET PERSIST can change one of the two alone.
    return charset.name, collation.name if collation.charset == charset.name else charset.default_collation


def substitute_engine(run: DdlRun, options: dict[str, str]) -> None:
    """Replace an unknown ENGINE option, with a warning, unless sql_mode has NO_ENGINE_SUBSTITUTION."""
    name = options.get("ENGINE", "InnoDB")
    is_unknown = name.lower() not in ENGINES and name.lower() not in _UNSUPPORTED_ENGINES
    if is_unknown and SqlMode.NO_ENGINE_SUBSTITUTION not in run.ctx.settings.sql_mode:
        run.ctx.warn("Warning", ER.UNKNOWN_STORAGE_ENGINE, mysql_error(ER.UNKNOWN_STORAGE_ENGINE, name).message)
        options["ENGINE"] = "MyISAM"  # like every engine that dumps contain, it is stored as InnoDB with warning 1266


def apply_implicit_timestamps(run: DdlRun, specs: Iterable[ColumnSpec], table: Table | None = None) -> None:
    """Give TIMESTAMP columns their implicit attributes if explicit_defaults_for_timestamp is off.

    They are NOT NULL, and the first one of a table records the time of each write. `table` is the table being altered.
    """
    if run.ctx.get_variable("explicit_defaults_for_timestamp"):
        return
    existing = [column.name.lower() for column in (table.columns if table else ()) if column.type.name == "timestamp"]
    first = existing[0] if existing else None
    for spec in specs:
        if spec.type.name != "timestamp" or spec.generated is not None:
            continue
        first = first or spec.name.lower()
        spec.nullable = bool(spec.nullable)
        if spec.nullable or spec.default_kind:
            continue
        if spec.name.lower() == first and spec.on_update is None:
            spec.on_update = "CURRENT_TIMESTAMP" + (f"({spec.type.scale})" if spec.type.scale else "")
            spec.default, spec.default_kind = spec.on_update, "now"
        else:
            spec.default, spec.default_kind = "'0000-00-00 00:00:00'", "literal"


def add_generated_key(run: DdlRun, spec: TableSpec) -> TableSpec:
    """Return `spec` with an invisible primary key if it has none and sql_generate_invisible_primary_key is on.

    Raises:
        MySQLError: 1235, 4108, 4109.
    """
    has_key = any(column.primary for column in spec.columns) or any(key.kind == "PRIMARY" for key in spec.keys)
    if has_key or not run.ctx.get_variable("sql_generate_invisible_primary_key"):
        return spec
    if any(column.name.lower() == _GENERATED_KEY for column in spec.columns):
        raise mysql_error(ER.GIPK_COLUMN_EXISTS, _GENERATED_KEY)
    if any(column.auto_increment for column in spec.columns):
        raise mysql_error(ER.GIPK_FAILED_AUTOINC_COLUMN_EXISTS)
    if spec.partitioning is not None:
        raise unsupported("generating an invisible primary key for a partitioned table")
    key = ColumnSpec(
        _GENERATED_KEY, ColumnType("bigint", unsigned=True), auto_increment=True, primary=True, invisible=True
    )
    return replace(spec, columns=[key, *spec.columns])


def require_primary_key(run: DdlRun, table: Table, alter: AlterSpec | None = None) -> None:
    """Raise 3750 if the created or altered `table` has no primary key and sql_require_primary_key is on."""
    only_renames = alter is not None and not alter.options and {a.kind for a in alter.actions} == {"rename table"}
    if table.primary is None and not only_renames and run.ctx.get_variable("sql_require_primary_key"):
        raise mysql_error(ER.TABLE_WITHOUT_PK)
