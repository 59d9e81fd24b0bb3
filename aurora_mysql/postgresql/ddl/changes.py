"""Turn the difference between two descriptions of a mirror table into MySQL's CREATE TABLE or ALTER TABLE."""

from __future__ import annotations

import datetime as dt
import json
from collections.abc import Mapping
from dataclasses import replace
from itertools import pairwise
from urllib.parse import quote as quote_url

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Column, ColumnType, ForeignKey, Table
from aurora_mysql.catalog.postgresql import (
    PostgresqlColumn,
    PostgresqlTable,
    PostgresqlTrigger,
)
from aurora_mysql.postgresql.ddl.columns import convert_default, find_inexact_values, may_contain
from aurora_mysql.postgresql.ddl.constraints import ConstraintChange, get_source
from aurora_mysql.postgresql.ddl.forms import Form
from aurora_mysql.postgresql.ddl.indexes import (
    IndexChange,
    KeyKind,
    choose_key_kind,
    find_key_kind,
    is_functional,
    match_indexes,
)
from aurora_mysql.postgresql.ddl.keys import fit_keys, fit_row
from aurora_mysql.postgresql.ddl.trial import PgColumn, PgIndex, PgTable, PgTrigger
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import quote_literal, quote_name, tokenize
from aurora_mysql.postgresql.mirror import names
from aurora_mysql.postgresql.mirror.column_types import (
    CHARSET,
    COLLATION,
    can_be_key,
    choose_mysql_type,
    map_type,
    strip_modifiers,
)
from aurora_mysql.postgresql.mirror.expressions import NUMBER, convert_to_mysql
from aurora_mysql.postgresql.mirror.schema import MirrorSchema, Relation
from aurora_mysql.postgresql.rows.storage import describe_long_key, write_assignment_cast
from aurora_mysql.postgresql.sequences import get_counters
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.postgresql.write.defaults import list_called_code
from aurora_mysql.sql.parse.ddl.columns import quote_string
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.statements.show.create_statements import column_line


