"""Tell the functions that may return another value for each call from those that are only volatile by default.

Most authors declare no volatility. A query that called all their functions for each row could use no index for them.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.postgresql.lexer import tokenize
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.translate.call_counts import list_functions

#: Code with one of these words runs unknown text, or shows the client each of its calls.
_VISIBLE_WORDS = frozenset(("execute", "notice", "warning", "info", "notify", "set"))
_TABLE_WORDS = ("from", "insert", "update", "merge", "table", "execute", "notify")
_WRITE_WORDS = ("insert", "update", "delete", "merge", "truncate", "execute", "call", "notify", "nextval")
_LASTING_EFFECT = re.compile(r"setval|pg_notify|pg_(try_)?advisory_.*")


def may_vary(root: object, builtins: Builtins, catalog: Catalog) -> bool:
    """Return True if the number of calls of an expression's functions may matter, provided that they write no table."""
    volatile = [function for function in list_functions(root, builtins) if function.is_volatile]
    if not volatile or not all(function.may_use_tables for function in volatile):
        return bool(volatile)
    sources: dict[str, list[str]] = defaultdict(list)
    for one in catalog.objects.values():
        sources[one.name] += one.statements
    called = {function.name.partition(".")[2] for function in volatile}
    if not called.issubset(sources):  # They belong to an extension.
        return True
    names = _follow_names(called, sources)
    others = (one for one in builtins.functions.values() if one.is_volatile and not one.may_use_tables)
    return not names.isdisjoint({one.name.rpartition(".")[2] for one in others} | _VISIBLE_WORDS)


def may_call_nextval(root: object, builtins: Builtins, catalog: Catalog) -> bool:
    """Return True if the text of an expression's volatile functions, or of those that they call, has nextval()."""
    return "nextval" in _list_reached_names(root, builtins, catalog)


def may_leave_effects(root: object, builtins: Builtins, catalog: Catalog) -> bool:
    """Return True if that text sets a sequence, sends a notification or uses an advisory lock."""
    return any(map(_LASTING_EFFECT.fullmatch, _list_reached_names(root, builtins, catalog)))


def may_have_effects(root: object, builtins: Builtins, catalog: Catalog) -> bool:
    """Return True if an expression or that text has such effects, calls nextval() or may write."""
    names = _list_reached_names(root, builtins, catalog) | {one.name for one in list_functions(root, builtins)}
    return any(map(_LASTING_EFFECT.fullmatch, names)) or not names.isdisjoint(_WRITE_WORDS)


def may_leave_effects_without_tables(root: object, builtins: Builtins, catalog: Catalog) -> bool:
    """Return True if the text has such effects, and DuckDB can call it because it has no statement on a table."""
    names = _list_reached_names(root, builtins, catalog)
    return any(map(_LASTING_EFFECT.fullmatch, names)) and names.isdisjoint(_TABLE_WORDS)


def _list_reached_names(root: object, builtins: Builtins, catalog: Catalog) -> set[str]:
    code = [one for one in list_functions(root, builtins) if one.is_volatile and one.may_use_tables]
    if not code:
        return set()
    bodies: dict[str, list[str]] = defaultdict(list)
    for (_, kind, _), one in catalog.objects.items():
        if kind == "FUNCTION":
            bodies[one.name] += one.statements[:1]
    return _follow_names({function.name.partition(".")[2] for function in code}, bodies)


def _follow_names(start: set[str], sources: Mapping[str, list[str]]) -> set[str]:
    """Return some names, and all that their definitions use directly or indirectly."""
    names, pending = set(start), set(start)
    while pending:
        found = {name for source in sources.get(pending.pop(), ()) for name in _list_names(source)}
        pending |= found - names
        names |= found
    return names


def _list_names(definition: str) -> set[str]:
    """Return the names in a routine's body, or in any other definition."""
    tokens = list(tokenize(definition))
    if tokens and tokens[-1].kind == "string" and (text := tokens[-1].text).startswith("$"):
        size = text.index("$", 1) + 1
        tokens = list(tokenize(text[size:-size]))
    return {token.name for token in tokens if token.kind in ("word", "quoted")}
