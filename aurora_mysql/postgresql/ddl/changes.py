"""Turn the difference between two descriptions of a mirror table into MySQL's CREATE TABLE or ALTER TABLE."""

from __future__ import annotations

import datetime as dt
import json
from collections.abc import Mapping
from dataclasses import replace
from itertools import pairwise

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Column, ColumnType, ForeignKey, Table
from aurora_mysql.catalog.postgresql import (
    PostgresqlColumn,
    PostgresqlTrigger,
)
from aurora_mysql.postgresql.ddl.columns import convert_default, find_inexact_values
from aurora_mysql.postgresql.ddl.forms import Form
from aurora_mysql.postgresql.ddl.indexes import IndexChange, match_indexes
from aurora_mysql.postgresql.ddl.keys import fit_keys, fit_row
from aurora_mysql.postgresql.ddl.trial import PgColumn, PgConstraint, PgIndex, PgTable, PgTrigger
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import tokenize
from aurora_mysql.postgresql.mirror import names
from aurora_mysql.postgresql.mirror.column_types import CHARSET, COLLATION, can_be_key, choose_mysql_type, map_type
from aurora_mysql.postgresql.mirror.expressions import NUMBER, convert_to_mysql
from aurora_mysql.postgresql.mirror.schema import MirrorSchema, Relation
from aurora_mysql.postgresql.rows.storage import describe_long_key
from aurora_mysql.postgresql.sequences import get_counters
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.sql.parse.ddl.columns import quote_string
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.statements.show.create_statements import column_line, foreign_key_line

_ACTIONS = {"a": "NO ACTION", "r": "RESTRICT", "c": "CASCADE", "n": "SET NULL"}
_EXPRESSION_HINT = "Use comparisons, AND, OR, NOT, IS, IN, LIKE, +, -, *, ||, length, lower, trim, abs and coalesce."


