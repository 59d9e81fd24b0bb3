"""Keep the parameters and the body of a routine or trigger as the client wrote them.

A program runs from text in which the sql_mode's syntax, such as ``||``, has been replaced. If that changed any token,
the written text follows it in a comment. Instances of an earlier release skip the comment, but would fail on a new
field of the catalog.
"""

from __future__ import annotations

import re

from aurora_mysql.sql.parse.tokens.lexer import TokenCursor, tokenize
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.routines.program import find_body_end

_MARK = " /* as written: "
_MARKED = re.compile(rf"{re.escape(_MARK)}([0-9a-f]*) \*/\Z")
#: A dump puts the delimiter after the body, where a line comment would hide it.
_BLOCK_COMMENTS = re.compile(r"(?:\s*+/\*.*?\*/)*+", re.DOTALL)


def shown_text(stored: str) -> str:
    """Return the stored parameters or body as clients see them."""
    marked = _MARKED.search(stored)
    return stored if marked is None else bytes.fromhex(marked[1]).decode()


class WrittenText:
    """Finds the parts of a CREATE statement in its written text. Both have the same tokens before the body."""

    def __init__(self, cur: TokenCursor, written: str, mode: SqlMode) -> None:
        self._cur, self._written = cur, written
        self._tokens = tokenize(
            written,
            ansi_quotes=SqlMode.ANSI_QUOTES in mode,
            backslash_escapes=SqlMode.NO_BACKSLASH_ESCAPES not in mode,
        )

    def read_parameters(self) -> str:
        """Consume the parameter list, and return the text to store for what is inside its parentheses."""
        start = self._cur.position
        self._cur.skip_parentheses()
        end = self._cur.position - 1
        if end >= len(self._tokens):  # an invalid list, such as one with ||
            return self._cur.text_between(start + 1, end)
        written = self._written[self._tokens[start].end : self._tokens[end].start]
        return self._choose(self._cur.text_between(start + 1, end), written, slice(start + 1, end))

    def keep_body(self, body: str) -> str:
        """Return the text to store for `body`, which starts at the cursor."""
        start, end = self._cur.position, find_body_end(self._tokens)
        if start >= end:
            return body
        comments = _BLOCK_COMMENTS.match(self._written, self._tokens[end - 1].end)
        assert comments is not None
        written = self._written[self._tokens[start].start : comments.end()]
        return self._choose(body, written, slice(start, None))

    def _choose(self, executed: str, written: str, span: slice) -> str:
        """Return the text to store for the tokens in `span`."""
        is_unchanged = [t.text for t in self._cur.tokens[span]] == [t.text for t in self._tokens[span]]
        # A client's own mark must not end the stored text, because it would show other code than what runs.
        if is_unchanged and _MARKED.search(written) is None:
            return written
        return f"{executed}{_MARK}{written.encode().hex()} */"
