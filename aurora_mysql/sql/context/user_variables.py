"""Keeps a session's user variables equal in Python and in the core (`core/native/src/context/session_values.rs`)."""

from __future__ import annotations

from collections.abc import ItemsView, Iterator, MutableMapping
from decimal import Decimal

from aurora_mysql.core import _native
from aurora_mysql.sql.result import CollatedText, Value, add_collation

_NATIVE_TYPES = frozenset((type(None), int, float, Decimal, str, CollatedText, bytes))
#: The core keeps no longer string, so encoding one for it would be in vain.
_MAX_NATIVE_LENGTH = 64 << 10


def is_native_name(name: str) -> bool:
    """Return True if the core may use a variable of this name, which then is valid UTF-8."""
    return name.isprintable()


class UserVariables(MutableMapping[str, Value]):
    """Maps lower-case names to values. A value stays the same object until it is assigned."""

    __slots__ = ("_values", "native")

    def __init__(self, native: _native.SessionValues) -> None:
        self.native = native
        self._values: dict[str, Value] = {}

    def _fetch(self) -> dict[str, Value]:
        for name, value, collation in self.native.take_changes():
            self._values[name] = add_collation(value, collation)
        return self._values

    def __getitem__(self, name: str) -> Value:
        return self._fetch()[name]

    def __setitem__(self, name: str, value: Value) -> None:
        self._values[name] = value
        if not is_native_name(name):
            return
        if type(value) not in _NATIVE_TYPES or (isinstance(value, str | bytes) and len(value) > _MAX_NATIVE_LENGTH):
            self.native.hide(name)
        else:
            self.native.set(name, value, value.collation if isinstance(value, CollatedText) else None)

    def __delitem__(self, name: str) -> None:
        del self._fetch()[name]
        if is_native_name(name):
            self.native.remove(name)

    def __iter__(self) -> Iterator[str]:
        return iter(self._fetch())

    def __len__(self) -> int:
        return len(self._fetch())

    def items(self) -> ItemsView[str, Value]:
        return self._fetch().items()

    def clear(self) -> None:
        for name in list(self):
            del self[name]

    def copy(self) -> dict[str, Value]:
        return self._fetch().copy()

    def restore(self, values: dict[str, Value]) -> None:
        """Go back to the result of :meth:`copy`."""
        self.clear()
        self.update(values)
