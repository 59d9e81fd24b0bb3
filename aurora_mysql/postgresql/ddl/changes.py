"""Turn the difference between two descriptions of a mirror table into MySQL's CREATE TABLE or ALTER TABLE."""

from __future__ import annotations

import datetime as dt
import json
from dataclasses import replace

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Column, ForeignKey, Index, IndexPart, Table
from aurora_mysql.postgresql.ddl.columns import convert_default, find_inexact_values
from aurora_mysql.postgresql.ddl.forms import Form
from aurora_mysql.postgresql.ddl.trial import PgColumn, PgConstraint, PgIndex, PgTable
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.mirror import names
from aurora_mysql.postgresql.mirror.column_types import CHARSET, COLLATION, choose_mysql_type, map_type
from aurora_mysql.postgresql.mirror.expressions import convert_to_mysql
from aurora_mysql.postgresql.mirror.schema import MirrorSchema, Relation
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.sql.ddl.foreign_keys import find_covering_index
from aurora_mysql.sql.parse.ddl.columns import quote_string
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.show.create_statements import column_line, foreign_key_line, index_line

_ACTIONS = {"a": "NO ACTION", "r": "RESTRICT", "c": "CASCADE", "n": "SET NULL"}
#: MySQL's keys have at most 3,072 bytes, and a character takes up to four.
_MAX_KEY_CHARS = 768
_PREFIX_CHARS = 191
_EXPRESSION_HINT = "Use comparisons, AND, OR, NOT, IS, IN, LIKE, +, -, *, ||, length, trim, abs and coalesce."


