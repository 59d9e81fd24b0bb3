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
        catalog = self.get_source()
        if name not in _CLUSTER_PROPERTIES:  # those are a part of every cache key
            self.dependencies.add_catalog(catalog)
        return getattr(catalog, name)

    def get_source(self) -> Catalog:
        return self.source if isinstance(self.source, Catalog) else self.source.catalog


class _TrackedMapping(Mapping[Hashable, object]):
    """One mapping of the catalog. Iterating over it, or testing whether it is empty, depends on all its entries."""

    __slots__ = ("_attribute", "_proxy")

    def __init__(self, proxy: _TrackedCatalog, attribute: str) -> None:
        self._proxy = proxy
        self._attribute = attribute

    def get(self, key: Any, default: Any = None) -> Any:
        proxy, attribute = self._proxy, self._attribute
        dependencies = proxy.dependencies
        if proxy.temporary is not None and attribute in _SHADOWED_MAPPINGS:
            table = dependencies.look_up_temporary(proxy.temporary, key)
            if table is not None:
                return table if attribute == "tables" else default
        if isinstance(proxy.source, Catalog):
            found = dependencies.look_up(proxy.source, attribute, key)
        elif (attribute, key) in dependencies.found:
            found = dependencies.found[attribute, key]
        else:
            found = dependencies.look_up(proxy.source.catalog, attribute, key)
        return default if found is None else found

    def __getitem__(self, key: Hashable) -> object:
        if (found := self.get(key)) is None:
            raise KeyError(key)
        return found

    def __iter__(self) -> Iterator[Hashable]:
        return iter(self._list_keys())

    def __len__(self) -> int:
        return len(self._list_keys())

    def _list_keys(self) -> list[Hashable]:
        proxy = self._proxy
        keys = list(cast("Mapping[Hashable, object]", proxy.dependencies.look_up(proxy.get_source(), self._attribute)))
        if not proxy.temporary or self._attribute not in _SHADOWED_MAPPINGS:
            return keys
        return [key for key in dict.fromkeys((*keys, *proxy.temporary)) if self.get(key) is not None]
