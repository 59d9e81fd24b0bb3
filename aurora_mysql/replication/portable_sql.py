"""Rewrites a logged statement so that both MySQL 8.0 and 8.4 accept it, and restores it for a cluster.

Where no spelling suits both versions, the text has both. MySQL 8.4 runs the version comment, in which ``#`` hides the
rest of the line. MySQL 8.0 skips both version comments, and runs the text between them::

    /*!80200 #old*/SHOW SLAVE HOSTS/*!99999
    SHOW REPLICAS*/

The word after ``#`` says which spelling the client has written. The spelling for 8.4 comes last because MySQL stores
the ``#`` comment in a program's body. At the end of the body, it would hide the delimiter that mysqldump appends.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from aurora_mysql.sql.parse.tokens.lexer import Token, tokenize

_RESERVED_IN_84 = frozenset(("MANUAL", "PARALLEL", "QUALIFY", "TABLESAMPLE"))
#: Stored programs can contain these statements. Each has its spelling in the other version.
_REMOVED_STATEMENTS = {
    "FLUSH HOSTS": "TRUNCATE performance_schema.host_cache",
    "RESET MASTER": "RESET BINARY LOGS AND GTIDS",
    "RESET SLAVE": "RESET REPLICA",
    "SHOW MASTER LOGS": "SHOW BINARY LOGS",
    "SHOW MASTER STATUS": "SHOW BINARY LOG STATUS",
    "SHOW SLAVE HOSTS": "SHOW REPLICAS",
    "SHOW SLAVE STATUS": "SHOW REPLICA STATUS",
    "START SLAVE": "START REPLICA",
}
_ADDED_STATEMENTS = {"RESET BINARY LOGS AND GTIDS": "RESET MASTER", "SHOW BINARY LOG STATUS": "SHOW MASTER STATUS"}
_STATEMENTS = [statement.split() for statement in (*_REMOVED_STATEMENTS, *_ADDED_STATEMENTS)]
_BEFORE_STATEMENT = frozenset((";", ")", "BEGIN", "DO", "THEN", "ELSE", "LOOP", "REPEAT"))
_ADDED_PRIVILEGES = frozenset(
    ("ALLOW_NONEXISTENT_DEFINER", "FLUSH_PRIVILEGES", "OPTIMIZE_LOCAL_TABLE", "SET_ANY_DEFINER", "TRANSACTION_GTID_TAG")
)
_GRANT_OPTION = "WITH GRANT OPTION"
_FOR_84 = {**_REMOVED_STATEMENTS, "SET_USER_ID": "SET_ANY_DEFINER, ALLOW_NONEXISTENT_DEFINER"}
_FOR_80 = {**_ADDED_STATEMENTS, **dict.fromkeys(_ADDED_PRIVILEGES, "USAGE"), _GRANT_OPTION: ""}
_SOURCE_OPTION = re.compile(r"MASTER_LOG_(FILE|POS)")
#: MySQL reads a reserved word as a name directly after a dot, or directly before a dot and an unquoted name.
_NAME_PART = re.compile(r"(?<=\.)|\w+\.[\w$]")
_ALTERNATIVES = re.compile(r"/\*!80200 #(old|new)\*/([\w ]*)/\*!99999\n([\w ,.`]+)\*/")
#: The index of a first token, the number of tokens, and the text that replaces them.
_Edit = tuple[int, int, str]


def make_portable(sql: str, *, stores_text: bool, backslash_escapes: bool = True) -> str:
    """Return the text to log. `stores_text` says that the statement defines a view or a stored program."""
    tokens = tokenize(sql, backslash_escapes=backslash_escapes)
    words = [token.upper if token.kind in ("word", "op") else "" for token in tokens]
    edits = list(_quote_reserved(sql, tokens, words, stores_text))
    if words[0] in ("GRANT", "REVOKE"):
        edits += _adapt_privileges(tokens, words)
    elif stores_text:
        edits += _adapt_program(tokens, words)
    parts: list[str] = []
    end = 0
    for first, count, text in sorted(edits):
        parts += sql[end : tokens[first].start], text
        end = tokens[first + count - 1].end
    return "".join((*parts, sql[end:]))


def restore_original(sql: str) -> str:
    """Return the spellings that the client has written. Other comments stay, so none can hide SQL from the source."""

    def restore(match: re.Match[str]) -> str:
        written = match[3] if match[1] == "new" else match[2]
        return written if _format_alternatives(written) == match[0] else match[0]

    return _ALTERNATIVES.sub(restore, sql)


def _format_alternatives(written: str) -> str:
    upper = written.upper()
    if upper in _FOR_80:
        return f"/*!80200 #new*/{_FOR_80[upper]}/*!99999\n{written}*/"
    if upper in _RESERVED_IN_84:
        new = f"`{written}`"
    elif _SOURCE_OPTION.fullmatch(upper):
        new = upper.replace("MASTER_", "SOURCE_")
    else:
        new = _FOR_84.get(upper, written)
    return f"/*!80200 #old*/{written}/*!99999\n{new}*/"


def _offer_both(tokens: Sequence[Token], first: int, count: int = 1) -> _Edit:
    return first, count, _format_alternatives(" ".join(token.text for token in tokens[first : first + count]))


def _quote_reserved(sql: str, tokens: Sequence[Token], words: list[str], stores_text: bool) -> Iterator[_Edit]:
    for at, word in enumerate(words):
        if word not in _RESERVED_IN_84 or _NAME_PART.match(sql, tokens[at].start):
            continue
        if words[at + 1 : at + 2] != ["UPDATE"]:  # MANUAL UPDATE is an option of a histogram.
            # In a query, quotes would also change the names of the result's columns.
            yield _offer_both(tokens, at) if stores_text else (at, 1, f"`{tokens[at].text}`")


def _adapt_privileges(tokens: Sequence[Token], words: list[str]) -> Iterator[_Edit]:
    end = words.index("ON") if "ON" in words else 0
    if words[end + 1 : end + 4] != ["*", ".", "*"]:
        return
    yield from (_offer_both(tokens, at) for at in range(end) if words[at] in (*_ADDED_PRIVILEGES, "SET_USER_ID"))
    listed = set(words[1:end]) - {",", "USAGE"}
    # After USAGE alone, the option would let the account grant all its static privileges.
    if listed and listed <= _ADDED_PRIVILEGES:
        option = _GRANT_OPTION.split()
        yield from (_offer_both(tokens, at, 3) for at in range(end, len(words)) if words[at : at + 3] == option)


def _adapt_program(tokens: Sequence[Token], words: list[str]) -> Iterator[_Edit]:
    has_source_options = False
    for at, word in enumerate(words):
        if word == ";":
            has_source_options = False
        elif word == "REPLICA" and words[at - 2 : at] == ["DISABLE", "ON"]:
            yield at, 1, "SLAVE"
        elif has_source_options and _SOURCE_OPTION.fullmatch(word):
            yield _offer_both(tokens, at)
        elif word == "SHOW" or words[at - 1] in _BEFORE_STATEMENT:  # The other verbs can be names.
            for statement in _STATEMENTS:
                if words[at : at + len(statement)] == statement:
                    has_source_options = word == "START"
                    yield _offer_both(tokens, at, len(statement))