class TableChange:
    """The creation or alteration of one table. What the mirror doesn't show, or shows unchanged, stays as it is.

    Attributes:
        table: the engine's definition before the change. A new table has no columns.
        forbidden_rows: DuckDB conditions that no row may meet, with their errors. MySQL would accept such rows.
    """

    def __init__(self, session: Session, schema: MirrorSchema, form: Form, old: PgTable | None, new: PgTable) -> None:
        self._schema, self._form, self._old, self._new = schema, form, old or PgTable(new.oid, new.name), new
        self._is_utc = session.settings["TimeZone"] in ("UTC", "Etc/UTC", "GMT")
        empty = Table(0, session.ctx.database, new.name, (), collation=COLLATION)
        self._relation = schema.relations[new.oid] if old else Relation(new.oid, empty, {}, new.name, {}, {})
        self.table, self._original_columns = _get_source(self._relation)
        self.is_new = old is None
        self.forbidden_rows: list[tuple[str, PgError]] = []
        self._annotations = names.read_annotations(self.table)
        self._columns: dict[int, Column] = {}
        self._indexes, self._foreign_keys = list(self.table.indexes), list(self.table.foreign_keys)
        self._additions: list[str] = []
        self._alterations: list[str] = []
        self._options: list[str] = []
        self._change_columns()
        self._change_indexes()
        self._change_constraints()
        self._change_support_indexes()

    def write_statement(self) -> str:
        table, old, new = self.table, self._old, self._new
        annotations = json.dumps({key: value for key, value in self._annotations.items() if value})
        options = [*self._options, f"ENGINE_ATTRIBUTE={quote_string(annotations)}"]
        if new.comment != old.comment:
            options.append(f"COMMENT={quote_string(new.comment)}")
        additions = [*self._additions, *(index_line(i, table) for i in self._indexes if i not in table.indexes)]
        additions += [foreign_key_line(key, table) for key in self._foreign_keys if key not in table.foreign_keys]
        if self.is_new:
            options.append(f"CHARSET={CHARSET} COLLATE={COLLATION}")
            return f"CREATE TABLE {backtick(table.name)} ({', '.join(additions)}) {' '.join(options)}"
        clauses = [f"DROP INDEX {backtick(index.name)}" for index in table.indexes if index not in self._indexes]
        clauses += [*self._alterations, *(f"ADD {addition}" for addition in additions)]
        if new.name != old.name:
            clauses.append(f"RENAME TO {backtick(new.name)}")
        return f"ALTER TABLE {backtick(table.name)} {', '.join([*clauses, ' '.join(options)])}"

    def write_index_statements(self) -> list[str]:
        """Return the changes of indexes as statements that need only the INDEX privilege. They store no annotations."""
        table, statements = self.table, []
        for index in self._indexes:
            if index not in table.indexes:
                kind, _, parts = index_line(index, table).partition(f"KEY {backtick(index.name)}")
                statements.append(f"CREATE {kind}INDEX {backtick(index.name)} ON {backtick(table.name)}{parts}")
        dropped = [index for index in table.indexes if index not in self._indexes and not index.generated]
        return statements + [f"DROP INDEX {backtick(index.name)} ON {backtick(table.name)}" for index in dropped]

    # -- columns ------------------------------------------------------------------------------------------------

    def _change_columns(self) -> None:
        if not self._new.columns:
            raise unsupported("a table without columns")
        remaining = {column.number: column for column in self._old.columns}
        for new in self._new.columns:
            old = remaining.pop(new.number, None)
            self._columns[new.number] = self._alter_column(old, new) if old else self._add_column(new)
            if new.identity:
                self._change_sequence(old, new)
        for number in remaining:
            self._alterations.append(f"DROP COLUMN {backtick(self._original_columns[number].name)}")
        for column in self._original_columns.values():
            self._annotations |= {f"type:{column.name}": "", f"default:{column.name}": ""}
        for new in self._new.columns:
            self._write_column(new)

    def _add_column(self, new: PgColumn) -> Column:
        column = Column(new.name, choose_mysql_type(new.type_name), new.is_nullable, comment=new.comment)
        if new.is_generated or new.identity:
            return replace(column, auto_increment=bool(new.identity))
        column = convert_default(column, new)
        if not column.nullable and column.default is None:
            self._forbid_nulls("true", new)
        if column.default_is_expr and column.type.name in ("date", "datetime") and not self._is_utc:
            error = unsupported("filling a new column with the local time", "Run SET TIME ZONE 'UTC' first.")
            self.forbidden_rows.append(("true", error))
        return column

    def _alter_column(self, old: PgColumn, new: PgColumn) -> Column:
        original = self._original_columns[old.number]
        name = original.name if new.name == old.name else new.name
        column = replace(original, name=name, nullable=new.is_nullable, auto_increment=bool(new.identity))
        if new.comment != old.comment:
            column = replace(column, comment=new.comment)
        if old.is_nullable and not new.is_nullable:
            self._forbid_nulls(f"{quote(original.name)} IS NULL", new)
        if is_retyped := new.type_name != old.type_name:
            column_type, is_cast = choose_mysql_type(new.type_name), new.name in self._form.cast_columns
            if column_type.charset and original.type.charset:  # MySQL's clients rely on the collation
                column_type = replace(column_type, charset=original.type.charset, collation=original.type.collation)
            column = replace(column, type=column_type)
            if condition := find_inexact_values(original, column_type, is_cast=is_cast, is_utc=self._is_utc):
                feature = f"converting these values from {old.type_name} to {new.type_name}"
                self.forbidden_rows.append((condition, unsupported(feature, "Add a column and fill it with UPDATE.")))
        is_set = self._new.name == self._form.table_name and new.name in self._form.default_columns
        if not new.is_generated and (is_set or new.expression != old.expression or (is_retyped and new.expression)):
            column = convert_default(column, new)
        return column

    def _forbid_nulls(self, condition: str, column: PgColumn) -> None:
        message = f'column "{column.name}" of relation "{self._new.name}" contains null values'
        self.forbidden_rows.append((condition, PgError("23502", message)))

    def _change_sequence(self, old: PgColumn | None, new: PgColumn) -> None:
        if new.is_nullable:
            raise unsupported("a serial column that allows NULL")
        self._annotations |= {"identity": str(new.identity), "sequence": str(new.sequence_name)}
        if self._form.restarts_sequence or ((old is None or not old.identity) and new.value != "1"):
            self._options.append(f"AUTO_INCREMENT={new.value}")
        if self._form.restarts_sequence and old is not None:
            error = unsupported("restarting a sequence at or below a stored value", "Choose a higher value.")
            self.forbidden_rows.append((f"{quote(self._original_columns[old.number].name)} >= {new.value}", error))

    def _write_column(self, new: PgColumn) -> None:
        original, column = self._original_columns.get(new.number), self._columns[new.number]
        if new.type_name != map_type(column.type):
            self._annotations[f"type:{column.name}"] = new.type_name
        if new.expression and column.default not in (None, new.expression) and not column.type.charset:
            self._annotations[f"default:{column.name}"] = new.expression
        if original is None:
            if new.is_generated:
                generated = self._convert_expression(str(new.expression), new.type_name)
                column = replace(column, generated=generated, generated_stored=True)
            self._additions.append(column_line(column, self.table, dt.UTC))
        elif column.name != original.name:
            self._alterations.append(f"RENAME COLUMN {backtick(original.name)} TO {backtick(column.name)}")
        elif column != original:
            self._alterations.append(f"MODIFY {column_line(column, self.table, dt.UTC)}")

    def _convert_expression(self, expression: str, type_name: str) -> str:
        columns = {column.name: self._columns[column.number] for column in self._new.columns}
        converted = convert_to_mysql(expression, columns, type_name)
        if converted is None:
            raise unsupported(f"the expression {expression} in a table's definition", _EXPRESSION_HINT)
        return converted

    # -- indexes and constraints --------------------------------------------------------------------------------

    def _change_indexes(self) -> None:
        by_name = {self._relation.index_names.get(index.name): index for index in self.table.indexes}
        kept = {}
        for old in self._old.indexes:
            index = by_name[old.name]
            self._annotations |= {f"index:{index.name}": "", f"pattern:{index.name}": ""}
            self._indexes.remove(index)
            for new in self._new.indexes:
                if (
                    (new.oid == old.oid or new == old)
                    and new.is_primary == old.is_primary
                    and not self._is_retyped(new)
                ):
                    name = index.name if new.name == old.name or new.is_primary else new.name
                    kept[new.name] = replace(index, name=name, comment=new.comment)
        for new in self._new.indexes:
            index = kept.get(new.name) or self._build_index(new)
            self._indexes.append(index)
            self._annotations[f"index:{index.name}"] = "plain" if new.is_unique and not new.is_constraint else ""
            self._annotations[f"pattern:{index.name}"] = new.operator_class or ""
            if new.is_primary:
                self._annotations["primary"] = new.name

    def _is_retyped(self, index: PgIndex) -> bool:
        """Return True if a string column of the index has a new type, which may need another prefix."""
        pairs = [(self._original_columns[number].type, self._columns[number].type) for number in index.columns]
        return any(old != new and new.charset for old, new in pairs)

    def _build_index(self, new: PgIndex) -> Index:
        parts, share_chars = [], _MAX_KEY_CHARS // len(new.columns)
        for number, is_descending in zip(new.columns, new.descending, strict=True):
            column = self._columns[number]
            is_unbounded = column.type.name.endswith(("text", "blob"))
            if is_unbounded and new.is_unique:
                feature = f'a key on the column "{column.name}", which has no length limit,'
                raise unsupported(feature, f"Use varchar(n) with n up to {_MAX_KEY_CHARS}.")
            is_long = is_unbounded or (column.type.charset and (column.type.length or 0) > share_chars)
            prefix = min(_PREFIX_CHARS, share_chars) if is_long and not new.is_unique else None
            parts.append(IndexPart(column.name, prefix, is_descending))
        return Index("PRIMARY" if new.is_primary else new.name, tuple(parts), new.is_unique, comment=new.comment)

    def _change_constraints(self) -> None:
        table, added = self.table, list(self._new.constraints)
        for old in self._old.constraints:
            stored = table.checks if old.condition else table.foreign_keys
            name = next(each.name for each in stored if names.name_constraint(table, each.name) == old.name)
            new = next((new for new in added if new.oid == old.oid or new == old), None)
            self._annotations[f"constraint:{name}"] = new.name if new and new.name != name else ""
            if new is not None:
                added.remove(new)
            elif old.condition:
                self._alterations.append(f"DROP CHECK {backtick(name)}")
            else:
                self._alterations.append(f"DROP FOREIGN KEY {backtick(name)}")
                self._foreign_keys = [key for key in self._foreign_keys if key.name != name]
        for new in added:
            name = self._name_constraint(new.name)
            if new.condition:
                condition = self._convert_expression(new.condition, "boolean")
                self._additions.append(f"CONSTRAINT {backtick(name)} CHECK ({condition})")
            else:
                self._foreign_keys.append(self._build_foreign_key(new, name))

    def _name_constraint(self, name: str) -> str:
        """Return a name that is unique in the database, as MySQL requires."""
        tables = [table for table in self._schema.catalog.tables.values() if table.database == self.table.database]
        taken = {check.name.lower() for table in tables for check in table.checks}
        taken |= {key.name.lower() for table in tables for key in table.foreign_keys}
        if name.lower() not in taken:
            return name
        substitute = names.truncate_name(name, f"_{self._schema.catalog.version}_{names.hash_name(name)}")
        self._annotations[f"constraint:{substitute}"] = name
        return substitute

    def _build_foreign_key(self, new: PgConstraint, name: str) -> ForeignKey:
        if new.is_deferrable and self.is_new:
            raise unsupported("a deferrable foreign key", "Foreign keys are checked for each row. Omit DEFERRABLE.")
        parent, parent_columns = self.table, self._columns
        if new.parent_oid != self._new.oid:
            parent, parent_columns = _get_source(self._schema.relations[new.parent_oid])
        columns = tuple(self._columns[number].name for number in new.columns)
        referenced = tuple(parent_columns[number].name for number in new.parent_columns)
        on_delete, on_update = _ACTIONS[new.on_delete], _ACTIONS[new.on_update]
        return ForeignKey(name, columns, parent.database, parent.name, referenced, on_delete, on_update)

    def _change_support_indexes(self) -> None:
        """Keep exactly the hidden indexes that MySQL needs for foreign keys and the AUTO_INCREMENT column."""
        needed = [key.columns for key in self._foreign_keys]
        # Indexes and foreign keys still have the old name of a renamed column.
        needed += [(self._original_columns.get(n, c).name,) for n, c in self._columns.items() if c.auto_increment]
        existing = {index.columns: index for index in self._indexes if names.is_support_index(index)}
        taken = {index.name for index in self._indexes}
        self._indexes = [index for index in self._indexes if not names.is_support_index(index)]
        for columns in sorted(needed, key=len, reverse=True):
            if find_covering_index(replace(self.table, indexes=tuple(self._indexes)), columns) is None:
                name = names.claim_name(names.SUPPORT_INDEX_PREFIX + columns[0], taken)
                self._indexes.append(existing.get(columns) or Index(name, tuple(map(IndexPart, columns))))


def _get_source(relation: Relation) -> tuple[Table, dict[int, Column]]:
    """Return the engine's table, and its columns by attribute number."""
    table = relation.source
    assert isinstance(table, Table)
    return table, {number: table.columns[attribute.position] for number, attribute in relation.attributes.items()}
