"""Choose the PostgreSQL names of the tables and views that an account may see, and keep their definitions."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from aurora_mysql.catalog.model import Catalog, Column, Index, Table, View
from aurora_mysql.catalog.postgresql import is_temporary_name
from aurora_mysql.postgresql.mirror import names
from aurora_mysql.postgresql.mirror.definitions import Definition, add_statements, define_foreign_keys
from aurora_mysql.sql.access.visibility import Visibility

_SYSTEM_COLUMNS = ("tableoid", "xmin", "cmin", "xmax", "cmax", "ctid")


class _Outline(NamedTuple):
    """A relation has these names unless another relation wants one of them too. `definition` has no statements."""

    definition: Definition
    indexes: Sequence[tuple[Index, str]]

    def list_names(self) -> list[str]:
        own = self.definition
        wanted = (own.name, own.sequence_name, *(name for _, name in self.indexes))
        return [names.truncate_name(name) for name in wanted if name]


class Relations:
    """Defines only the relations that have changed, or whose names conflict. All keys are MySQL's names.

    It is valid for one set of privileges and schemas.
    """

    def __init__(self, database: str, role: str, visibility: Visibility, schemas: Collection[str]) -> None:
        self._database = database
        self._role = role
        self._visibility = visibility
        self._schemas = schemas
        self._tables: dict[str, Table] = {}
        self._views: Mapping[str, tuple[View, Sequence[Column]]] = {}
        self._outlines: dict[str, _Outline] = {}
        #: The relations that want each name, by schema.
        self._claims: dict[str, dict[str, list[str]]] = defaultdict(dict)
        self._conflicts: set[tuple[str, str]] = set()
        self._children: dict[str, set[str]] = defaultdict(set)
        self._definitions: dict[str, Definition] = {}
        self._by_qualified_name: dict[str, Definition] = {}

    def define(self, catalog: Catalog, views: Mapping[str, tuple[View, Sequence[Column]]]) -> dict[str, Definition]:
        """Return the definitions by qualified name. One that has not changed since the last call is the same object."""
        tables = {key[1]: table for key, table in catalog.tables.items() if key[0] == self._database}
        changed = {name for name, table in tables.items() if self._tables.get(name) is not table}
        changed |= {name for name, view in views.items() if self._views.get(name) != view}
        changed |= (self._tables.keys() - tables.keys()) | (self._views.keys() - views.keys())
        self._tables = tables
        self._views = views
        affected = changed | self._list_conflicting()
        for name in changed:
            self._remove_outline(name)
            if name in views:
                self._add_outline(*views[name])
            elif name in tables and self._is_shown(tables[name], catalog):
                self._add_outline(tables[name], tables[name].columns)
        affected |= self._list_conflicting()
        self._replace(affected, self._choose_names([self._outlines[name] for name in affected & self._outlines.keys()]))
        return dict(self._by_qualified_name)

    def _is_shown(self, table: Table, catalog: Catalog) -> bool:
        # Only a MySQL client can have given a public table the name of a temporary one.
        is_misnamed = is_temporary_name(table.name) and table.id not in catalog.drafts
        return not is_misnamed and self._visibility.can_see_table(table.database, table.name)

    def _list_conflicting(self) -> set[str]:
        return {claimant for schema, name in self._conflicts for claimant in self._claims[schema][name]}

    def _add_outline(self, source: Table | View, columns: Sequence[Column]) -> None:
        outline = self._outlines[source.name] = _make_outline(source, columns, self._visibility, self._schemas)
        schema = outline.definition.schema
        for name in outline.list_names():
            claimants = self._claims[schema].setdefault(name, [])
            claimants.append(source.name)
            if len(claimants) > 1:
                self._conflicts.add((schema, name))
        for parent in _list_parents(source):
            self._children[parent].add(source.name)

    def _remove_outline(self, key: str) -> None:
        if (outline := self._outlines.pop(key, None)) is None:
            return
        schema = outline.definition.schema
        for name in outline.list_names():
            claimants = self._claims[schema][name]
            claimants.remove(key)
            if len(claimants) < 2:
                self._conflicts.discard((schema, name))
            if not claimants:
                del self._claims[schema][name]
        for parent in _list_parents(outline.definition.source):
            self._children[parent].remove(key)
            if not self._children[parent]:
                del self._children[parent]

    def _choose_names(self, outlines: list[_Outline]) -> list[Definition]:
        # Names that need no truncation come first, so that they are never renumbered.
        outlines.sort(key=lambda one: (len(one.definition.source.name.encode()), one.definition.source.name))
        definitions = []
        for schema in {one.definition.schema for one in outlines}:
            own = [one for one in outlines if one.definition.schema == schema]
            taken = set(self._claims[schema]).difference(*(one.list_names() for one in own))
            definitions += _claim_names(own, taken)
        return definitions

    def _replace(self, affected: Collection[str], named: Sequence[Definition]) -> None:
        previous = {key: self._definitions.pop(key) for key in affected if key in self._definitions}
        for old in previous.values():
            del self._by_qualified_name[old.qualified_name]
        changed = set(affected)
        for new in named:
            key = new.source.name
            if key in previous and _shows_same_table(previous[key], new):
                self._store(previous[key])
                changed.remove(key)
            else:
                add_statements(new, self._visibility, self._role)
                self._store(new)
        for key in changed.union(*(self._children.get(key, ()) for key in changed)) & self._definitions.keys():
            keys = list(define_foreign_keys(self._definitions[key], self._definitions))
            if keys != self._definitions[key].foreign_keys:
                self._store(replace(self._definitions[key], foreign_keys=keys))

    def _store(self, definition: Definition) -> None:
        self._definitions[definition.source.name] = self._by_qualified_name[definition.qualified_name] = definition


def _list_parents(source: Table | View) -> set[str]:
    return {key.ref_table for key in source.foreign_keys} if isinstance(source, Table) else set()


def _shows_same_table(old: Definition, new: Definition) -> bool:
    has_same_names = (old.name, old.index_names, old.sequence_name) == (new.name, new.index_names, new.sequence_name)
    return old.source is new.source and old.columns == new.columns and has_same_names


def _make_outline(
    source: Table | View, columns: Sequence[Column], visibility: Visibility, schemas: Collection[str]
) -> _Outline:
    schema, name = names.split_name(source) if isinstance(source, Table) else ("", "")
    definition = (
        Definition(source, schema, name) if schema in schemas else Definition(source, names.PUBLIC, source.name)
    )
    _name_columns(definition, columns, visibility)
    if isinstance(source, View):
        return _Outline(definition, ())
    if (column := source.auto_increment_column) is not None and definition.quote_columns([column.name]):
        usual = names.truncate_name(f"{source.name}_{column.name}", "_seq")
        definition.sequence_name = names.read_annotations(source).get("sequence", usual)
    indexes = [
        (index, names.name_index(source, index))
        for index in (*source.indexes, *source.postgresql_indexes)
        if index.kind == "BTREE" and not names.is_support_index(index)
        if index.postgresql or definition.quote_columns(index.columns)
    ]
    return _Outline(definition, indexes)


def _name_columns(definition: Definition, columns: Sequence[Column], visibility: Visibility) -> None:
    source = definition.source
    is_visible = visibility.index_column_filter(source.database, source.name)
    declared = {
        column.name for column in (names.list_declared_columns(source) if isinstance(source, Table) else columns)
    }
    visible = {name for name in declared if is_visible(name)}
    valid = {name for name in visible if name == names.truncate_name(name) and name not in _SYSTEM_COLUMNS}
    taken = {*valid, *_SYSTEM_COLUMNS}
    for position, column in enumerate(columns):
        if column.name in visible:
            definition.columns[column.name if column.name in valid else names.claim_name(column.name, taken)] = column
            definition.positions.append(position)


def _claim_names(outlines: Sequence[_Outline], taken: set[str]) -> list[Definition]:
    """Return definitions whose names are unique in their schema. MySQL's index names are unique only in their table."""
    definitions = [
        Definition(own.source, own.schema, names.claim_name(own.name, taken), own.columns, own.positions)
        for own, _ in outlines
    ]
    pairs = list(zip(definitions, outlines, strict=True))
    indexes = [(definition, *index) for definition, outline in pairs for index in outline.indexes]
    uses = Counter([*(one.name for one in definitions), *(name for _, _, name in indexes)])
    for definition, index, name in sorted(indexes, key=lambda entry: uses[entry[2]]):
        preferred = name if uses[name] == 1 else f"{definition.name}_{name}"
        definition.index_names[index.name] = names.claim_name(preferred, taken)
    for definition, outline in pairs:
        if outline.definition.sequence_name:
            definition.sequence_name = names.claim_name(outline.definition.sequence_name, taken)
    return definitions
