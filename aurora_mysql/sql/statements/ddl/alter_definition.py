"""Apply the clauses of an ALTER TABLE to a table definition.

As in MySQL, clauses refer to the old definition's columns and keys, so their order does not matter and only the result
is checked (alter_validation.py). As an extension, a clause may also refer to what an earlier one added or renamed.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Mapping, Sequence
from dataclasses import replace

from aurora_mysql.catalog.collations.charsets import CHARSETS, resolve
from aurora_mysql.catalog.duckdb_schema import KEYS_OPTION
from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, HIDDEN_KEY, Catalog, Check, Column, Index, Table
from aurora_mysql.catalog.shown_attributes import is_declared_btree
from aurora_mysql.catalog.type_names import CHARACTER_TYPES
from aurora_mysql.catalog.values.string_converters import TEXT_BYTES
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.parse.ddl.alter import AlterAction, AlterSpec
from aurora_mysql.sql.parse.ddl.columns import choose_text_type
from aurora_mysql.sql.parse.ddl.nodes import CheckSpec, ColumnSpec, KeySpec
from aurora_mysql.sql.parse.ddl.stored_expressions import referenced_columns, rename_columns
from aurora_mysql.sql.statements.ddl.alter_validation import (
    refuse_broken_expressions,
    refuse_foreign_key_changes,
    refuse_lost_indexes,
)
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable, keep_options
from aurora_mysql.sql.statements.ddl.create import add_checks, filter_stored_options, resolve_engine
from aurora_mysql.sql.statements.ddl.expression_checks import is_virtual
from aurora_mysql.sql.statements.ddl.foreign_keys import (
    add_foreign_key,
    check_self_references,
    drop_superseded_indexes,
    list_referencing_keys,
    rename_referenced_columns,
)
from aurora_mysql.sql.statements.ddl.spatial_indexes import refuse_srid_change
from aurora_mysql.sql.statements.ddl.table_builder import (
    adapt_index,
    apply_default,
    build_column,
    build_index,
    check_column_name,
    check_identifier,
    check_members,
    finish_table,
    to_binary_type,
)

_DEFAULT_CHARSET = ("utf8mb4", "utf8mb4_0900_ai_ci")


def alter_definition(
    table: Table, spec: AlterSpec, catalog: Catalog, zone: dt.tzinfo, *, fk_checked: bool
) -> AlteredTable:
    """Apply all actions of `spec` to `table` and check the result."""
    altered = apply_column_clauses(table, spec, catalog, zone)
    refuse_foreign_key_changes(altered, catalog, checked=fk_checked)
    added_indexes: dict[int, str] = {}
    for position, action in enumerate(spec.actions):
        if action.key is not None:
            _add_key(altered, action.key)
            added_indexes[position] = altered.table.indexes[-1].name
    altered.table = finish_table(altered.table)
    _add_checks(altered, [action.check for action in spec.actions if action.check is not None], catalog)
    for position, action in enumerate(spec.actions):
        if action.foreign_key is not None:
            following = [name for at, name in added_indexes.items() if at > position]
            altered.table = add_foreign_key(altered.table, action.foreign_key, catalog, following, checked=fk_checked)
            altered.new_foreign_keys.append(altered.table.foreign_keys[-1].name)
            check_self_references(altered.table, altered.new_foreign_keys[-1:])
    refuse_lost_indexes(altered, catalog)
    altered.table = keep_options(altered, spec)
    return altered


def apply_column_clauses(table: Table, spec: AlterSpec, catalog: Catalog, zone: dt.tzinfo) -> AlteredTable:
    """Apply all clauses except those that add a key or constraint, without the checks on the finished table."""
    columns = tuple(c for c in table.columns if c.name != HIDDEN_KEY)
    altered = AlteredTable(table, replace(table, columns=columns), {c.name.lower(): c.name for c in columns}, zone)
    altered.requests_copy = spec.modifiers.get("ALGORITHM") == "COPY"
    _apply_options(altered, spec)
    for kind, drop in _DROPS.items():
        for action in spec.actions:
            if action.kind == kind:
                drop(altered, action.name)
    for action in spec.actions:
        if action.kind == "drop column":
            _drop_column(altered, action, spec, catalog)
    altered.btrees = {index.name for index in altered.table.indexes if is_declared_btree(table, index)}
    for action in _alter_old_columns(altered, _alter_old_keys(altered, spec.actions)):
        _apply_action(altered, action, catalog)
    for action in spec.actions:
        if action.kind == "convert":
            _convert_charset(altered, action)
    if not altered.table.columns:
        raise mysql_error(ER.CANT_REMOVE_ALL_FIELDS)
    refuse_broken_expressions(altered)
    return altered


def _add_checks(altered: AlteredTable, specs: Sequence[CheckSpec], catalog: Catalog) -> None:
    before = len(altered.table.checks)
    altered.table = add_checks(altered.table, specs, catalog)
    altered.new_checks += [check.name for check in altered.table.checks[before:]]


def _alter_old_keys(altered: AlteredTable, actions: Sequence[AlterAction]) -> list[AlterAction]:
    """Apply the clauses that name an existing key, with all renames simultaneous. Return the other clauses."""
    renames: dict[str, AlterAction] = {}
    rest = []
    for action in actions:
        is_old = action.name.lower() not in renames and _find_index(altered, action.name) is not None
        if action.kind == "rename key" and is_old:
            renames[action.name.lower()] = action
        elif action.kind == "key visibility" and is_old:
            _set_key_visibility(altered, action)
        else:
            rest.append(action)
    _rename_keys(altered, list(renames.values()))
    return rest


def _alter_old_columns(altered: AlteredTable, actions: Sequence[AlterAction]) -> list[AlterAction]:
    """Apply the clauses that name an existing column, with all changes and renames simultaneous.

    Return the remaining work in order: the other clauses, and the positions and inline keys of changed columns.
    """
    changes: dict[str, AlterAction] = {}
    taken: set[str] = set()
    rest = []
    for action in actions:
        name = action.name.lower()
        is_old = name in altered.origin and name not in changes
        if action.kind in ("change column", "rename column") and is_old:
            changes[name] = action
            taken.add((action.new_name if action.column is None else action.column.name).lower())
            if action.column is not None:
                rest.append(replace(action, kind="finish column"))
        elif action.kind in ("column default", "column visibility") and is_old and name not in taken:
            _alter_column(altered, action)
        else:
            rest.append(action)
    _change_columns(altered, list(changes.values()))
    return rest


def _apply_action(altered: AlteredTable, action: AlterAction, catalog: Catalog) -> None:
    """Apply a clause that takes effect in the order of the text. Ignore the others."""
    match action.kind:
        case "add column" if action.column is not None:
            _add_column(altered, action.column)
        case "change column" | "rename column":
            _change_columns(altered, [action])
        case "column default" | "column visibility":
            _alter_column(altered, action)
        case "rename key":
            _rename_keys(altered, [action])
        case "key visibility":
            _set_key_visibility(altered, action)
        case "check enforcement":
            _set_check_enforcement(altered, action)
        case "rename table":
            altered.target = (action.target[0], check_identifier(action.target[1]))
    if action.column is not None:
        _finish_column(altered, action.column, catalog)


def _apply_options(altered: AlteredTable, spec: AlterSpec) -> None:
    options = spec.options
    table = altered.table
    charset = resolve(options.get("CHARSET"), options.get("COLLATE"), (table.charset, table.collation))
    for action in spec.actions:
        if action.kind == "convert" and "COLLATE" not in options:
            charset = resolve(action.charset, action.collation, _DEFAULT_CHARSET)
    altered.table = replace(
        table,
        charset=charset[0],
        collation=charset[1],
        comment=options.get("COMMENT", table.comment),
        engine=resolve_engine(options.get("ENGINE", "InnoDB")),
        options=filter_stored_options({**table.options, **options})
        | {name: value for name, value in table.options.items() if name == KEYS_OPTION},
    )
    if "AUTO_INCREMENT" in options:
        altered.auto_increment = int(options["AUTO_INCREMENT"])


def _get_column(altered: AlteredTable, name: str) -> Column:
    if (column := altered.table.column(name)) is None:
        raise mysql_error(ER.BAD_FIELD_ERROR, name, altered.table.name)
    return column


def _finish_column(altered: AlteredTable, spec: ColumnSpec, catalog: Catalog) -> None:
    """Move an added or changed column to its position, and add its inline keys and checks."""
    if spec.first or spec.after is not None:
        column = _get_column(altered, spec.name)
        columns = [c for c in altered.table.columns if c is not column]
        columns.insert(0 if spec.after is None else _find_position_after(altered, columns, spec.after), column)
        altered.table = replace(altered.table, columns=tuple(columns))
    if spec.primary:
        _add_key(altered, KeySpec("PRIMARY", "", [(spec.name, None, False)]))
    if spec.unique:
        _add_key(altered, KeySpec("UNIQUE", "", [(spec.name, None, False)]))
    _add_checks(altered, spec.checks, catalog)


def _find_position_after(altered: AlteredTable, columns: Sequence[Column], name: str) -> int:
    """Return the position after the column that is called `name`, or else was before the statement."""
    names = [column.name.lower() for column in columns]
    for candidates in (names, [(altered.origin[new] or "").lower() for new in names]):
        if name.lower() in candidates:
            return candidates.index(name.lower()) + 1
    raise mysql_error(ER.BAD_FIELD_ERROR, name, altered.table.name)


def _add_column(altered: AlteredTable, spec: ColumnSpec) -> None:
    table = altered.table
    if table.column(spec.name) is not None:
        raise mysql_error(ER.DUP_FIELDNAME, spec.name)
    # Keys may already name the column, if it replaces a dropped one.
    column = build_column(spec, (table.charset, table.collation), altered.zone, primary=_is_primary(table, spec.name))
    indexes = tuple(adapt_index(index, column) for index in table.indexes)
    altered.table = replace(table, columns=(*table.columns, column), indexes=indexes)
    altered.origin[column.name.lower()] = None


def _is_primary(table: Table, name: str) -> bool:
    return table.primary is not None and name.lower() in {c.lower() for c in table.primary.columns}


def _change_columns(altered: AlteredTable, actions: Sequence[AlterAction]) -> None:
    """Apply CHANGE, MODIFY and RENAME COLUMN clauses simultaneously, so that names can be swapped."""
    changed = {action.name.lower(): _build_changed_column(altered, action) for action in actions}
    table = altered.table
    columns = tuple(changed.get(column.name.lower(), column) for column in table.columns)
    origin: dict[str, str | None] = {}
    for old, new in zip(table.columns, columns, strict=True):
        if new.name.lower() in origin:
            raise mysql_error(ER.DUP_FIELDNAME, new.name)
        origin[new.name.lower()] = altered.origin[old.name.lower()]
    altered.origin = origin
    altered.table = _rename_references(replace(table, columns=columns), {old: new.name for old, new in changed.items()})
    for old, new in zip(table.columns, columns, strict=True):
        if new.type != old.type:
            altered.table = replace(
                altered.table, indexes=tuple(adapt_index(index, new) for index in altered.table.indexes)
            )


def _build_changed_column(altered: AlteredTable, action: AlterAction) -> Column:
    table, old = altered.table, _get_column(altered, action.name)
    if action.column is None:
        return replace(old, name=check_column_name(action.new_name))
    charset = (table.charset, table.collation)
    column = build_column(action.column, charset, altered.zone, primary=_is_primary(table, old.name))
    _refuse_required_foreign_key(table, old, column)
    refuse_srid_change(table, old, column)
    if is_virtual(old) != is_virtual(column):
        raise mysql_error(ER.UNSUPPORTED_ACTION_ON_GENERATED_COLUMN, "Changing the STORED status")
    _mark_redefined(altered, old)
    return column


def _refuse_required_foreign_key(table: Table, old: Column, new: Column) -> None:
    for fk in table.foreign_keys:
        if old.name in fk.columns and old.nullable and not new.nullable and "SET NULL" in (fk.on_delete, fk.on_update):
            raise mysql_error(ER.FK_COLUMN_NOT_NULL, new.name, fk.name)


def _mark_redefined(altered: AlteredTable, column: Column) -> None:
    source = altered.origin[column.name.lower()]
    if source is not None:
        altered.redefined.add(source.lower())


def _rename_references(table: Table, names: Mapping[str, str]) -> Table:
    """Return `table` with new column `names` (by lower-case old name) in its keys, foreign keys and checks."""

    def rename(column: str) -> str:
        return names.get(column.lower(), column)

    table = rename_referenced_columns(table, table, names)
    return replace(
        table,
        indexes=tuple(
            replace(i, parts=tuple(replace(p, column=rename(p.column)) for p in i.parts)) for i in table.indexes
        ),
        foreign_keys=tuple(replace(fk, columns=tuple(map(rename, fk.columns))) for fk in table.foreign_keys),
        checks=tuple(replace(c, expression=rename_columns(c.expression, names)) for c in table.checks),
    )


def _drop_column(altered: AlteredTable, action: AlterAction, spec: AlterSpec, catalog: Catalog) -> None:
    if (old := altered.table.column(action.name)) is None:
        raise mysql_error(ER.CANT_DROP_FIELD_OR_KEY, action.name)
    table, name = altered.table, old.name.lower()
    for fk in table.foreign_keys:
        if old.name in fk.columns:
            raise mysql_error(ER.FK_COLUMN_CANNOT_DROP, old.name, fk.name)
    for child, fk in list_referencing_keys(table, catalog):
        if old.name in fk.ref_columns:
            raise mysql_error(ER.FK_COLUMN_CANNOT_DROP_CHILD, old.name, fk.name, f"{child.database}.{child.name}")
    checks: list[Check] = []
    for check in table.checks:
        used_columns = referenced_columns(check.expression)
        if name not in used_columns:
            checks.append(check)
        elif len(used_columns) > 1:
            raise mysql_error(ER.DEPENDENT_BY_CHECK_CONSTRAINT, check.name, old.name)
    indexes = []
    for index in table.indexes:
        parts = tuple(p for p in index.parts if p.column.lower() != name)
        if len(parts) < len(index.parts) and _is_replaced_in_index(spec, name, index):
            indexes.append(index)
        elif parts:
            indexes.append(replace(index, parts=parts))
    altered.origin.pop(name)
    altered.table = replace(
        table,
        columns=tuple(c for c in table.columns if c is not old),
        indexes=tuple(indexes),
        checks=tuple(checks),
    )


def _is_replaced_in_index(spec: AlterSpec, name: str, index: Index) -> bool:
    """Return True if an added column `name` replaces the dropped one in `index`, unless that key is re-added."""
    added = [a.column for a in spec.actions if a.kind == "add column" and a.column is not None]
    keys = {"primary" if key.kind == "PRIMARY" else key.name.lower() for key in spec.keys}
    if any(column.primary for column in spec.columns):
        keys.add("primary")
    return any(column.name.lower() == name for column in added) and index.name.lower() not in keys


def _add_key(altered: AlteredTable, key: KeySpec) -> None:
    table = altered.table
    if key.kind == "PRIMARY":
        if table.primary is not None:
            raise mysql_error(ER.MULTIPLE_PRI_KEY)
        key_columns = {part[0].lower() for part in key.parts}
        columns = tuple(replace(c, nullable=False) if c.name.lower() in key_columns else c for c in table.columns)
        table = replace(table, columns=columns)
    remaining = drop_superseded_indexes(table.indexes, key)
    index = build_index(key, table.columns, [i.name for i in remaining])
    if any(i.name.lower() == index.name.lower() for i in remaining):
        raise mysql_error(ER.DUP_KEYNAME, index.name)
    altered.table = replace(table, indexes=(*remaining, index))
    if key.using == "BTREE":
        altered.btrees.add(index.name)


def _find_index(altered: AlteredTable, name: str) -> Index | None:
    return next((i for i in altered.table.indexes if i.name.lower() == name.lower()), None)


def _get_index(altered: AlteredTable, name: str) -> Index:
    if (index := _find_index(altered, name)) is None:
        raise mysql_error(ER.KEY_DOES_NOT_EXITS, name, altered.table.name)
    return index


def _rename_keys(altered: AlteredTable, actions: Sequence[AlterAction]) -> None:
    """Rename keys simultaneously, so that names can be swapped."""
    names = {}
    for action in actions:
        index = _get_index(altered, action.name)
        if "PRIMARY" in (index.name, action.new_name.upper()):
            raise mysql_error(ER.WRONG_NAME_FOR_INDEX, action.name if index.name == "PRIMARY" else action.new_name)
        names[index.name] = action.new_name
    indexes = tuple(
        replace(i, name=names[i.name], generated=False) if i.name in names else i for i in altered.table.indexes
    )
    for name in names.values():
        if sum(index.name.lower() == name.lower() for index in indexes) > 1:
            raise mysql_error(ER.DUP_KEYNAME, name)
    altered.table = replace(altered.table, indexes=indexes)
    altered.btrees = {names.get(name, name) for name in altered.btrees}


def _set_key_visibility(altered: AlteredTable, action: AlterAction) -> None:
    index = _get_index(altered, action.name)
    changed = replace(index, visible=action.flag)
    altered.table = replace(altered.table, indexes=tuple(changed if i is index else i for i in altered.table.indexes))


def _drop_foreign_key(altered: AlteredTable, name: str) -> None:
    remaining = tuple(fk for fk in altered.table.foreign_keys if fk.name.lower() != name.lower())
    if len(remaining) == len(altered.table.foreign_keys):
        raise mysql_error(ER.CANT_DROP_FIELD_OR_KEY, name)
    altered.table = replace(altered.table, foreign_keys=remaining)


def _drop_check(altered: AlteredTable, name: str) -> None:
    remaining = tuple(check for check in altered.table.checks if check.name.lower() != name.lower())
    if len(remaining) == len(altered.table.checks):
        raise mysql_error(ER.CHECK_CONSTRAINT_NOT_FOUND, name)
    altered.table = replace(altered.table, checks=remaining)


def _drop_key(altered: AlteredTable, name: str) -> None:
    if (index := _find_index(altered, name)) is None:
        raise mysql_error(ER.CANT_DROP_FIELD_OR_KEY, name)
    table = altered.table
    hidden = {one.lower() for one in index.columns if one.startswith(FUNCTIONAL_PREFIX)}
    altered.origin = {new: old for new, old in altered.origin.items() if new not in hidden}
    columns = tuple(c for c in table.columns if c.name.lower() not in hidden)
    altered.table = replace(table, columns=columns, indexes=tuple(i for i in table.indexes if i is not index))


def _drop_constraint(altered: AlteredTable, name: str) -> None:
    if any(fk.name.lower() == name.lower() for fk in altered.table.foreign_keys):
        _drop_foreign_key(altered, name)
    elif any(check.name.lower() == name.lower() for check in altered.table.checks):
        _drop_check(altered, name)
    elif (index := _find_index(altered, name)) is not None and index.declared_unique:
        _drop_key(altered, name)
    else:
        raise mysql_error(ER.CONSTRAINT_NOT_FOUND, name)


#: The clauses that drop a key or constraint, in the order in which they run. They precede DROP COLUMN, which would
#: implicitly drop keys and checks.
_DROPS = {
    "drop foreign key": _drop_foreign_key,
    "drop check": _drop_check,
    "drop key": _drop_key,
    "drop constraint": _drop_constraint,
}


def _set_check_enforcement(altered: AlteredTable, action: AlterAction) -> None:
    name = action.name.lower()
    if not any(c.name.lower() == name for c in altered.table.checks):
        raise mysql_error(ER.CHECK_CONSTRAINT_NOT_FOUND, action.name)
    altered.table = replace(
        altered.table,
        checks=tuple(replace(c, enforced=action.flag) if c.name.lower() == name else c for c in altered.table.checks),
    )
    if action.flag:
        altered.new_checks.append(action.name)


def _alter_column(altered: AlteredTable, action: AlterAction) -> None:
    """Set a column's visibility or default."""
    column = _get_column(altered, action.name)
    if action.kind == "column visibility":
        changed = replace(column, invisible=not action.flag)
    else:
        changed = apply_default(column, action.default_kind, action.default, altered.zone)
        if column.generated is None:
            changed = changed.with_default_dropped(not action.default_kind)
            _mark_redefined(altered, column)
    altered.table = replace(altered.table, columns=tuple(changed if c is column else c for c in altered.table.columns))


