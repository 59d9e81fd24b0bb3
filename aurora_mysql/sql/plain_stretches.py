"""Long stretches of a text that have nothing but words, small integers and plain signs, cut into pieces at once: a
look at each piece takes ten times as long."""

from __future__ import annotations

import re

#: A shorter one is read piece by piece, and a longer one in several steps, since others wait meanwhile.
SHORTEST_CHARS, _LONGEST_CHARS = 200, 1 << 15

_PLAIN = re.compile(rf"[A-Za-z0-9_ \t\r\n,()<>=+]{{0,{_LONGEST_CHARS}}}")
#: What may only look like a small integer, and a list that :mod:`.literal_runs` may take.
_OTHER = re.compile(r"[0-9](?:[A-Za-z_]|[0-9]{18})")
_LIST = re.compile(r"\((?:(?<=[Nn] \()|(?<=[Nn]\())[0-9]")
_PIECE = re.compile(r"\w+|[(),]|<=>|<<|>>|<=|>=|<>|\S", re.ASCII)


def plain_stretch(sql: str, at: int) -> tuple[list[str], int]:
    """The pieces from `at` on, where one begins, and where they end; none if they are few, and how far that holds."""
    plain = _PLAIN.match(sql, at)
    assert plain is not None
    end = plain.end()
    for pattern in (_OTHER, _LIST):
        if end - at >= SHORTEST_CHARS and (other := pattern.search(sql, at, end)) is not None:
            end = other.start()
    # The last piece may go on behind the stretch.
    cut = max(sql.rfind(" ", at, end), sql.rfind(",", at, end))
    return (_PIECE.findall(sql, at, cut), cut) if cut - at >= SHORTEST_CHARS else ([], end)
