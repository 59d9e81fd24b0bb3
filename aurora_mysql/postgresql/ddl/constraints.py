"""Work out the checks and foreign keys that a table has after a change, and which of them its rows must pass."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Column, ForeignKey, Table
from aurora_mysql.catalog.postgresql import PostgresqlCheck
from aurora_mysql.postgresql.ddl.indexes import Convert
from aurora_mysql.postgresql.ddl.trial import PgConstraint, PgTable
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.mirror import names
from aurora_mysql.postgresql.mirror.schema import MirrorSchema, Relation
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.statements.show.create_statements import foreign_key_line

_ACTIONS = {"a": "NO ACTION", "r": "RESTRICT", "c": "CASCADE", "n": "SET NULL"}


class ConstraintChange:
    """The constraints of `table` after a change. `columns` are the new ones by attribute number.

    Attributes:
        rules: the checks that the endpoint evaluates. The rows must pass those whose names are `unchecked`.
        drops, additions: the clauses for MySQL's statement.
        forbidden_rows: DuckDB conditions that no row may meet, with their errors.
        parents: the further tables that those conditions read.
        new_parents: the tables against which the rows are validated.
    """

    def __init__(
        self,
        schema: MirrorSchema,
        table: Table,
        columns: Mapping[int, Column],
        annotations: dict[str, str],
        convert: Convert,
    ) -> None:
        self._schema = schema
        self._table = table
        self._columns = columns
        self._annotations = annotations
        self._convert = convert
        self.foreign_keys = list(table.foreign_keys)
        self.rules: list[PostgresqlCheck] = []
        self.unchecked: list[str] = []
        self.drops: list[str] = []
        self.additions: list[str] = []
        self.forbidden_rows: list[tuple[str, PgError]] = []
        self.parents: list[Table] = []
        self.new_parents: list[Table] = []
        self.new_keys: list[ForeignKey] = []
        #: The rules that the mirror doesn't show stay as they are.
        self._hidden_rules = {rule.name: rule for rule in table.postgresql.checks}

    def change(self, old: PgTable, new: PgTable, is_converted: Callable[[int], bool], *, prefers_mysql: bool) -> None:
        """`is_converted` says whether the values of a column may change."""
        added = list(new.constraints)
        for previous in old.constraints:
            kept = next((one for one in added if one.oid == previous.oid or one == previous), None)
            if kept is not None:
                added.remove(kept)
            if not previous.condition:
                self._change_key(previous, kept, new.oid)
            elif self._hidden_rules.pop(previous.name, None) is None:
                self._change_check(previous, kept, prefers_mysql=prefers_mysql)
            elif kept is not None and not previous.is_validated and kept.is_validated:
                added.append(kept)
            elif kept is not None:
                self._add_rule(kept, needs_check=any(map(is_converted, kept.columns or ())))
        for one in added:
            if one.condition:
                self._add_check(one)
        self.new_keys = [
            self._build_key(one, self._name_constraint(one.name), new.oid) for one in added if not one.condition
        ]
        self.foreign_keys += self.new_keys
        self.additions += [foreign_key_line(key, self._table) for key in self.new_keys]
        self.rules += self._hidden_rules.values()

    def _rename(self, name: str, new: PgConstraint | None) -> None:
        self._annotations[f"constraint:{name}"] = new.name if new and new.name != name else ""

    def _change_check(self, old: PgConstraint, new: PgConstraint | None, *, prefers_mysql: bool) -> None:
        table = self._table
        name = next(one.name for one in table.checks if names.name_constraint(table, one.name) == old.name)
        before, after = (self._convert(str(one.condition), "boolean") for one in (old, new or old))
        is_relabelled = bool(before and after) and before != after
        # After a change of type, MySQL's text may have another meaning.
        stays = new is not None and prefers_mysql and (new.oid == old.oid or after) and not is_relabelled
        self._rename(name, new if stays else None)
        if not stays:
            self.drops.append(f"DROP CHECK {backtick(name)}")
        if new is not None and is_relabelled:
            self._add_check(new)
        elif new is not None and not stays:
            self._add_rule(new, needs_check=new.oid != old.oid)

    def _add_check(self, new: PgConstraint) -> None:
        # MySQL checks all rows, so it can't have a constraint that is NOT VALID.
        if new.is_validated and (condition := self._convert(str(new.condition), "boolean")):
            self.additions.append(f"CONSTRAINT {backtick(self._name_constraint(new.name))} CHECK ({condition})")
        else:
            self._add_rule(new, needs_check=True)

    def _add_rule(self, new: PgConstraint, *, needs_check: bool) -> None:
        self.rules.append(PostgresqlCheck(new.name, str(new.condition), new.is_validated))
        if needs_check and new.is_validated:
            self.unchecked.append(new.name)

    def _change_key(self, old: PgConstraint, new: PgConstraint | None, own_oid: int) -> None:
        table = self._table
        key = next(one for one in table.foreign_keys if names.name_constraint(table, one.name) == old.name)
        self._rename(key.name, new)
        at = self.foreign_keys.index(key)
        if new is None:
            self.drops.append(f"DROP FOREIGN KEY {backtick(key.name)}")
            del self.foreign_keys[at]
            return
        self.foreign_keys[at] = replace(key, deferral=new.deferral, is_validated=new.is_validated)
        if new.is_validated and not old.is_validated:
            self._forbid_orphans(key, new.name, self._find_parent(new, own_oid)[0])

    def _forbid_orphans(self, key: ForeignKey, name: str, parent: Table) -> None:
        own = [f"{self._table.physical_name}.{quote(column)}" for column in key.columns]
        present = " AND ".join(f"{column} IS NOT NULL" for column in own)
        links = " AND ".join(f"p.{quote(other)} = {column}" for column, other in zip(own, key.ref_columns, strict=True))
        message = (
            f'insert or update on table "{names.split_name(self._table)[1]}" violates foreign key constraint "{name}"'
        )
        condition = f"{present} AND NOT EXISTS (SELECT 1 FROM {parent.physical_name} p WHERE {links})"
        self.forbidden_rows.append((condition, PgError("23503", message, fields={"n": name})))
        self.parents.append(parent)

    def _name_constraint(self, name: str) -> str:
        """Return a name that is unique in the database, as MySQL requires."""
        catalog = self._schema.catalog
        tables = [table for key, table in catalog.tables.items() if key[0] == self._table.database]
        folded = name.lower()
        is_check = any(check.name.lower() == folded for table in tables for check in table.checks)
        if not is_check and not any(key.name.lower() == folded for table in tables for key in table.foreign_keys):
            return name
        substitute = names.truncate_name(name, f"_{catalog.next_table_id}_{catalog.version}_{names.hash_name(name)}")
        self._annotations[f"constraint:{substitute}"] = name
        return substitute

    def _find_parent(self, key: PgConstraint, own_oid: int) -> tuple[Table, Mapping[int, Column]]:
        if key.parent_oid == own_oid:
            return self._table, self._columns
        parent, columns = get_source(self._schema.relations[key.parent_oid])
        self.new_parents.append(parent)
        return parent, columns

    def _build_key(self, new: PgConstraint, name: str, own_oid: int) -> ForeignKey:
        parent, parent_columns = self._find_parent(new, own_oid)
        # MySQL needs the columns in the order of the parent's index.
        columns = tuple(self._columns[new.columns[new.parent_columns.index(number)]].name for number in new.parent_key)
        referenced = tuple(parent_columns[number].name for number in new.parent_key)
        order = ",".join(str(new.parent_key.index(number)) for number in new.parent_columns)
        self._annotations[f"order:{name}"] = "" if new.parent_key == new.parent_columns else order
        actions = _ACTIONS[new.on_delete], _ACTIONS[new.on_update]
        return ForeignKey(
            name, columns, parent.database, parent.name, referenced, *actions, new.deferral, new.is_validated
        )


def get_source(relation: Relation) -> tuple[Table, dict[int, Column]]:
    """Return the engine's table, and its columns by attribute number."""
    table = relation.source
    assert isinstance(table, Table)
    return table, {number: table.columns[attribute.position] for number, attribute in relation.attributes.items()}
