"""Decides which cached plans a change of the catalog invalidates."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TypeVar

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.catalog.name_case import lower_for_search

_Key = TypeVar("_Key")
_Definition = TypeVar("_Definition")

#: A change that affects more objects than this invalidates all plans, because each name is searched in each text.
_MAX_NAMES = 64
#: The word of the cache entries that every change evicts.
ANY_OBJECT = "<any object>"
#: Databases that expose other objects. The queries of information_schema read the catalog only when they run.
_SYSTEM_DATABASES = ("performance_schema", "mysql", "sys")


def list_affected_names(before: Catalog, after: Catalog) -> tuple[str, ...] | None:
    """Return lower-case words, one of which is in each statement whose plan may have changed. None means all plans.

    No plan depends on accounts or grants: privileges are checked again for each version of the catalog.
    """
    if before.major_version != after.major_version:
        return None
    if before.globals is not after.globals or any(after.databases.get(k) is not v for k, v in before.databases.items()):
        return None
    changed_objects = _list_changed(before.objects, after.objects)
    if len({(one.key, one.statements) for one in changed_objects}) * 2 > len(changed_objects):
        return None  # more than the position of a sequence has changed
    tables = _list_changed(before.tables, after.tables)
    names = _lower(table.name for table in tables)
    names |= _lower(key.ref_table for table in tables for key in table.foreign_keys)
    names |= _lower(view.name for view in _list_changed(before.views, after.views))
    names |= _lower(routine.name for routine in _list_changed(before.routines, after.routines))
    names |= _lower(trigger.table for trigger in _list_changed(before.triggers, after.triggers))
    added = names
    while added and len(names) <= _MAX_NAMES:
        added = _list_dependents(after, added) - names
        names = names | added
    if len(names) > _MAX_NAMES or not all(name.isascii() and name.isidentifier() for name in names):
        return None  # other names can be quoted or spelled in several ways
    return (*names, *_SYSTEM_DATABASES, ANY_OBJECT)


def _list_changed(before: Mapping[_Key, _Definition], after: Mapping[_Key, _Definition]) -> list[_Definition]:
    if before is after:
        return []
    changed = [definition for key, definition in after.items() if before.get(key) is not definition]
    return changed + [definition for key, definition in before.items() if after.get(key) is not definition]


def _list_dependents(catalog: Catalog, names: set[str]) -> set[str]:
    """Return the objects whose text has one of `names`, and the tables that a foreign key links with one of them."""
    texts = [(view.name, view.definition) for view in catalog.views.values()]
    texts += [(routine.name, routine.body) for routine in catalog.routines.values()]
    texts += [(trigger.table, trigger.body) for trigger in catalog.triggers.values()]
    found = _lower(owner for owner, text in texts if any(map(lower_for_search(text).__contains__, names)))
    for (_, parent), references in catalog.referencing.items():
        for child, _ in references:
            if not names.isdisjoint(linked := _lower((parent, child.name))):
                found |= linked
    return found


def _lower(names: Iterable[str]) -> set[str]:
    return {name.lower() for name in names}
