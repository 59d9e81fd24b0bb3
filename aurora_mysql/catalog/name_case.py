"""The letter case of database and table names, which are stored in lower case if lower_case_table_names is 1."""

from __future__ import annotations

from collections.abc import Iterator

from aurora_mysql.catalog.accounts import parse_routine_level
from aurora_mysql.catalog.collations.unicode.tables import load_table
from aurora_mysql.catalog.model import Catalog, CatalogDelta
from aurora_mysql.errors import ER, mysql_error

#: Two names are equal in this collation if :func:`lower_name` makes them equal.
FOLDED_NAME_COLLATION = "utf8mb3_tolower_ci"


def lower_name(name: str) -> str:
    """Return `name` in lower case by MySQL's table, which unlike `str.lower` is the same in every Python version."""
    if name.isascii():
        return name.lower()
    table = load_table("tolower_ci")
    letters = {ord(char) for char in set(name) if char <= "\uffff" and char != char.lower()}
    return name.translate({code: table.get_weights(code)[0][0] for code in letters})


def fold_name(name: str, catalog: Catalog) -> str:
    """Return the name under which `catalog` stores the database, table or view that a client calls `name`."""
    return lower_name(name) if catalog.lower_case_table_names else name


def lower_for_search(text: str) -> str:
    """Return a form of `text` that has the same words for all spellings of a name, whatever kind of object it names."""
    lowered = text.lower()
    if lowered.isascii():
        return lowered
    # `str.lower` turns the capital dotted I and a final sigma into other letters than `lower_name` does.
    return lowered.replace("i\u0307", "i").replace("\u03c2", "\u03c3")


def check_names_folded(catalog: Catalog, delta: CatalogDelta) -> None:
    """Raise 1102 or 1103 if `delta` would store a name that no statement could refer to."""
    if not catalog.lower_case_table_names:
        return
    for database, table in _list_names(delta):
        if database != lower_name(database):
            raise mysql_error(ER.WRONG_DB_NAME, database)
        if table != lower_name(table):
            raise mysql_error(ER.WRONG_TABLE_NAME, table)


def _list_names(delta: CatalogDelta) -> Iterator[tuple[str, str]]:
    """Yield each database and table that the new definitions name. The table is '' if there is only a database."""
    for database in filter(None, delta.databases.values()):
        yield database.name, ""
    for table in delta.defined_tables:
        yield table.database, table.name
        yield from ((key.ref_database, key.ref_table) for key in table.foreign_keys)
    for view in filter(None, delta.views.values()):
        yield view.database, view.name
    for trigger in filter(None, delta.triggers.values()):
        yield trigger.database, trigger.table
    for grant in filter(None, delta.grants.values()):
        yield grant.database, "" if parse_routine_level(grant.table) else grant.table
    for definitions in (delta.routines, delta.events, delta.objects):
        yield from ((one.database, "") for one in definitions.values() if one is not None)
