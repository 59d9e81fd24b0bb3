"""The correspondence between the relations of a mirror database and the engine's tables and views."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from aurora_mysql.catalog.model import Catalog, Index, Table, View
from aurora_mysql.catalog.postgresql import PostgresqlObject
from aurora_mysql.errors import StalePlanError
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.tree import Node, walk


@dataclass(frozen=True, slots=True)
class Attribute:
    """A column in the mirror. `position` is its index in `Table.columns`, or in the result of a view.

    `type_oid` and `typmod` are those of the base type if the column has a domain.
    """

    name: str
    position: int
    type_oid: int
    typmod: int
    is_always_identity: bool = False
    #: False for a generated column whose expression PostgreSQL lacks. A dump then includes its values.
    is_generated: bool = False
    type_name: str = ""
    domain_oid: int = 0
    #: The expression of the domain's default.
    domain_default: str | None = None


@dataclass(frozen=True, slots=True)
class Relation:
    """A table or view in the mirror. It has only the columns and indexes that the account may see.

    Attributes:
        attributes: the columns by attribute number.
        index_names: the PostgreSQL name of each index, by `Index.name`.
        constraints: the primary key and the unique constraints, by their object ids in pg_constraint.
    """

    oid: int
    source: Table | View
    attributes: Mapping[int, Attribute]
    name: str
    index_names: Mapping[str, str]
    constraints: Mapping[int, Index]


@dataclass(frozen=True, eq=False)
class MirrorSchema:
    """The contents of a mirror database at one version of the catalog.

    Attributes:
        sequences: the definition of each sequence, or the table whose AUTO_INCREMENT counter it stands for.
        views: the query of each view that was created through this endpoint. These are not among `relations`.
        added: the types, functions and operators that are not built in, if there may be any.
    """

    catalog: Catalog
    relations: Mapping[int, Relation]
    sequences: Mapping[int, Table | PostgresqlObject]
    views: Mapping[int, str]
    added: Builtins | None
    last_system_oid: int

    def find_user_tables(self, tree: Node) -> frozenset[int]:
        """Return the object ids of the engine's tables and views that a statement names.

        Raises:
            StalePlanError: the mirror was updated before it analysed the statement.
        """
        named = {node.get("relid", 0) for node in walk(tree) if "rtekind" in node}
        oids = {oid for oid in named if oid > self.last_system_oid and oid not in self.sequences}
        if not oids <= self.relations.keys():
            raise StalePlanError
        return frozenset(oids)