def _convert_charset(altered: AlteredTable, action: AlterAction) -> None:
    charset, collation = resolve(action.charset, action.collation, _DEFAULT_CHARSET)
    columns = []
    for column in altered.table.columns:
        if charset == "binary" and column.type.name in CHARACTER_TYPES - {"enum", "set"}:
            column = replace(column, type=to_binary_type(column.type))
            _mark_redefined(altered, column)
        elif column.type.name in CHARACTER_TYPES:
            max_length = 65535 // CHARSETS[charset].max_bytes
            if column.type.name == "varchar" and (column.type.length or 0) > max_length:
                raise mysql_error(ER.TOO_BIG_FIELDLENGTH, column.name, max_length)
            name = column.type.name
            if name in ("tinytext", "text", "mediumtext") and column.type.charset in CHARSETS:
                # The new type holds as many characters as the old one.
                chars = TEXT_BYTES[name] // CHARSETS[column.type.charset].max_bytes
                name = choose_text_type(chars * CHARSETS[charset].max_bytes)
            column = replace(column, type=replace(column.type, name=name, charset=charset, collation=collation))
            check_members(column.name, column.type)
        columns.append(column)
    for index in altered.table.indexes:
        if charset == "binary" and index.kind == "FULLTEXT":
            raise mysql_error(ER.BAD_FT_COLUMN, index.columns[0])
    altered.table = replace(altered.table, columns=tuple(columns))
