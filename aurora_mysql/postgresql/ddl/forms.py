"""Accept only those schema statements whose whole effect the mirror's catalog shows."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field

from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.lexer import Token

# The patterns match outlines, in which a space follows each token.
_NAME = r"\S+ (?:\. \S+ )*"
_ALTER_TABLE = re.compile(rf"ALTER TABLE (IF EXISTS )?(ONLY )?{_NAME}")
_ALTER_COLUMN = re.compile(r"ALTER (COLUMN )?\S+ ")
_ADD_COLUMN = re.compile(r"ADD (COLUMN )?(IF NOT EXISTS )?\S+ ")
_COLUMN_ACTION = re.compile(
    r"(SET|DROP) (DEFAULT|NOT NULL) |(SET DATA )?TYPE |(ADD|SET) GENERATED |DROP IDENTITY |RESTART "
)
_OBJECT = "(?:SCHEMA|EXTENSION|TYPE|DOMAIN|SEQUENCE|FUNCTION|VIEW)"
_OTHER_STATEMENT = re.compile(
    rf"CREATE ((UNLOGGED )?TABLE|(UNIQUE )?INDEX|(UNLOGGED )?SEQUENCE|EXTENSION|DOMAIN) "
    rf"|CREATE (OR REPLACE )?((RECURSIVE )?VIEW|FUNCTION|TRIGGER) |CREATE TYPE {_NAME}AS ENUM "
    rf"|CREATE SCHEMA (IF NOT EXISTS )?\S+ (AUTHORIZATION \S+ )?$"
    rf"|DROP (TABLE|INDEX|TRIGGER|{_OBJECT}) |COMMENT ON (TABLE|COLUMN|INDEX|{_OBJECT}) "
    rf"|ALTER (INDEX|TRIGGER) (IF EXISTS )?{_NAME}(ON {_NAME})?RENAME "
    rf"|ALTER SEQUENCE |ALTER TYPE {_NAME}(ADD|RENAME) VALUE "
    rf"|ALTER {_OBJECT} .*(RENAME TO|SET SCHEMA|OWNER TO) \S+ $"
)
_CREATE_TABLE = re.compile("CREATE (UNLOGGED )?TABLE ")
_WITH_DATA = re.compile("WITH (NO )?DATA $")
_HINTS = {
    "MATERIALIZED": "Use CREATE TABLE AS.",
    "TYPE": "Only enums are available.",
    **dict.fromkeys(("USER", "ROLE"), "Use the MySQL endpoint; the result applies here too."),
}


@dataclass
class Form:
    """A statement to try in the mirror. `cast_columns` change their type with an explicit cast, which truncates."""

    sql: str
    restarts_sequence: bool = False
    cast_columns: set[str] = field(default_factory=set)
    text_cast_columns: set[str] = field(default_factory=set)
    #: The table of ALTER TABLE, and the columns whose defaults it sets or drops. The mirror may not show the old ones.
    table_name: str = ""
    default_columns: set[str] = field(default_factory=set)
    #: The query whose rows CREATE TABLE AS inserts.
    query: str = ""
    may_rename: bool = False
    is_concurrent: bool = False
    drops_on_commit: bool = False


def check_form(sql: str, tokens: Sequence[Token], role: str) -> Form:
    """Raise 0A000 for an unsupported form of statement."""
    outline, form = write_outline(tokens), Form(sql)
    # The mirror's error would show who has recently connected.
    if match := re.match(r"(ALTER .* OWNER TO|CREATE SCHEMA .*AUTHORIZATION) \S+ ", outline):
        _check_owner(tokens[match[0].count(" ") - 1], role)
    if match := _ALTER_TABLE.match(outline):
        table, *actions = tokens[match[0].count(" ") - 1 :]
        form.table_name = table.name
        _check_actions(form, _split(actions, ","), role)
    elif not _OTHER_STATEMENT.match(outline):
        words = outline.replace("OR REPLACE ", "").split()
        size = 3 if words[1] in ("ON", "TEMP", "TEMPORARY", "UNLOGGED", "MATERIALIZED", "FOREIGN") else 2
        raise unsupported(
            " ".join(words[:size]), _HINTS.get(words[1], "docs/develop/postgresql.md lists the supported DDL.")
        )
    elif _CREATE_TABLE.match(outline) and len(parts := _split(tokens, "AS")) > 1:
        option = _WITH_DATA.search(outline)
        end = tokens[-1 - (option[0].count(" ") if option else 0)].end
        form.sql = f"{sql[:end]} WITH NO DATA"
        form.query = "" if option and option[1] else sql[tokens[len(parts[0]) + 1].start : end]
    elif outline.startswith("ALTER "):
        form.may_rename = bool(re.search(" (RENAME TO|SET SCHEMA) ", outline)) and not outline.startswith("ALTER INDEX")
        form.restarts_sequence = bool(re.match(rf"ALTER SEQUENCE (IF EXISTS )?{_NAME}.*RESTART ", outline))
        form.restarts_sequence &= not form.may_rename
    elif word := next((token for token in tokens[:4] if token.keyword == "CONCURRENTLY"), None):
        form.sql = sql[: word.start] + " " * len(word.text) + sql[word.end :]  # the trial is a transaction
        form.is_concurrent = True
    return form


def _check_owner(name: Token, role: str) -> None:
    if name.name not in (role, "current_user", "session_user", "current_role"):
        raise unsupported("changing the owner of an object", "Objects have no owners. Use pg_dump --no-owner.")


def write_outline(tokens: Sequence[Token]) -> str:
    """Return the keywords, symbols and kinds of the tokens, each followed by a space."""
    return "".join(f"{token.keyword if token.kind in ('word', 'symbol') else token.kind} " for token in tokens)


def _split(tokens: Sequence[Token], separator: str) -> list[list[Token]]:
    """Split at each `separator` that is outside parentheses and brackets."""
    parts: list[list[Token]] = [[]]
    depth = 0
    for token in tokens:
        depth += (token.text in ("(", "[")) - (token.text in (")", "]"))
        if token.keyword == separator and not depth:
            parts.append([])
        else:
            parts[-1].append(token)
    return parts


def _check_actions(form: Form, actions: Sequence[Sequence[Token]], role: str) -> None:
    added, altered = set(), set()
    for action in actions:
        outline = write_outline(action)
        if match := _ADD_COLUMN.match(outline):
            added.add(action[match[0].count(" ") - 1].name)
        elif (match := _ALTER_COLUMN.match(outline)) and _COLUMN_ACTION.match(outline, match.end()):
            column, *rest = action[match[0].count(" ") - 1 :]
            altered.add(column.name)
            _check_column_action(form, column.name, rest)
        elif outline.startswith("OWNER TO "):
            _check_owner(action[2], role)
        elif not outline.startswith(("DROP ", "RENAME ", "VALIDATE ", "SET SCHEMA ", "ALTER CONSTRAINT ")):
            raise unsupported(f"ALTER TABLE ... {form.sql[action[0].start : action[-1].end]}")
    if form.restarts_sequence and len(actions) > 1:
        raise unsupported("RESTART together with other changes", "Use two statements.")
    if added & altered:  # the existing rows would need a default that the catalog no longer shows
        raise unsupported("adding and altering a column in one statement", "Use two statements.")


def _check_column_action(form: Form, column: str, action: Sequence[Token]) -> None:
    form.restarts_sequence |= len(_split(action, "RESTART")) > 1
    if write_outline(action[1:2]) == "DEFAULT ":
        form.default_columns.add(column)
    declaration, *using = ([token.name for token in part] for part in _split(action, "USING"))
    while using and using[0][0] == "(" and using[0][-1] == ")":
        using[0] = using[0][1:-1]
    if using and using[0] != [column]:
        type_name = declaration[declaration.index("type") + 1 :]
        casts = [[column, *via, ":", ":", *type_name] for via in ((), (":", ":", "text"))]
        if using[0] not in (*casts, ["cast", "(", column, "as", *type_name, ")"]):
            raise unsupported("USING with more than a cast to the new type", "Add a column and fill it with UPDATE.")
        if using[0] == casts[1]:
            form.text_cast_columns.add(column)
        form.cast_columns.add(column)