class TableChange:
    """The creation or alteration of one table. What the mirror doesn't show, or shows unchanged, stays as it is.

    Attributes:
        table: the engine's definition before the change. A new table has no columns.
        forbidden_rows: DuckDB conditions that no row may meet, with their errors. MySQL would accept such rows.
        new_parents: the tables against which the rows are validated.
    """

    def __init__(self, session: Session, schema: MirrorSchema, form: Form, old: PgTable | None, new: PgTable) -> None:
        self._schema, self._form, self._new = schema, form, new
        self._old = old or PgTable(new.oid, new.name, new.schema)
        self._is_utc = session.settings["TimeZone"] in ("UTC", "Etc/UTC", "GMT")
        self._counters = get_counters(session.executor.engine)
        empty = Table(0, session.ctx.database, names.join_name(new.schema, new.name), (), collation=COLLATION)
        self._relation = schema.relations[new.oid] if old else Relation(new.oid, empty, {}, new.name, {}, {})
        self.table, self._original_columns = _get_source(self._relation)
        self.is_new, is_renamed = old is None, (new.schema, new.name) != (self._old.schema, self._old.name)
        self.new_name = empty.name if is_renamed else self.table.name
        self.forbidden_rows: list[tuple[str, PgError]] = []
        self.new_parents: list[Table] = []
        self._annotations = names.read_annotations(self.table)
        self._annotations["schema"] = "" if new.schema == names.PUBLIC else new.schema
        self._annotations |= {"drop": "on commit"} if form.drops_on_commit else {}
        self._columns: dict[int, Column] = {}
        self._indexes = IndexChange(self.table, self._columns, self._convert_expression)
        self._foreign_keys, self._dropped_keys = list(self.table.foreign_keys), set[str]()
        self._additions: list[str] = []
        self._alterations: list[str] = []
        self._options: list[str] = []
        self._kept_indexes = match_indexes(self._old.indexes, new.indexes)
        self._change_columns()
        self._change_indexes()
        self._change_constraints()
        needed = [key.columns for key in self._foreign_keys]
        # Indexes and foreign keys still have the old name of a renamed column.
        needed += [(self._original_columns.get(n, c).name,) for n, c in self._columns.items() if c.auto_increment]
        self._indexes.keep_support_indexes(needed)

    @property
    def renames(self) -> bool:
        """True if the foreign keys of other tables may have to follow a new name."""
        pairs = [(old, self._columns.get(number, old)) for number, old in self._original_columns.items()]
        return self.new_name != self.table.name or any(old.name != new.name for old, new in pairs)

    @property
    def changes_triggers(self) -> bool:
        return self._new.triggers != self._old.triggers

    @property
    def changes_only_triggers(self) -> bool:
        return replace(self._new, triggers=self._old.triggers) == self._old

    def write_statement(self) -> str:
        table, old, new = self.table, self._old, self._new
        annotations = json.dumps({key: value for key, value in self._annotations.items() if value})
        options = [*self._options, f"ENGINE_ATTRIBUTE={quote_string(annotations)}"]
        if new.comment != old.comment:
            options.append(f"COMMENT={quote_string(new.comment)}")
        additions = [*self._additions, *(line for _, line in self._indexes.list_added())]
        existing = {key.name for key in table.foreign_keys} - self._dropped_keys
        additions += [foreign_key_line(key, table) for key in self._foreign_keys if key.name not in existing]
        if self.is_new:
            options.append(f"CHARSET={CHARSET} COLLATE={COLLATION}")
            return f"CREATE TABLE {backtick(table.name)} ({', '.join(additions)}) {' '.join(options)}"
        clauses = [f"DROP INDEX {backtick(index.name)}" for index in self._indexes.list_dropped()]
        clauses += [*self._alterations, *(f"ADD {addition}" for addition in additions)]
        if self.new_name != table.name:
            clauses.append(f"RENAME TO {backtick(self.new_name)}")
        return f"ALTER TABLE {backtick(table.name)} {', '.join([*clauses, ' '.join(options)])}"

    def write_index_statements(self) -> list[str] | None:
        """Return the change as statements that need only the INDEX privilege, or None if it affects more."""
        table, statements = self.table, []
        for index, line in self._indexes.list_added():
            kind, _, parts = line.partition(f"KEY {backtick(index.name)}")
            statements.append(f"CREATE {kind}INDEX {backtick(index.name)} ON {backtick(table.name)}{parts}")
        dropped = [index for index in self._indexes.list_dropped() if not index.generated]
        statements += [f"DROP INDEX {backtick(index.name)} ON {backtick(table.name)}" for index in dropped]
        return statements if statements and not self._alterations else None

    def amend(self, table: Table) -> Table:
        """Return the table that MySQL's statement has defined, with what only PostgreSQL's definition says."""
        declared = {column.name: column.postgresql for column in self._columns.values()}
        definitions = {index.name: index.postgresql for index in self._indexes.indexes}
        deferrals = {key.name: key.deferral for key in self._foreign_keys}
        old_triggers = {trigger.name for trigger in self._old.triggers}
        triggers = [trigger for trigger in table.postgresql_triggers if trigger.name not in old_triggers]
        return replace(
            table,
            columns=tuple(replace(one, postgresql=declared.get(one.name, one.postgresql)) for one in table.columns),
            indexes=tuple(replace(one, postgresql=definitions.get(one.name, one.postgresql)) for one in table.indexes),
            foreign_keys=tuple(
                replace(one, deferral=deferrals.get(one.name, one.deferral)) for one in table.foreign_keys
            ),
            postgresql_indexes=tuple(index for index in self._indexes.indexes if not index.parts),
            postgresql_triggers=(*triggers, *map(_read_trigger, self._new.triggers)),
        )

    # -- columns ------------------------------------------------------------------------------------------------

    def _change_columns(self) -> None:
        if not self._new.columns:
            raise unsupported("a table without columns")
        remaining = {column.number: column for column in self._old.columns}
        types = self._choose_types(remaining)
        for new in self._new.columns:
            old, stored = remaining.pop(new.number, None), types[new.number]
            self._columns[new.number] = self._alter_column(old, new, stored) if old else self._add_column(new, stored)
            if new.identity:
                self._change_sequence(old, new)
        for number in remaining:
            self._alterations.append(f"DROP COLUMN {backtick(self._original_columns[number].name)}")
        for column in self._original_columns.values():
            self._annotations |= {f"{kind}:{column.name}": "" for kind in ("type", "default", "collation")}
        for new in self._new.columns:
            self._write_column(new)

    def _choose_types(self, old: Mapping[int, PgColumn]) -> dict[int, ColumnType]:
        types, retyped = {}, set()
        for new in self._new.columns:
            original = self._original_columns.get(new.number)
            if original is not None and new.base_name == old[new.number].base_name:
                types[new.number] = original.type
                continue
            stored = choose_mysql_type(new.base_name)
            if original is not None and stored.charset and original.type.charset:  # MySQL's clients rely on it
                stored = replace(stored, charset=original.type.charset, collation=original.type.collation)
            types[new.number] = stored
            retyped.add(new.number)
        keys = [
            (
                [number for number in (*index.columns, *index.expression_columns) if number],
                index.name in self._kept_indexes,
            )
            for index in self._new.indexes
            if index.is_unique
        ]
        kept_oids = {constraint.oid for constraint in self._old.constraints}
        keys += [(key.columns, key.oid in kept_oids) for key in self._new.constraints if not key.condition]
        changed = [numbers for numbers, is_kept in keys if not is_kept or retyped.intersection(numbers)]
        for new in self._new.columns:
            if any(new.number in key for key in changed) and not can_be_key(new.base_name, types[new.number]):
                raise unsupported(
                    f"a key on a column of type {new.type_name}", "Equal values may differ in their text."
                )
        fit_keys(types, changed)
        fit_row(types, retyped.difference(*(numbers for numbers, _ in keys)))
        return types

    def _add_column(self, new: PgColumn, stored: ColumnType) -> Column:
        column = Column(new.name, stored, new.is_nullable, comment=new.comment)
        if new.is_generated or new.identity:
            return _declare(_set_identity(column, new), new, "")
        column, computed = convert_default(column, new)
        if (computed and column.default is None) or new.base_name not in (new.type_name, "enum"):
            error = unsupported("filling a new column of this kind", "Add it without a default, and use UPDATE.")
            self.forbidden_rows.append(("true", error))
        elif not column.nullable and column.default is None:
            self._forbid_nulls("true", new)
        is_local = column.default_is_expr and column.type.name in ("date", "datetime") and not computed
        if is_local and not self._is_utc:
            error = unsupported("filling a new column with the local time", "Run SET TIME ZONE 'UTC' first.")
            self.forbidden_rows.append(("true", error))
        return _declare(column, new, computed)

    def _alter_column(self, old: PgColumn, new: PgColumn, stored: ColumnType) -> Column:
        original = self._original_columns[old.number]
        name = original.name if new.name == old.name else new.name
        column = _set_identity(replace(original, name=name, type=stored, nullable=new.is_nullable), new)
        if new.comment != old.comment:
            column = replace(column, comment=new.comment)
        if old.is_nullable and not new.is_nullable:
            self._forbid_nulls(f"{quote(original.name)} IS NULL", new)
        is_retyped = new.type_name != old.type_name and not self._form.may_rename
        if is_retyped:
            self._check_conversion(original, old, new, stored)
        elif stored != original.type:
            self._forbid_long_values(original, stored)
        computed = original.postgresql.default if original.postgresql else ""
        is_set = self._new.name == self._form.table_name and new.name in self._form.default_columns
        # The default of a serial column keeps its text when its sequence becomes, or stops being, the table's counter.
        is_moved = (is_retyped or stored != original.type or new.identity != old.identity) and new.expression
        if not new.is_generated and (is_set or new.expression != old.expression or is_moved):
            column, computed = convert_default(column, new)
        return _declare(column, new, computed)

    def _check_conversion(self, original: Column, old: PgColumn, new: PgColumn, stored: ColumnType) -> None:
        enum = self._schema.catalog.objects.get((self.table.database, "TYPE", new.type_name))
        labels, is_cast = () if enum is None else enum.labels, new.name in self._form.cast_columns
        condition = find_inexact_values(original, stored, new, labels, is_cast=is_cast, is_utc=self._is_utc)
        if new.name in self._form.text_cast_columns and original.type.charset is None:
            condition = f"{quote(original.name)} IS NOT NULL"
        if original.type.charset and new.type_name.startswith("character") and stored.length and not is_cast:
            too_long = f"length(rtrim({quote(original.name)}::VARCHAR, ' ')) > {stored.length}"
            self.forbidden_rows.append((too_long, PgError("22001", f"value too long for type {new.type_name}")))
        if condition:
            feature = f"converting these values from {old.type_name} to {new.type_name}"
            self.forbidden_rows.append((condition, unsupported(feature, "Add a column and fill it with UPDATE.")))

    def _forbid_long_values(self, original: Column, stored: ColumnType) -> None:
        size = f"{'octet_length' if stored.charset is None else 'length'}({quote(original.name)})"
        self.forbidden_rows.append((f"{size} > {stored.length}", describe_long_key(original.name, stored)))

    def _forbid_nulls(self, condition: str, column: PgColumn) -> None:
        message = f'column "{column.name}" of relation "{self._new.name}" contains null values'
        self.forbidden_rows.append((condition, PgError("23502", message)))

    def _change_sequence(self, old: PgColumn | None, new: PgColumn) -> None:
        start = "" if new.start == 1 else str(new.start)
        self._annotations |= {"identity": str(new.identity), "sequence": str(new.sequence_name), "start": start}
        following = int(str(new.value))
        is_taken_over = old is None or old.sequence_oid != new.sequence_oid
        sequence = self._schema.sequences.get(new.sequence_oid or 0)
        if is_taken_over and sequence is not None and not self._form.restarts_sequence:
            last, is_called = self._counters.read_position(sequence)
            following = last + is_called
        if self._form.restarts_sequence or (is_taken_over and following != 1):
            self._options.append(f"AUTO_INCREMENT={following}")
        if self._form.restarts_sequence and old is not None:
            error = unsupported("restarting a sequence at or below a stored value", "Choose a higher value.")
            self.forbidden_rows.append((f"{quote(self._original_columns[old.number].name)} >= {new.value}", error))

    def _write_column(self, new: PgColumn) -> None:
        original, column = self._original_columns.get(new.number), self._columns[new.number]
        if new.has_c_collation:
            self._annotations[f"collation:{column.name}"] = "C"
        if new.expression and column.default not in (None, new.expression) and not column.type.charset:
            self._annotations[f"default:{column.name}"] = new.expression
        if original is None:
            if new.is_generated:
                generated = self._convert_expression(str(new.expression), new.base_name)
                column = replace(column, generated=generated, generated_stored=True)
            self._additions.append(self._write_line(column))
        elif column.name != original.name:
            self._alterations.append(f"RENAME COLUMN {backtick(original.name)} TO {backtick(column.name)}")
        elif replace(column, postgresql=original.postgresql) != original:
            self._alterations.append(f"MODIFY {self._write_line(column)}")

    def _write_line(self, column: Column) -> str:
        if column.type.name == "float" and column.default is not None and NUMBER.fullmatch(column.default):
            column = replace(column, default=quote_string(column.default))  # SHOW CREATE TABLE prints six digits
        return column_line(column, self.table, dt.UTC)

    def _convert_expression(self, expression: str, type_name: str | None) -> str:
        columns = {column.name: self._columns[column.number] for column in self._new.columns}
        converted = convert_to_mysql(expression, columns, type_name)
        if converted is None:
            raise unsupported(f"the expression {expression} in a table's definition", _EXPRESSION_HINT)
        return converted

    # -- indexes and constraints --------------------------------------------------------------------------------

    def _change_indexes(self) -> None:
        indexes, shown = self._indexes.indexes, self._relation.index_names
        stored = {shown.get(index.name): index for index in indexes}
        for old in self._old.indexes:
            self._annotations |= {f"index:{stored[old.name].name}": "", f"pattern:{stored[old.name].name}": ""}
            indexes.remove(stored[old.name])
        for new in self._new.indexes:
            previous = self._kept_indexes.get(new.name)
            if previous is None or self._is_retyped(new):
                index = self._indexes.build(new)
            elif new.name == previous.name or new.is_primary:
                index = stored[previous.name]
            else:
                index = replace(stored[previous.name], name=new.name)
            definition = new.definition
            if not definition and len(index.parts) < len(new.keys):
                keys = (f"{key}{' DESC' * is_down}" for key, is_down in zip(new.keys, new.descending, strict=True))
                definition = f"USING btree ({', '.join(keys)})"
            indexes.append(replace(index, comment=new.comment, postgresql=definition))
            self._annotations[f"index:{index.name}"] = "plain" if new.is_unique and not new.is_constraint else ""
            self._annotations[f"pattern:{index.name}"] = new.operator_class or ""
            if new.is_primary:
                self._annotations["primary"] = new.name

    def _is_retyped(self, index: PgIndex) -> bool:
        """Return True if a column of the index has a new type, which may need another prefix or expression."""
        numbers = [number for number in (*index.columns, *index.expression_columns) if number]
        pairs = [(self._original_columns[number].type, self._columns[number].type) for number in numbers]
        may_differ = not index.is_unique or index.definition
        return any(
            old != new and (new.charset or old.charset or new.name == "json") and may_differ for old, new in pairs
        )

    def _change_constraints(self) -> None:
        table, added = self.table, list(self._new.constraints)
        for old in self._old.constraints:
            stored = table.checks if old.condition else table.foreign_keys
            name = next(each.name for each in stored if names.name_constraint(table, each.name) == old.name)
            new = next((new for new in added if new.oid == old.oid or new == old), None)
            self._annotations[f"constraint:{name}"] = new.name if new and new.name != name else ""
            if new is not None:
                added.remove(new)
                keys = self._foreign_keys
                self._foreign_keys = [replace(key, deferral=new.deferral) if key.name == name else key for key in keys]
            elif old.condition:
                self._alterations.append(f"DROP CHECK {backtick(name)}")
            else:
                self._alterations.append(f"DROP FOREIGN KEY {backtick(name)}")
                self._dropped_keys.add(name)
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
        parent, parent_columns = self.table, self._columns
        if new.parent_oid != self._new.oid:
            parent, parent_columns = _get_source(self._schema.relations[new.parent_oid])
            self.new_parents.append(parent)
        columns = tuple(self._columns[number].name for number in new.columns)
        referenced = tuple(parent_columns[number].name for number in new.parent_columns)
        on_delete, on_update = _ACTIONS[new.on_delete], _ACTIONS[new.on_update]
        return ForeignKey(name, columns, parent.database, parent.name, referenced, on_delete, on_update, new.deferral)


