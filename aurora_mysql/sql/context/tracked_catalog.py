"""A proxy of the catalog that records each lookup in a plan's dependencies, so that no planner has to declare any."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, cast

from aurora_mysql.catalog.model import DELTA_KINDS, Catalog
from aurora_mysql.sql.context.dependencies import Dependencies, TemporaryNames

if TYPE_CHECKING:
    from aurora_mysql.engine.engine import Engine

_MAPPINGS = frozenset((*DELTA_KINDS, "triggers_of", "referencing", "tables_by_id"))
_SHADOWED_MAPPINGS = ("tables", "views")
_CLUSTER_PROPERTIES = ("major_version", "engine_version", "lower_case_table_names")


def track_lookups(catalog: Catalog, dependencies: Dependencies, temporary: TemporaryNames | None = None) -> Catalog:
    """Return a proxy of `catalog`. With `temporary`, a session's tables shadow its tables and views."""
    return cast(Catalog, _TrackedCatalog(catalog, dependencies, temporary))


def release_snapshot(catalog: Catalog, engine: Engine) -> None:
    """Make a proxy drop its catalog and its session, because a cached plan may keep the proxy.

    From then on, it repeats the results of earlier lookups, and makes new ones in the engine's current catalog.
    """
    proxy: object = catalog
    if isinstance(proxy, _TrackedCatalog):
        proxy.source = engine
        proxy.temporary = {name: table for name, table in proxy.dependencies.temporary.items() if table is not None}


class _TrackedCatalog:
    """Has the attributes of `Catalog`. Reading one that it doesn't know depends on the whole catalog."""

    __slots__ = ("dependencies", "source", "temporary")

    table = Catalog.table
    routine = Catalog.routine

    def __init__(self, source: Catalog | Engine, dependencies: Dependencies, temporary: TemporaryNames | None) -> None:
        self.source = source
        self.dependencies = dependencies
        self.temporary = temporary

    def __getattr__(self, name: str) -> object:
        if name in _MAPPINGS:
            return _TrackedMapping(self, name)
        catalog = self._get_catalog()
        if name not in _CLUSTER_PROPERTIES:  # those are a part of every cache key
            self.dependencies.add_catalog(catalog)
        return getattr(catalog, name)

    def look_up(self, attribute: str, key: Hashable) -> object:
        dependencies = self.dependencies
        if self.temporary is not None and attribute in _SHADOWED_MAPPINGS:
            table = dependencies.look_up_temporary(self.temporary, cast("tuple[str, str]", key))
            if table is not None:
                return table if attribute == "tables" else None
        if not isinstance(self.source, Catalog) and (attribute, key) in dependencies.found:
            return dependencies.found[attribute, key]
        return dependencies.look_up(self._get_catalog(), attribute, key)

    def list_keys(self, attribute: str) -> list[Hashable]:
        keys = list(cast("Mapping[Hashable, object]", self.dependencies.look_up(self._get_catalog(), attribute)))
        if not self.temporary or attribute not in _SHADOWED_MAPPINGS:
            return keys
        return [key for key in dict.fromkeys((*keys, *self.temporary)) if self.look_up(attribute, key) is not None]

    def _get_catalog(self) -> Catalog:
        return self.source if isinstance(self.source, Catalog) else self.source.catalog


class _TrackedMapping(Mapping[Hashable, object]):
    """One mapping of the catalog. Iterating over it, or testing whether it is empty, depends on all its entries."""

    __slots__ = ("_attribute", "_catalog")

    def __init__(self, catalog: _TrackedCatalog, attribute: str) -> None:
        self._catalog = catalog
        self._attribute = attribute

    def get(self, key: Hashable, default: Any = None) -> Any:
        found = self._catalog.look_up(self._attribute, key)
        return default if found is None else found

    def __getitem__(self, key: Hashable) -> object:
        if (found := self.get(key)) is None:
            raise KeyError(key)
        return found

    def __iter__(self) -> Iterator[Hashable]:
        return iter(self._catalog.list_keys(self._attribute))

    def __len__(self) -> int:
        return len(self._catalog.list_keys(self._attribute))
