"""Finds a trigger by its name, in which MySQL ignores case and accents."""

from __future__ import annotations

from collections.abc import Mapping

from aurora_mysql.catalog.collations.keys import collation_key
from aurora_mysql.catalog.stored_programs import Trigger

_COLLATION = "utf8mb3_general_ci"


def find_trigger(triggers: Mapping[tuple[str, str], Trigger], database: str, name: str) -> Trigger | None:
    """Return the trigger with this name. A database here can have several that match, which need their exact names."""
    if (database, name) in triggers:
        return triggers[database, name]
    key = collation_key(name, _COLLATION)
    found = [t for t in triggers.values() if t.database == database and collation_key(t.name, _COLLATION) == key]
    return found[0] if len(found) == 1 else None
