"""Records what a plan has looked up, and decides whether the same lookups would still give the same results."""

from __future__ import annotations

import weakref
from collections.abc import Hashable, Mapping
from typing import TYPE_CHECKING

from aurora_mysql.catalog.model import Catalog, Table

if TYPE_CHECKING:
    from aurora_mysql.engine.engine import Engine

#: A session's temporary tables, by database and name.
TemporaryNames = Mapping[tuple[str, str], Table]
#: An attribute of `Catalog`, and a key of that mapping or None for the whole attribute.
Lookup = tuple[str, Hashable]


class Dependencies:
    """The lookups of one plan or stored program. They grow when an execution builds a further part of it.

    Without an `engine`, they belong to a plan that no cache checks.
    """

    __slots__ = (
        "_checked_catalog", "_checked_values", "_engine", "_irregular", "_is_expired", "_needs_same_catalog", "_parts",
        "found", "temporary",
    )  # fmt: skip

    def __init__(self, engine: Engine | None = None) -> None:
        self._engine = engine
        #: The result of each lookup in the catalog, which is None for a missing object.
        self.found: dict[Lookup, object] = {}
        #: The names that a temporary table would shadow, each with that table if the session had one.
        self.temporary: dict[tuple[str, str], Table | None] = {}
        self._irregular: dict[int, int] = {}
        self._parts: tuple[Dependencies, ...] = ()
        self._needs_same_catalog: weakref.ref[Catalog] | None = None
        self._is_expired = False
        #: The catalog and the version of the irregular values at the last successful check.
        self._checked_catalog: weakref.ref[Catalog] | None = None
        self._checked_values = 0

    def look_up(self, catalog: Catalog, attribute: str, key: Hashable = None) -> object:
        """Return an attribute of `catalog`, or its entry for `key`, and depend on the result."""
        result = getattr(catalog, attribute) if key is None else getattr(catalog, attribute).get(key)
        earlier = self.found.setdefault((attribute, key), result)
        if earlier is not result and not _is_same(earlier, result):
            self.expire()  # the parts of the plan have seen different definitions
        self._checked_catalog = None
        return result

    def look_up_temporary(self, tables: TemporaryNames, name: tuple[str, str]) -> Table | None:
        """Return the temporary table of this name, and depend on the result."""
        table = tables.get(name)
        if self.temporary.setdefault(name, table) is not table:
            self.expire()
        return table

    def add_irregular(self, table_id: int, kinds: int) -> None:
        """Depend on the kinds of irregular values that a table has."""
        self._irregular.setdefault(table_id, kinds)
        self._checked_catalog = None

    def add_catalog(self, catalog: Catalog) -> None:
        """Depend on all of `catalog`."""
        self._needs_same_catalog = self._needs_same_catalog or weakref.ref(catalog)
        self._checked_catalog = None

    def add_accounts(self, catalog: Catalog) -> None:
        """Depend on all that a privilege check reads."""
        # Each change copies the users or the grants, and no budget would count the outdated copies.
        self.look_up(catalog, "accounts_token")
        self.look_up(catalog, "globals", "mandatory_roles")

    def include(self, part: Dependencies) -> None:
        """Depend on the present and future lookups of `part`, which must not include this object."""
        if part not in self._parts:
            self._parts += (part,)
            self._checked_catalog = None

    def expire(self) -> None:
        """Make the caches discard the plan, because one of its assumptions has proved false."""
        self._is_expired = True

    @property
    def uses_temporary(self) -> bool:
        return any(self.temporary.values())

    def matches_temporary(self, tables: TemporaryNames) -> bool:
        """Return True if the plan's names mean the same in a session with these temporary tables."""
        return all(tables.get(name) is table for name, table in self.temporary.items())

    def is_current(self) -> bool:
        """Return True if nothing that the plan depends on has changed, apart from a session's temporary tables."""
        engine = self._engine
        if engine is None or self._is_expired:
            return not self._is_expired
        catalog = engine.catalog
        values = engine.irregular_values.version
        if self._checked_catalog is not None and self._checked_catalog() is catalog and self._checked_values == values:
            return True
        self._is_expired = not (
            self.matches_catalog(catalog)
            and list(map(engine.irregular_values.get, self._irregular)) == list(self._irregular.values())
            and all(map(Dependencies.is_current, self._parts))
        )
        self._checked_catalog = weakref.ref(catalog)
        self._checked_values = values
        return not self._is_expired

    def matches_catalog(self, catalog: Catalog) -> bool:
        """Return True if the plan's own lookups have the same results in `catalog`."""
        if self._needs_same_catalog is not None and self._needs_same_catalog() is not catalog:
            return False
        for (attribute, key), earlier in self.found.items():
            result = getattr(catalog, attribute) if key is None else getattr(catalog, attribute).get(key)
            if result is not earlier and not _is_same(result, earlier):
                return False
        return True


def _is_same(left: object, right: object) -> bool:
    """Compare definitions by identity, as the engine does. Each catalog may have its own lists of them."""
    if left is right:
        return True
    if isinstance(left, list | tuple) and isinstance(right, list | tuple):
        return len(left) == len(right) and all(map(_is_same, left, right, strict=False))
    return isinstance(left, str | int) and left == right
