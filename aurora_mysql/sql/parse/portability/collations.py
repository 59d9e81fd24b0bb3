"""Find the COLLATE clauses that name one of MariaDB's uca1400 collations."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from aurora_mysql.catalog.collations.mariadb import describe_replacement, find_nearest
from aurora_mysql.sql.parse.tokens.lexer import tokenize

#: A test of a statement's text for this part of the names saves a pass over its tokens.
_NAME_PART = "1400_"
_MAX_NAME_CHARS = 66


def _find_names(tokens: Sequence[str]) -> Iterator[tuple[int, str]]:
    """Yield the position and the unquoted name of each COLLATE clause that may have such a collation."""
    for at, token in enumerate(tokens):
        if at > 1 and len(token) <= _MAX_NAME_CHARS and _NAME_PART in token:
            keyword = at - 2 if tokens[at - 1] == "=" else at - 1
            if tokens[keyword].upper() == "COLLATE" and tokens[keyword - 1] != ".":
                yield at, token.strip("`'\"")


def describe_replacements(text: str, tokens: Sequence[str]) -> list[str]:
    """Return one warning for each such collation in a statement."""
    if _NAME_PART not in text:
        return []
    return list(dict.fromkeys(filter(None, (describe_replacement(name) for _, name in _find_names(tokens)))))


def replace_collations(text: str, *, backslash_escapes: bool) -> str:
    """Return a statement with the nearest collations in place of MariaDB's."""
    if _NAME_PART not in text:
        return text
    tokens = tokenize(text, backslash_escapes=backslash_escapes)
    for at, name in reversed(list(_find_names([token.text for token in tokens]))):
        if (nearest := find_nearest(name)) is not None:
            text = f"{text[: tokens[at].start]}`{nearest}`{text[tokens[at].end :]}"
    return text