class TableChange:
    """The creation or alteration of one table. What the mirror doesn't show, or shows unchanged, stays as it is.

    Attributes:
        table: the engine's definition before the change. A new table has no columns.
        forbidden_rows: DuckDB conditions that no row may meet, with their errors. MySQL would accept such rows.
        rewritten_rows: DuckDB conditions for the rows that MySQL can't convert or complete, so that the endpoint must.
        conversions: the expression for each column whose values change, by its name in PostgreSQL.
        computed_defaults: the same for new columns. Their functions may read the table, so they run before it is empty.
    """

    def __init__(
        self,
        session: Session,
        schema: MirrorSchema,
        form: Form,
        old: PgTable | None,
        new: PgTable,
        *,
        prefers_mysql: bool,
    ) -> None:
        """Unless it `prefers_mysql`, the endpoint computes all checks, generated columns and keys on expressions."""
        self._schema, self._form, self._new = schema, form, new
        self._prefers_mysql = prefers_mysql
        self._old = old or PgTable(new.oid, new.name, new.schema)
        self._is_utc = session.settings["TimeZone"] in ("UTC", "Etc/UTC", "GMT")
        self._counters = get_counters(session.executor.engine)
        empty = Table(0, session.ctx.database, names.join_name(new.schema, new.name), (), collation=COLLATION)
        self.relation = schema.relations[new.oid] if old else Relation(new.oid, empty, {}, new.schema, new.name, {}, {})
        self.table, self._original_columns = get_source(self.relation)
        self.is_new, is_renamed = old is None, (new.schema, new.name) != (self._old.schema, self._old.name)
        self.new_name = empty.name if is_renamed else self.table.name
        self.forbidden_rows: list[tuple[str, PgError]] = []
        self.rewritten_rows: list[str] = []
        self.conversions: dict[str, str] = {}
        self.computed_defaults: dict[str, str] = {}
        #: The columns whose values may not stay equal to what they were.
        self.inexact_columns: set[str] = set()
        self._annotations = self._annotate()
        self._columns: dict[int, Column] = {}
        self._indexes = IndexChange(self.table, self._columns, self._convert_expression)
        self.constraints = ConstraintChange(
            schema, self.table, self._columns, self._annotations, self._convert_expression
        )
        self._additions: list[str] = []
        self._alterations: list[str] = []
        self._options: list[str] = []
        shown = {self.relation.index_names.get(index.name): index for index in self._indexes.indexes}
        self._stored_indexes = {one.name: shown[one.name] for one in self._old.indexes}
        self._kept_indexes = match_indexes(self._old.indexes, new.indexes)
        self._key_kinds: dict[str, KeyKind] = {}
        self._change_columns()
        self._change_indexes()
        converted = {column.number for column in new.columns if column.name in self.conversions}
        self.constraints.change(self._old, new, converted.__contains__, prefers_mysql=prefers_mysql)
        self.forbidden_rows += self.constraints.forbidden_rows
        needed = [key.columns for key in self.constraints.foreign_keys]
        # Indexes and foreign keys still have the old name of a renamed column.
        needed += [(self._original_columns.get(n, c).name,) for n, c in self._columns.items() if c.auto_increment]
        self._indexes.keep_support_indexes(needed)

    def _annotate(self) -> dict[str, str]:
        annotations = names.read_annotations(self.table)
        annotations["schema"] = "" if self._new.schema == names.PUBLIC else self._new.schema
        annotations |= {"drop": "on commit"} if self._form.drops_on_commit else {}
        annotations |= {f"comment:{subject}": "" for subject in self._old.part_comments}
        return annotations | {
            f"comment:{subject}": quote_url(text) for subject, text in self._new.part_comments.items()
        }

    @property
    def kept_columns(self) -> list[str]:
        """The PostgreSQL names of the existing columns whose values stay, or are converted."""
        numbers = self._original_columns
        return [column.name for column in self._new.columns if column.number in numbers and not column.is_generated]

    @property
    def skips_key_checks(self) -> bool:
        """True if a new foreign key is NOT VALID, or if MySQL would refuse the new type of an existing key's column."""
        table = self.table
        linked = {name for key in table.foreign_keys for name in key.columns}
        linked.update(
            name
            for _, key in self._schema.catalog.referencing.get((table.database, table.name), ())
            for name in key.ref_columns
        )
        pairs = ((old, self._columns.get(number, old)) for number, old in self._original_columns.items())
        is_retyped = any(old.name in linked and old.type.name != new.type.name for old, new in pairs)
        validations = {key.is_validated for key in self.constraints.new_keys}
        if True in validations and (is_retyped or False in validations):
            raise unsupported("adding a valid foreign key together with this change", "Use two statements.")
        return is_retyped or False in validations

    @property
    def reads_rows(self) -> bool:
        return not self.is_new and bool(self.forbidden_rows or self.rewritten_rows or self.constraints.unchecked)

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
        additions += self.constraints.additions
        if self.is_new:
            options.append(f"CHARSET={CHARSET} COLLATE={COLLATION}")
            return f"CREATE TABLE {backtick(table.name)} ({', '.join(additions)}) {' '.join(options)}"
        clauses = [f"DROP INDEX {backtick(index.name)}" for index in self._indexes.list_dropped()]
        clauses += [*self._alterations, *self.constraints.drops, *(f"ADD {addition}" for addition in additions)]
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
        return (
            statements if statements and not (self._alterations or self._additions or self.constraints.drops) else None
        )

    def amend(self, table: Table) -> Table:
        """Return the table that MySQL's statement has defined, with what only PostgreSQL's definition says."""
        declared = {column.name: column.postgresql for column in (*self._columns.values(), *self._indexes.key_columns)}
        definitions = {index.name: index.postgresql for index in self._indexes.indexes}
        keys = {key.name: key for key in self.constraints.foreign_keys}
        old_triggers = {trigger.name for trigger in self._old.triggers}
        triggers = [trigger for trigger in table.postgresql_triggers if trigger.name not in old_triggers]
        new = self._new
        own = self.table.postgresql
        is_populated = bool(self._form.query or not new.query) if self.is_new else own.is_populated
        return replace(
            table,
            columns=tuple(replace(one, postgresql=declared.get(one.name, one.postgresql)) for one in table.columns),
            indexes=tuple(replace(one, postgresql=definitions.get(one.name, one.postgresql)) for one in table.indexes),
            foreign_keys=tuple(_amend_key(one, keys.get(one.name, one)) for one in table.foreign_keys),
            postgresql_indexes=tuple(index for index in self._indexes.indexes if not index.parts),
            postgresql_triggers=(*triggers, *map(_read_trigger, new.triggers)),
            postgresql=PostgresqlTable(
                tuple(self.constraints.rules), new.query or own.query, is_populated, new.has_row_security
            ),
        )

    def follow_type(self, type_name: str, old_label: str | None, new_label: str | None) -> None:
        """Convert the columns of an enum whose label is renamed. No other stored value may contain the changed type."""
        for new in self._new.columns:
            name = quote(self._original_columns[new.number].name)
            if new.type_name == type_name and old_label is not None:
                text = f"{quote_name(new.name)}::text"
                self.conversions[new.name] = (
                    f"CASE {text} WHEN {quote_literal(old_label)} THEN {quote_literal(new_label)} ELSE {text} END"
                )
                self.rewritten_rows.append(f"{name} = {quote_literal(old_label)}")
                self.inexact_columns.add(new.name)
            elif may_contain(self._schema.catalog, self.table.database, new.type_name, type_name):
                error = unsupported(f"this change of a type while the column {new.name} has values")
                self.forbidden_rows.append((f"{name} IS NOT NULL", error))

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
            self._annotations |= {f"{kind}:{column.name}": "" for kind in ("type", "default", "collation", "not_null")}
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
        self._columns |= {
            new.number: _declare(Column(new.name, types[new.number]), new, "") for new in self._new.columns
        }
        self._key_kinds = {index.name: self._choose_key_kind(index, retyped) for index in self._new.indexes}
        keys = [
            (index.read_columns, index.name in self._kept_indexes)
            for index in self._new.indexes
            if index.is_unique and self._key_kinds[index.name] is KeyKind.VALUES
        ]
        kept_oids = {constraint.oid for constraint in self._old.constraints}
        keys += [(key.columns, key.oid in kept_oids) for key in self._new.constraints if not key.condition]
        changed = [numbers for numbers, is_kept in keys if not is_kept or retyped.intersection(numbers)]
        for new in self._new.columns:
            if any(new.number in key for key in changed) and not can_be_key(new.base_name, types[new.number]):
                raise unsupported(
                    f"a foreign key on a column of type {new.type_name}", "Equal values may differ in their text."
                )
        fit_keys(types, changed)
        fit_row(types, retyped.difference(*(numbers for numbers, _ in keys)))
        return types

    def _choose_key_kind(self, new: PgIndex, retyped: set[int]) -> KeyKind:
        """Return how an index is stored, and forget its predecessor if that can't stay."""
        if not new.is_unique:
            return KeyKind.VALUES
        if (previous := self._kept_indexes.get(new.name)) is not None:
            stored = self._stored_indexes[previous.name]
            kind = find_key_kind(self.table, stored)
            if kind is KeyKind.DIGEST:
                stays = new.oid == previous.oid
            elif is_functional(stored):
                # MySQL can't rename a column that a functional key reads.
                stays = (
                    self._prefers_mysql
                    and new.definition == previous.definition
                    and new.oid == previous.oid
                    and not new.is_referenced
                )
            else:
                stays = (
                    retyped.isdisjoint(new.read_columns)
                    or choose_key_kind(new, self._columns, self._convert_expression) is kind
                )
            if stays:
                return kind
            del self._kept_indexes[new.name]
        kind = choose_key_kind(new, self._columns, self._convert_expression)
        return KeyKind.DIGEST if kind is KeyKind.HASHES and not self._prefers_mysql else kind

    def _add_column(self, new: PgColumn, stored: ColumnType) -> Column:
        column = Column(new.name, stored, new.is_nullable, comment=new.comment)
        if new.is_generated or new.identity:
            return _declare(_set_identity(column, new), new, "")
        column, computed = convert_default(column, new)
        if computed and list_called_code(self._schema, computed):
            self.computed_defaults[new.name] = write_assignment_cast(computed, new.type_name, new.base_name)
        if (computed and column.default is None) or new.base_name not in (new.type_name, "enum"):
            self.rewritten_rows.append("true")
        elif not column.nullable and column.default is None:
            self._forbid_nulls("true", new)
        is_local = column.default_is_expr and column.type.name in ("date", "datetime") and not computed
        if is_local and not self._is_utc:
            self.rewritten_rows.append("true")
        return _declare(column, new, computed)

    def _alter_column(self, old: PgColumn, new: PgColumn, stored: ColumnType) -> Column:
        original = self._original_columns[old.number]
        name = original.name if new.name == old.name else new.name
        column = _set_identity(replace(original, name=name, type=stored, nullable=new.is_nullable), new)
        if new.comment != old.comment:
            column = replace(column, comment=new.comment)
        using = self._form.conversions.get(new.name) if self._new.name == self._form.table_name else None
        if old.is_nullable and not new.is_nullable and using is None:
            self._forbid_nulls(f"{quote(original.name)} IS NULL", new)
        is_retyped = new.type_name != old.type_name and not self._form.may_rename
        if using is not None:
            self.conversions[new.name] = write_assignment_cast(using, new.type_name, new.base_name)
            self.rewritten_rows.append("true")
            self.inexact_columns.add(new.name)
        elif is_retyped:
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
        enum = self._schema.catalog.find_object(self.table.database, "TYPE", new.type_name)
        labels, is_cast = () if enum is None else enum.labels, new.name in self._form.cast_columns
        condition = find_inexact_values(original, stored, new, labels, is_cast=is_cast, is_utc=self._is_utc)
        name = quote_name(new.name)
        self.conversions[new.name] = (
            f"{name}::{new.type_name}" if is_cast else write_assignment_cast(name, new.type_name, new.base_name)
        )
        if original.type.charset and new.type_name.startswith("character") and stored.length and not is_cast:
            too_long = f"length(rtrim({quote(original.name)}::VARCHAR, ' ')) > {stored.length}"
            self.forbidden_rows.append((too_long, PgError("22001", f"value too long for type {new.type_name}")))
        if condition:
            self.rewritten_rows.append(condition)
            self.inexact_columns.add(new.name)

    def _forbid_long_values(self, original: Column, stored: ColumnType) -> None:
        size = f"{'octet_length' if stored.charset is None else 'length'}({quote(original.name)})"
        self.forbidden_rows.append((f"{size} > {stored.length}", describe_long_key(original.name, stored)))

    def _forbid_nulls(self, condition: str, column: PgColumn) -> None:
        message = f'column "{column.name}" of relation "{self._new.name}" contains null values'
        self.forbidden_rows.append((condition, PgError("23502", message)))

    def _change_sequence(self, old: PgColumn | None, new: PgColumn) -> None:
        start = "" if new.start == 1 else str(new.start)
        self._annotations |= {"identity": str(new.identity), "sequence": str(new.sequence_name), "start": start}
        self._annotations["minimum"] = "" if new.minimum == 1 else str(new.minimum)
        sequence_type = names.SEQUENCE_TYPES.get(new.maximum or 0, "")
        has_own_type = new.type_name in ("smallint", "integer", "bigint") and sequence_type != new.type_name
        self._annotations["sequence_type"] = sequence_type if has_own_type else ""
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
        # An older mirror has no names for these constraints, so the stored name stays.
        constraint = new.not_null_name or (original and names.read_not_null_name(self.table, original))
        if constraint and not new.is_nullable and constraint != f"{self._new.name}_{new.name}_not_null":
            self._annotations[f"not_null:{column.name}"] = constraint
        is_usual_string = column.type.charset and str(new.expression).endswith(f"'::{strip_modifiers(new.type_name)}")
        if new.has_constant_default and not is_usual_string and column.default != new.expression:
            self._annotations[f"default:{column.name}"] = str(new.expression)
        elif new.expression and column.default not in (None, new.expression) and not column.type.charset:
            self._annotations[f"default:{column.name}"] = new.expression
        column = self._columns[new.number] = self._set_generation(column, new)
        if original is None:
            self._additions.append(self._write_line(column))
        elif column.name != original.name:
            self._alterations.append(f"RENAME COLUMN {backtick(original.name)} TO {backtick(column.name)}")
        elif replace(column, postgresql=original.postgresql) != original:
            self._alterations.append(f"MODIFY {self._write_line(column)}")

    def _set_generation(self, column: Column, new: PgColumn) -> Column:
        """Return `column` with its expression, which MySQL computes if it can."""
        old = next((one for one in self._old.columns if one.number == new.number), None)
        if not new.is_generated:
            is_dropped = old is not None and old.is_generated
            return replace(column, generated=None, generated_stored=False) if is_dropped else column
        has_domain = new.base_name not in (new.type_name, "enum")  # MySQL would not check its constraints
        if (
            old is None
            and not has_domain
            and (generated := self._convert_expression(str(new.expression), new.base_name))
        ):
            return replace(column, generated=generated, generated_stored=True)
        gains_domain = has_domain and old is not None and old.type_name != new.type_name
        if column.generated is not None and self._prefers_mysql and not gains_domain:
            # A label of an enum may have a new name.
            before, after = (self._convert_expression(str(one.expression), new.base_name) for one in (old or new, new))
            return replace(column, generated=after) if before and after and before != after else column
        if old is None or new.name in self.conversions:
            self.rewritten_rows.append("true")
        declared = replace(column.postgresql or PostgresqlColumn(), generated=str(new.expression))
        return replace(column, generated=None, generated_stored=False, postgresql=declared)

    def _write_line(self, column: Column) -> str:
        if column.type.name == "float" and column.default is not None and NUMBER.fullmatch(column.default):
            column = replace(column, default=quote_string(column.default))  # SHOW CREATE TABLE prints six digits
        return column_line(column, self.table, dt.UTC)

    def _convert_expression(self, expression: str, type_name: str | None) -> str | None:
        columns = {column.name: self._columns[column.number] for column in self._new.columns}
        return convert_to_mysql(expression, columns, type_name) if self._prefers_mysql else None

    # -- indexes ------------------------------------------------------------------------------------------------

    def _change_indexes(self) -> None:
        indexes = self._indexes.indexes
        for stored in self._stored_indexes.values():
            self._annotations |= {f"index:{stored.name}": "", f"pattern:{stored.name}": ""}
            indexes.remove(stored)
        for new in self._new.indexes:
            previous = self._kept_indexes.get(new.name)
            kind = self._key_kinds[new.name]
            if previous is None or self._is_retyped(new):
                index = self._indexes.build(new, kind)
            else:
                stored = self._stored_indexes[previous.name]
                keeps_name = new.name == previous.name or stored.name == "PRIMARY"
                index = self._indexes.keep(new, stored if keeps_name else replace(stored, name=new.name), kind)
            indexes.append(index)
            self._annotations[f"index:{index.name}"] = "plain" if new.is_unique and not new.is_constraint else ""
            self._annotations[f"pattern:{index.name}"] = new.operator_class or ""
            if index.name == "PRIMARY":
                self._annotations["primary"] = new.name
        used = {name for index in indexes for name in index.columns}
        for column in self.table.columns:
            if column.postgresql is not None and column.postgresql.key is not None and column.name not in used:
                self._alterations.append(f"DROP COLUMN {backtick(column.name)}")
        for column in self._indexes.key_columns:
            if self.table.column(column.name) is None:
                self._additions.append(self._write_line(column))
                self.rewritten_rows.append("true")

    def _is_retyped(self, index: PgIndex) -> bool:
        """Return True if a column of the index has a new type, which may need another prefix or expression."""
        pairs = [(self._original_columns[number].type, self._columns[number].type) for number in index.read_columns]
        may_differ = not index.is_unique or (not index.is_plain and self._key_kinds[index.name] is KeyKind.VALUES)
        return may_differ and any(
            old != new and (new.charset or old.charset or new.name == "json") for old, new in pairs
        )


def _amend_key(key: ForeignKey, declared: ForeignKey) -> ForeignKey:
    return replace(key, deferral=declared.deferral, is_validated=declared.is_validated)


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
    """Split ``CREATE TRIGGER name timing events ON table action``, in which names are quoted as needed."""
    text = trigger.definition.replace(
        "CREATE CONSTRAINT TRIGGER ", "CREATE TRIGGER ", trigger.definition.startswith("CREATE CONSTRAINT")
    )
    tokens = list(tokenize(text))
    words = [token.text for token in tokens]
    end = words.index("ON")
    bounds = [3, *(at for at in range(4, end) if words[at] == "OR"), end]
    events = tuple(text[tokens[first + 1].start : tokens[last - 1].end] for first, last in pairwise(bounds))
    return PostgresqlTrigger(trigger.name, words[3], events, text[tokens[end + 4].start :], trigger.is_enabled)
