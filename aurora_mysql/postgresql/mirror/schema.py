"""The correspondence between the relations of a mirror database and the engine's tables and views."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from aurora_mysql.catalog.model import Catalog, Table, View


@dataclass(frozen=True, slots=True)
class Attribute:
    """A column in the mirror. `position` is its index in `Table.columns`, or in the result of a view."""

    name: str
    position: int
    type_oid: int
    typmod: int


@dataclass(frozen=True, slots=True)
class Relation:
    """A table or view in the mirror. It has only the columns that the account may see, by attribute number."""

    oid: int
    source: Table | View
    attributes: Mapping[int, Attribute]


@dataclass(frozen=True, eq=False)
class MirrorSchema:
    """The contents of a mirror database at one version of the catalog."""

    catalog: Catalog
    relations: Mapping[int, Relation]
