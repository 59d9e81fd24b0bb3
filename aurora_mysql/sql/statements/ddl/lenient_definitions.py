"""Adjust the column and key definitions that only strict mode rejects, and warn about each."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from aurora_mysql.catalog.collations.charsets import CHARSETS, resolve
from aurora_mysql.catalog.model import ColumnType, Database, Table
from aurora_mysql.catalog.type_names import CHARACTER_TYPES
from aurora_mysql.catalog.values.string_converters import TEXT_BYTES
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.parse.ddl.alter import AlterSpec
from aurora_mysql.sql.parse.ddl.nodes import ColumnSpec, KeySpec, TableSpec
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.table_builder import MAX_KEY_BYTES, MAX_ROW_BYTES, check_members, choose_text_type


def relax_table(run: DdlRun, spec: TableSpec, database: Database) -> None:
    """Adjust a CREATE TABLE in place, unless the session is in strict mode."""
    _relax(run, spec, spec.keys, (database.charset, database.collation), {})


def relax_alteration(run: DdlRun, spec: AlterSpec, table: Table) -> None:
    """Adjust an ALTER TABLE in place, unless the session is in strict mode."""
    keys = [action.key for action in spec.actions if action.key is not None]
    _relax(run, spec, keys, (table.charset, table.collation), {c.name.lower(): c.type for c in table.columns})


def _relax(
    run: DdlRun,
    spec: TableSpec | AlterSpec,
    keys: Sequence[KeySpec],
    inherited: tuple[str, str],
    types: dict[str, ColumnType],
) -> None:
    if run.strict:
        return
    default = resolve(spec.options.get("CHARSET"), spec.options.get("COLLATE"), inherited)
    for column in spec.columns:
        declared = column.type
        if declared.name in CHARACTER_TYPES:
            charset, collation = resolve(column.charset, None if column.binary_collation else column.collation, default)
            declared = replace(declared, charset=charset, collation=None if column.binary_collation else collation)
        types[column.name.lower()] = declared
        _relax_column(run, column, declared)
        column.comment = _shorten_comment(
            run, column.comment, f"field '{column.name}'", ER.TOO_LONG_FIELD_COMMENT, 1024
        )
    if "COMMENT" in spec.options:
        spec.options["COMMENT"] = _shorten_comment(
            run, spec.options["COMMENT"], f"table '{spec.name}'", ER.TOO_LONG_TABLE_COMMENT, 2048
        )
    for key in keys:
        key.comment = _shorten_comment(run, key.comment, f"index '{key.name}'", ER.TOO_LONG_INDEX_COMMENT, 1024)
        if key.kind == "KEY":  # a shorter unique key would reject other rows
            _shorten_key(run, key, types)


def _shorten_comment(run: DdlRun, comment: str, owner: str, errno: int, max_chars: int) -> str:
    if len(comment) > max_chars:
        run.ctx.warn("Warning", errno, f"Comment for {owner} is too long (max = {max_chars})")
    return comment[:max_chars]


def _get_char_bytes(declared: ColumnType) -> int:
    return CHARSETS[declared.charset or "binary"].max_bytes


def _relax_column(run: DdlRun, spec: ColumnSpec, declared: ColumnType) -> None:
    size_bytes = (declared.length or 0) * _get_char_bytes(declared)
    if spec.default_kind == "literal" and (declared.name in TEXT_BYTES or declared.name == "json"):
        # MariaDB's dumps contain such defaults. MySQL would drop them, but accepts them as expressions.
        spec.default_kind = "expression"
        run.ctx.warn("Warning", ER.BLOB_CANT_HAVE_DEFAULT, mysql_error(ER.BLOB_CANT_HAVE_DEFAULT, spec.name).message)
    elif declared.name in ("varchar", "varbinary") and size_bytes > MAX_ROW_BYTES and spec.default_kind != "literal":
        family = "text" if declared.name == "varchar" else "blob"
        spec.type = ColumnType(choose_text_type(size_bytes).replace("text", family))
        run.ctx.warn(
            "Note", ER.AUTO_CONVERT, f"Converting column '{spec.name}' from {declared.name.upper()} to {family.upper()}"
        )
    elif declared.name in ("enum", "set"):
        spec.may_repeat_members = True
        try:
            check_members(spec.name, declared)
        except MySQLError as error:
            run.ctx.warn("Note", error.errno, error.message)


def _shorten_key(run: DdlRun, key: KeySpec, types: Mapping[str, ColumnType]) -> None:
    for position, (name, length, descending) in enumerate(key.parts):
        if (declared := types.get(name.lower())) is not None:
            max_bytes = min(MAX_KEY_BYTES, TEXT_BYTES.get(declared.name, MAX_KEY_BYTES))
            max_length = max_bytes // _get_char_bytes(declared)
            if (length or declared.length or 0) > max_length and (length or 0) <= (declared.length or length or 0):
                key.parts[position] = (name, max_length, descending)
                run.ctx.warn("Warning", ER.TOO_LONG_KEY, mysql_error(ER.TOO_LONG_KEY, max_bytes).message)