def _set_identity(column: Column, described: PgColumn) -> Column:
    if column.auto_increment == (is_identity := bool(described.identity)):
        return column
    declared = replace(column.postgresql or PostgresqlColumn(), has_sequence=is_identity)
    return replace(column, auto_increment=is_identity, postgresql=declared)


def _declare(column: Column, described: PgColumn, default: str) -> Column:
    """Return `column` with the type and the computed `default` that its MySQL definition doesn't show."""
    is_shown = described.type_name == map_type(column.type)
    names = ("", "") if is_shown else (described.type_name, described.base_name)
    has_sequence = column.postgresql is not None and column.postgresql.has_sequence
    declared = PostgresqlColumn(*names, default, has_sequence, described.needs_value)
    return replace(column, postgresql=None if declared == PostgresqlColumn() else declared)


def _read_trigger(trigger: PgTrigger) -> PostgresqlTrigger:
    """Split ``CREATE TRIGGER name timing events ON table FOR EACH ROW ...``, in which names are quoted as needed."""
    text, tokens = trigger.definition, list(tokenize(trigger.definition))
    words = [token.text for token in tokens]
    bounds = [3, *(at for at in range(4, words.index("ON")) if words[at] == "OR"), words.index("ON")]
    events = tuple(text[tokens[start + 1].start : tokens[end - 1].end] for start, end in pairwise(bounds))
    return PostgresqlTrigger(trigger.name, words[3], events, text[tokens[words.index("FOR")].start :])


def _get_source(relation: Relation) -> tuple[Table, dict[int, Column]]:
    """Return the engine's table, and its columns by attribute number."""
    table = relation.source
    assert isinstance(table, Table)
    return table, {number: table.columns[attribute.position] for number, attribute in relation.attributes.items()}
