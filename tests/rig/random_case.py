"""Rewrite the database names, table names and aliases of a script in random case, without the product's parser.

A word that is such a name anywhere in the script changes everywhere outside strings. That may include a column or a
keyword with the same spelling, whose case doesn't matter either.
"""

from __future__ import annotations

import random
import re
from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from tests.rig.observation import Observation

_UNCHANGED = r"""'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|/\*(?![!+]).*?\*/|@+[\w.$]+|\{file\}"""
_NAME = r"`[^`]+`|(?<![\w$])[^\W\d][\w$]*"
#: SHOW GRANTS sorts these columns by their spelling.
_GRANTED_COLUMNS = r"\([\w, ]+\)(?= ON mysql\.)"
_TOKEN = re.compile(rf"{_UNCHANGED}|{_GRANTED_COLUMNS}|(?P<name>{_NAME})", re.DOTALL)
#: The name of a trigger or event follows. It is case-sensitive, even if a table has the same name.
_BEFORE_PROGRAM = re.compile(r"(?:(?:TRIGGER|EVENT|EVENT \S+ RENAME TO) (?:IF (?:NOT )?EXISTS )?)(?:\w+\.)?\Z")
_BEFORE_NAME = r"TABLE|VIEW|DATABASE|SCHEMA|USE|JOIN|REFERENCES|RENAME(?: TABLE \S+)? TO|WITH(?: RECURSIVE)?"
#: Each group captures a name: after a keyword, before a dot, or after a system database.
_DEFINITIONS = re.compile(
    rf"{_UNCHANGED}|\b(?:{_BEFORE_NAME})\s+(?:IF (?:NOT )?EXISTS\s+)?(?:({_NAME})\.)?({_NAME})"
    rf"|\b(mysql|sys|information_schema|performance_schema)\.({_NAME})|({_NAME})\.",
    re.DOTALL | re.IGNORECASE,
)
_WORD = re.compile(r"[\w$]+")


class CaseRandomizer:
    """Rewrites the statements of one script. `changed` counts those of the `total` that got another text."""

    def __init__(self, script: Iterable[str], seed: str) -> None:
        self._random = random.Random(seed)
        #: The first spelling of each name, by its lower-case form.
        self._names: dict[str, str] = {}
        self.total = 0
        self.changed = 0
        for sql in script:
            for match in _DEFINITIONS.finditer(sql):
                for name in filter(None, match.groups()):
                    self._names.setdefault(name.strip("`").lower(), name.strip("`"))

    def rewrite(self, sql: str) -> str:
        rewritten = _TOKEN.sub(partial(self._rewrite_token, 0.5), sql)
        if rewritten == sql:  # This is likely if the only name has one letter.
            rewritten = _TOKEN.sub(partial(self._rewrite_token, 1), sql)
        self.total += 1
        self.changed += rewritten != sql
        return rewritten

    def _rewrite_token(self, share: float, token: re.Match[str]) -> str:
        if not token["name"] or token["name"].strip("`").lower() not in self._names:
            return token[0]
        is_qualifier = token.string.startswith(".", token.end())
        if not is_qualifier and _BEFORE_PROGRAM.search(token.string, max(0, token.start() - 100), token.start()):
            return token[0]
        return "".join(
            char.swapcase() if char.isascii() and self._random.random() < share else char for char in token[0]
        )

    def restore(self, text: str) -> str:
        """Return `text` with each name in its first spelling."""
        return self._names.get(text.lower()) or _WORD.sub(lambda word: self._names.get(word[0].lower(), word[0]), text)

    def restore_answer(self, answer: Observation, expected: Observation) -> Observation:
        """Return `answer` with its names spelled as in `expected`, or else as in the script."""
        texts = [text for row in (*expected.rows, *(expected.columns or ())) for text in row if isinstance(text, str)]
        unchanged = set(texts)
        spellings = {self.restore(text): text for text in texts}

        def restore_value(value: object) -> object:
            if not isinstance(value, str) or value in unchanged:
                return value
            restored = self.restore(value)
            return spellings.get(restored, restored)

        rows = [list(map(restore_value, row)) for row in answer.rows]
        columns = answer.columns and [list(map(restore_value, column)) for column in answer.columns]
        for column, other in zip(columns or (), expected.columns or (), strict=False):
            if self.restore(column[0]) == self.restore(other[0]):
                column[0] = other[0]
        return replace(answer, rows=rows, columns=columns)
