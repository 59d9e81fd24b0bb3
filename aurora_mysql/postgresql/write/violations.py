"""Report constraint violations with PostgreSQL's messages and fields."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.duckdb_schema import needs_collation_key
from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, Index, Table
from aurora_mysql.catalog.values.converters import to_text
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.lexer import split_tokens, tokenize
from aurora_mysql.postgresql.mirror.names import list_declared_columns, name_constraint, name_index, split_name
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.privileges import check_required
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.row_writer.cascaded_rows import CascadeViolation
from aurora_mysql.sql.statements.row_writer.foreign_keys import ForeignKeyError

_MAX_SHOWN_BYTES = 64
_CASCADE_SQLSTATES = {"null": "23502", "unique": "23505", "check": "23514"}


class RowViolation(Exception):
    """A row violates NOT NULL (23502), a CHECK (23514) or a unique index (23505), which has this `name`."""

    def __init__(self, sqlstate: str, name: str, table: Table, row: Row) -> None:
        super().__init__(name)
        self.sqlstate, self.name, self.table, self.row = sqlstate, name, table, row


def is_exact(table: Table, index: Index) -> bool:
    """Return True if a unique index takes only those values as equal that PostgreSQL does."""
    columns = [table.columns[table.position[name.lower()]] for name in index.columns]
    has_collation = any(column.type.collation and needs_collation_key(column) for column in columns)
    return not has_collation and all(part.length is None for part in index.parts)


def describe_violation(ctx: SessionContext, schema: MirrorSchema, error: RowViolation) -> PgError:
    table, row = error.table, error.row
    if error.sqlstate == "23505":
        return _describe_duplicate(ctx, schema, error)
    names = [column.name for column in list_declared_columns(table)]
    texts = _format_values(ctx, schema, table, names, [row[table.position[name.lower()]] for name in names])
    detail = f"Failing row contains ({', '.join(map(_shorten, texts))})." if texts else ""
    if error.sqlstate == "23502":
        message = (
            f'null value in column "{error.name}" of relation "{split_name(table)[1]}" violates not-null constraint'
        )
        return _build_error("23502", message, table, D=detail, c=error.name)
    name = name_constraint(table, error.name)
    message = f'new row for relation "{split_name(table)[1]}" violates check constraint "{name}"'
    return _build_error("23514", message, table, D=detail, n=name)


def _describe_duplicate(ctx: SessionContext, schema: MirrorSchema, error: RowViolation) -> PgError:
    table = error.table
    index = next(index for index in table.indexes if index.name == error.name)
    relation = next(relation for relation in schema.relations.values() if relation.source is table)
    name = relation.index_names.get(index.name) or name_index(table, index)
    columns = _list_key_columns(table, index)
    key = _format_key(ctx, schema, table, columns, [error.row[table.position[name.lower()]] for name in columns])
    hint = "This key compares as in MySQL, which may ignore case, accents, trailing spaces or the end of a value."
    fields = {"n": name, "D": key and f"Key {key}already exists.", "H": "" if is_exact(table, index) else hint}
    return _build_error("23505", f'duplicate key value violates unique constraint "{name}"', table, **fields)


def _list_key_columns(table: Table, index: Index) -> Sequence[str]:
    """Return the columns that a key is declared on, or none if it has an expression."""
    if not index.postgresql:
        return () if any(name.startswith(FUNCTIONAL_PREFIX) for name in index.columns) else index.columns
    tokens = list(tokenize(index.postgresql.partition("(")[2].partition(")")[0]))
    names = [item[0].name for item in split_tokens(tokens, ",") if item]
    return () if any(token.text == "(" for token in tokens) or not all(map(table.column, names)) else names


def describe_cascade(ctx: SessionContext, schema: MirrorSchema, error: CascadeViolation) -> PgError:
    child = error.child
    if error.rule == "type":
        return _build_error(
            "22001", f'value too long for column "{error.name}" of relation "{split_name(child)[1]}"', child
        )
    sqlstate = _CASCADE_SQLSTATES[error.rule]
    if not any(relation.source is child for relation in schema.relations.values()):
        return PgError(sqlstate, "a foreign key action violates a constraint of a table that this session cannot see")
    return describe_violation(ctx, schema, RowViolation(sqlstate, error.name, child, error.row))


def describe_foreign_key(
    ctx: SessionContext, schema: MirrorSchema, error: ForeignKeyError, *, names_restrict: bool = False
) -> PgError:
    """With `names_restrict`, the error for a referenced row is the one that version 18 has for RESTRICT."""
    child, fk = error.child, error.key
    name = name_constraint(child, fk.name)
    is_restricted = names_restrict and error.errno != ER.NO_REFERENCED_ROW_2
    violates = f'violates {"RESTRICT setting of " * is_restricted}foreign key constraint "{name}"'
    if error.errno == ER.NO_REFERENCED_ROW_2:
        message = f'insert or update on table "{split_name(child)[1]}" {violates}'
        key = _format_key(ctx, schema, child, fk.columns, error.values)
        detail = f'Key {key}is not present in table "{fk.ref_table}".'
    else:
        message = f'update or delete on table "{fk.ref_table}" {violates} on table "{split_name(child)[1]}"'
        parent = schema.catalog.table(fk.ref_database, fk.ref_table)
        key = "" if parent is None else _format_key(ctx, schema, parent, fk.ref_columns, error.values)
        detail = f'Key {key}is {"still " * (not is_restricted)}referenced from table "{split_name(child)[1]}".'
    return _build_error("23001" if is_restricted else "23503", message, child, D=detail, n=name)


def _build_error(sqlstate: str, message: str, table: Table, **fields: str) -> PgError:
    present = {code: text for code, text in fields.items() if text}
    return PgError(sqlstate, message, fields={"s": split_name(table)[0], "t": split_name(table)[1], **present})


def _format_key(
    ctx: SessionContext, schema: MirrorSchema, table: Table, names: Sequence[str], values: Sequence[Value]
) -> str:
    texts = _format_values(ctx, schema, table, names, values) if names else []
    return f"({', '.join(names)})=({', '.join(texts)}) " if texts else ""


def _format_values(
    ctx: SessionContext, schema: MirrorSchema, table: Table, names: Sequence[str], values: Sequence[Value]
) -> list[str]:
    """Return the texts of the named columns' values, or none if the account may not read them all."""
    needs = RequiredPrivileges()
    needs.add("SELECT", table.database, table.name)
    needs.add_columns(("SELECT", table.database, table.name), names)
    relations = [relation for relation in schema.relations.values() if relation.source is table]
    attributes = {attribute.position: attribute for relation in relations for attribute in relation.attributes.values()}

    def format_value(name: str, value: Value) -> str:
        at = table.position[name.lower()]
        text = ColumnCodec(table.columns[at], attributes[at]).format(value) if at in attributes else to_text(value)
        return "null" if text is None else text

    try:
        check_required(schema.catalog, ctx, needs.collect())
        return list(map(format_value, names, values, strict=False))
    except (MySQLError, PgError):  # the violation is still reported, without its values
        return []


def _shorten(text: str) -> str:
    data = text.encode()
    return text if len(data) <= _MAX_SHOWN_BYTES else data[:_MAX_SHOWN_BYTES].decode(errors="ignore") + "..."
