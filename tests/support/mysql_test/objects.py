"""Track a test's tables, views, routines, prepared statements and user variables, and which of them have diverged.

A statement counts as using an object if it contains the object's name, without regard to the database.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from tests.support.mysql_test.statements import find_verb, mask, unwrap_prepare

_IDENTIFIER = r"(?:`[^`]+`|[\w$\x80-\xff]+)"
_NAME = rf"{_IDENTIFIER}(?:\.{_IDENTIFIER})?"
_DDL = re.compile(
    r"\s*(?:(?:create|alter|drop|rename|deallocate)\b[^(]*?\b)??"
    r"(table|view|function|procedure|trigger|database|schema|prepare|on)s?\b\s*"
    rf"(?:if\s+(?:not\s+)?exists\s+)?({_NAME}(?:\s*,\s*{_NAME})*)",
    re.I,
)


@dataclass
class Definition:
    """`name` is spelled as in the test. `uses` has the names that a use of the object can read or change."""

    kind: str
    name: str
    sql: str
    uses: set[str]


def normalize(name: str) -> str:
    return name.rpartition(".")[2].strip("`").lower()


def find_targets(sql: str) -> tuple[str, list[str]]:
    """Return the kind and the names of the objects that a DDL statement or a PREPARE changes."""
    ddl = _DDL.match(mask(sql))
    if ddl is None or find_verb(sql) == "table":
        return "", []
    return "index" if ddl[1].lower() == "on" else ddl[1].lower(), re.findall(_NAME, ddl[2])


def _find_names(code: str) -> set[str]:
    return {normalize(name) for name in re.findall(f"@*{_IDENTIFIER}", code)}


class Objects:
    """`diverged` names the objects whose definition or value differs, and `different_rows` the tables whose rows do."""

    def __init__(self) -> None:
        self._definitions: dict[str, Definition] = {}
        self.diverged: set[str] = set()
        self.different_rows: set[str] = set()

    def find_used(self, sql: str) -> list[Definition]:
        """Return the objects that `sql` uses, also through views, routines, triggers and foreign keys."""
        return [self._definitions[name] for name in sorted(self._expand(sql)) if name in self._definitions]

    def uses_diverged(self, sql: str) -> bool:
        return bool(self._expand(sql) & (self.diverged | self.different_rows))

    def resolve_execute(self, sql: str) -> str:
        """Return the prepared text of an EXECUTE, and any other statement as it is."""
        execute = re.match(rf"execute\s+({_NAME})", sql, re.I)
        prepared = self._definitions.get(normalize(execute[1])) if execute else None
        return unwrap_prepare(prepared.sql) if prepared else sql

    def _expand(self, sql: str) -> set[str]:
        names = _find_names(re.sub(r"(?i)^(?:set\s+@\w+|prepare\s+\w+)", "", mask(unwrap_prepare(sql))))
        pending = list(names)
        while pending:
            if definition := self._definitions.get(pending.pop()):
                pending += definition.uses - names
                names |= definition.uses
        return names

    def mark_diverged(self, sql: str) -> None:
        """Record that the objects which `sql` defines now differ between the servers."""
        self.diverged.update(map(normalize, find_targets(sql)[1] + [new for _, new in _find_renames(sql)]))

    def record_assignments(self, sql: str, *, equal: bool) -> None:
        """Record whether both servers have the same values in the user variables that `sql` assigns."""
        pattern = r"@+\w+(?=\s*:?=)" if find_verb(sql) == "set" else r"@\w+(?=\s*:=)|\binto(?:[\s,]*@\w+)+"
        names = set(re.findall(r"(?<!@)@\w+", " ".join(re.findall(pattern, mask(sql).lower()))))
        self.diverged = self.diverged - names if equal else self.diverged | names

    def record_success(self, sql: str) -> None:
        """Update the definitions after MySQL has run `sql`."""
        verb, (kind, names) = find_verb(sql), find_targets(sql)
        if not names or kind == "index":
            return
        key, code = normalize(names[0]), mask(unwrap_prepare(sql))
        if verb in ("drop", "deallocate"):
            for name in names:
                self._forget(normalize(name))
            return
        unchanged = verb == "create" and key in self._definitions and re.search(r"(?i)\bif\s+not\s+exists\b", code)
        if (verb in ("create", "prepare") or kind == "view") and not unchanged:
            self._forget(key)
            self._definitions[key] = Definition(kind, names[0], sql, set() if kind == "table" else _find_names(code))
        for parent in re.findall(rf"(?i)\b{'on' if kind == 'trigger' else 'references'}\s+({_NAME})", code):
            if definition := self._definitions.get(normalize(parent)):
                definition.uses.add(key)
        for old, new in _find_renames(sql):
            if definition := self._definitions.pop(normalize(old), None):
                definition.name = new
                self._definitions[normalize(new)] = definition
            for marked in (self.diverged, self.different_rows):
                if normalize(old) in marked:
                    marked.remove(normalize(old))
                    marked.add(normalize(new))

    def _forget(self, key: str) -> None:
        self._definitions.pop(key, None)
        self.diverged.discard(key)
        self.different_rows.discard(key)


def _find_renames(sql: str) -> list[tuple[str, str]]:
    if find_verb(sql) == "rename":
        return re.findall(rf"(?i)({_NAME})\s+to\s+({_NAME})", mask(sql))
    alter = rf"(?is)^alter\s+table\s+({_NAME}).*?\brename\s+(?!(?:column|index|key)\b)(?:(?:to|as)\s+)?({_NAME})"
    return re.findall(alter, mask(sql))
