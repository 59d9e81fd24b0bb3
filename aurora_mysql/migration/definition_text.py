"""Reduce the output of SHOW CREATE to what must be equal on both servers. Nothing here does I/O."""

from __future__ import annotations

import re

from aurora_mysql.errors import MySQLError
from aurora_mysql.migration.client import MigrationError
from aurora_mysql.migration.inventory import Program
from aurora_mysql.sql.parse.tokens.lexer import Token, tokenize

_NAME = r"`(?:[^`]|``)*`"
_STRING = r"'(?:[^'\\]|\\.)*'"
FOREIGN_KEY_LINE = re.compile(rf",\n  CONSTRAINT {_NAME} FOREIGN KEY [^\n]*?(?=,?\n)")
#: Storage details, the counter, default actions of foreign keys, and the introducers of the creating session.
_IRRELEVANT = (
    r" ENGINE ?= ?\w+| USING BTREE| AUTO_INCREMENT=\d+| ON (?:DELETE|UPDATE) (?:RESTRICT|NO ACTION)"
    r"|\b_(?:utf8\w*|latin1|ascii)(?=\\?')"
)
_CHECK_NAME = re.compile(rf"^CONSTRAINT {_NAME} (?=CHECK)")
_EXPRESSION = r"(?:CHECK|GENERATED ALWAYS AS|DEFAULT) \(.*\)|\(\(.*\)\)"
_TABLE_COLLATION = re.compile(r"^\) .*? DEFAULT CHARSET=(\w+) COLLATE=(\w+)", re.M)
_EVENT_STATUS = ("ENABLE", "DISABLE", "ON", "SLAVE", "REPLICA")


def _remove_outside_quotes(pattern: str, text: str) -> str:
    return re.sub(rf"({_NAME}|{_STRING})|{pattern}", lambda match: match[1] or "", text)


def split_table(definition: str) -> list[str]:
    """Return the columns in their order, then the keys and constraints in sorted order, and then the options."""
    if match := _TABLE_COLLATION.search(definition):  # a column may or may not repeat these
        definition = _remove_outside_quotes(rf"(?: CHARACTER SET {match[1]})? COLLATE {match[2]}\b", definition)
    body, _, options = _remove_outside_quotes(_IRRELEVANT, definition).partition("\n)")
    lines = [line.strip().removesuffix(",") for line in body.split("\n")[1:]]
    # MariaDB generates other names for checks.
    others = sorted(_CHECK_NAME.sub("", line) for line in lines if not line.startswith("`"))
    return [*(line for line in lines if line.startswith("`")), *others, " ".join(options.split())]


def outline_table(parts: list[str]) -> list[str]:
    """Return the parts without the expressions of checks, generated columns, defaults and functional keys."""
    return [_remove_outside_quotes(_EXPRESSION, part) for part in parts]


def outline_view(view: Program) -> list[str]:
    """Return the words of a view without its columns and its query."""
    words = split_program(view)
    start = words[: words.index("VIEW")] if "VIEW" in words else words
    return start + (words[-3:] if words[-2:] == ["CHECK", "OPTION"] else [])


def tokenize_program(program: Program) -> list[Token]:
    mode = program.settings.get("sql_mode", "")
    try:
        return tokenize(
            program.definition, ansi_quotes="ANSI_QUOTES" in mode, backslash_escapes="NO_BACKSLASH_ESCAPES" not in mode
        )
    except MySQLError as error:
        raise MigrationError(f"{program.kind.lower()} {program} can't be read: {error.message}") from error


def split_program(program: Program) -> list[str]:
    """Return the words of a program, without comments, quotes, its own database and an event's status."""
    words: list[str] = []
    for token in tokenize_program(program):
        if token.text == "." and words[-1] == program.database.upper():
            words.pop()
        elif token.kind == "string":
            if words[-1].startswith("_UTF8"):
                words.pop()
            words.append(repr(token.value))
        else:
            words.append(str(token.value).upper() if token.kind in ("ident", "uservar") else token.upper)
    _remove_clause(words, words.index(program.kind) + 1 if program.kind in words else 0, "IF", "NOT", "EXISTS")
    _remove_clause(words, len(words) - 1, ";")
    _remove_clause(words, 1, "OR", "REPLACE")
    if program.kind == "EVENT" and "PRESERVE" in words:
        at = words.index("PRESERVE") + 1
        while words[at] in _EVENT_STATUS:
            del words[at]
    if program.kind == "TRIGGER" and "EACH" in words:
        at = words.index("EACH") + 2
        if words[at] in ("FOLLOWS", "PRECEDES"):
            del words[at : at + 2]
    return words


def _remove_clause(words: list[str], at: int, *clause: str) -> None:
    if words[at : at + len(clause)] == list(clause):
        del words[at : at + len(clause)]


def list_trigger_order(programs: list[Program]) -> dict[tuple[str, ...], list[str]]:
    """Return the names of the triggers that fire together, in the order of `programs`."""
    groups: dict[tuple[str, ...], list[str]] = {}
    for program in programs:
        words = split_program(program) if program.kind == "TRIGGER" else []
        if "EACH" in words:
            at = words.index("EACH") - 1  # BEFORE INSERT ON t FOR EACH ROW
            groups.setdefault((program.database, *words[at - 4 : at]), []).append(str(program))
    return groups
