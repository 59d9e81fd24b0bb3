"""Find the functions that use no table, sequence or setting, although they are volatile, which is the default."""

from __future__ import annotations

import re
from weakref import WeakKeyDictionary

from aurora_mysql.postgresql.code.routines import define_routine, define_trigger_function, read_routine
from aurora_mysql.postgresql.lexer import tokenize
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.translate.call_counts import has_effects

_REQUEST = re.compile(r"mirror_(?:run|call)\(")
_STATEFUL_WORDS = ("nextval", "currval", "lastval", "set", "reset", "execute", "call", "notice", "info", "warning")


class _Functions:
    """The users' functions of one schema, by their names without a schema. Overloads count as one function."""

    def __init__(self, schema: MirrorSchema, builtins: Builtins) -> None:
        effects = (one.name for one in builtins.functions.values() if has_effects(one))
        self._stateful = frozenset([*_STATEFUL_WORDS, *effects])
        self._code = {one.name.partition(".")[2] for one in schema.added.functions.values() if one.may_use_tables}
        self._definitions: dict[str, list[tuple[str, str]]] = {}
        for (_, kind, identity), stored in schema.catalog.objects.items():
            if kind == "FUNCTION":
                self._definitions.setdefault(stored.name, []).append((stored.statements[0], identity))
        self._known: dict[str, bool] = {}

    def is_self_contained(self, name: str) -> bool:
        if name not in self._known:
            self._known[name] = False  # for a recursive call
            definitions = self._definitions.get(name, ())
            self._known[name] = bool(definitions) and all(self._check(*one) for one in definitions)
        return self._known[name]

    def _check(self, definition: str, identity: str) -> bool:
        routine = read_routine(definition)
        if routine.body is None or routine.language not in ("sql", "plpgsql"):
            return False
        if routine.is_trigger:
            rewritten = define_trigger_function(definition, routine.qualified_name, ())
        else:
            rewritten = define_routine(definition, identity, (), (), is_own=False)
        if _REQUEST.search(rewritten):
            return False
        words = {token.name for token in tokenize(routine.body)}
        return words.isdisjoint(self._stateful) and all(map(self.is_self_contained, words & self._code))


_BY_SCHEMA: WeakKeyDictionary[MirrorSchema, _Functions] = WeakKeyDictionary()


def is_self_contained(schema: MirrorSchema, builtins: Builtins, name: str) -> bool:
    """Return True if nothing can tell when, or how often, the users' functions with this name are called."""
    if schema not in _BY_SCHEMA:
        _BY_SCHEMA[schema] = _Functions(schema, builtins)
    return _BY_SCHEMA[schema].is_self_contained(name)
