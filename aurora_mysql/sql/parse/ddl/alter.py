"""Parse ALTER TABLE into a list of actions."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.parse.ddl.columns import (
    parse_charset_name,
    parse_column,
    parse_default_value,
    parse_enclosed_list,
)
from aurora_mysql.sql.parse.ddl.nodes import CheckSpec, ColumnSpec, ForeignKeySpec, KeySpec
from aurora_mysql.sql.parse.ddl.partitions import PartitionAction, parse_partition_action
from aurora_mysql.sql.parse.ddl.tables import parse_key_or_constraint, parse_table_options
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor

#: NOCOPY is a MariaDB extension.
_ALGORITHM_AND_LOCK_VALUES = {
    "ALGORITHM": ("INSTANT", "INPLACE", "COPY", "NOCOPY"),
    "LOCK": ("NONE", "SHARED", "EXCLUSIVE"),
}


@dataclass
class AlterAction:
    """One action of an ALTER TABLE. `kind` determines which other fields are used."""

    kind: str
    name: str = ""
    new_name: str = ""
    column: ColumnSpec | None = None
    key: KeySpec | None = None
    foreign_key: ForeignKeySpec | None = None
    check: CheckSpec | None = None
    target: tuple[str, str] = ("", "")
    default: str = ""
    default_kind: str = ""
    flag: bool = True
    charset: str | None = None
    collation: str | None = None


@dataclass
class AlterSpec:
    database: str
    name: str
    actions: list[AlterAction] = field(default_factory=list)
    options: dict[str, str] = field(default_factory=dict)
    #: ENABLE or DISABLE if the statement has that clause for KEYS.
    keys_switch: str = ""
    #: Rebuild the table even if no action requires it (FORCE).
    force_rebuild: bool = False
    partitions: PartitionAction | None = None
    #: The ALGORITHM and LOCK clauses that ask not to copy the table or not to block writes.
    online_clauses: list[str] = field(default_factory=list)
    #: The statement has LOCK=SHARED or LOCK=EXCLUSIVE.
    blocks_writes: bool = False
    has_order: bool = False
    #: The values of the ALGORITHM and LOCK clauses.
    modifiers: dict[str, str] = field(default_factory=dict)

    @property
    def columns(self) -> list[ColumnSpec]:
        """The definitions of the columns that the statement adds or changes."""
        return [action.column for action in self.actions if action.column is not None]

    @property
    def keys(self) -> list[KeySpec]:
        """The keys that the statement adds."""
        return [action.key for action in self.actions if action.key is not None]

    def add(self, kind: str, **fields: Any) -> AlterAction:
        self.actions.append(AlterAction(kind, **fields))
        return self.actions[-1]


def parse_alter_table(cur: TokenCursor) -> AlterSpec:
    """Parse ALTER TABLE, with the cursor after those keywords."""
    spec = AlterSpec(*cur.expect_name())
    while not cur.at_end and not cur.peek_op(";"):
        _parse_action(cur, spec)
        if not (cur.accept_op(",") or cur.at_end or cur.peek_op(";") or cur.peek_any("PARTITION", "REMOVE")):
            raise cur.syntax_error()
    cur.expect_end()
    return spec


def _parse_action(cur: TokenCursor, spec: AlterSpec) -> None:
    partitions = parse_partition_action(cur)
    if partitions is not None:
        spec.partitions = partitions
    elif cur.accept_word("ADD"):
        _parse_add(cur, spec)
    elif cur.accept_word("DROP"):
        _parse_drop(cur, spec)
    elif word := cur.accept_any("MODIFY", "CHANGE"):
        cur.accept_word("COLUMN")
        name = cur.expect_ident()
        spec.add("change column", name=name, column=parse_column(cur, name if word == "MODIFY" else cur.expect_ident()))
    elif cur.accept_word("RENAME"):
        _parse_rename(cur, spec)
    elif cur.accept_word("ALTER"):
        _parse_alter(cur, spec)
    elif cur.accept_word("CONVERT", "TO"):
        action = spec.add("convert")
        if not (cur.accept_word("CHARACTER", "SET") or cur.accept_word("CHARSET")):
            raise cur.syntax_error()
        action.charset = parse_charset_name(cur)
        if cur.accept_word("COLLATE"):
            cur.accept_op("=")
            action.collation = parse_charset_name(cur)
    elif cur.accept_word("ORDER", "BY"):
        cur.parse_list(lambda: (cur.expect_name(), cur.accept_any("ASC", "DESC")))
        spec.has_order = True
    elif word := cur.accept_any("ENABLE", "DISABLE"):
        cur.expect_word("KEYS")
        spec.keys_switch = word
    elif cur.accept_word("FORCE"):
        spec.force_rebuild = True
    elif cur.peek_any("ALGORITHM", "LOCK"):
        parse_algorithm_or_lock(cur, spec)
    elif cur.accept_any("WITH", "WITHOUT"):
        cur.expect_word("VALIDATION")
    elif cur.peek_any("DISCARD", "IMPORT", "SECONDARY_LOAD", "SECONDARY_UNLOAD"):
        raise unsupported(f"ALTER TABLE ... {cur.next().upper}")
    elif not parse_table_options(cur, spec.options):
        raise cur.syntax_error()


def _parse_add(cur: TokenCursor, spec: AlterSpec) -> None:
    is_column = cur.accept_word("COLUMN")
    if cur.peek_op("("):
        parse_enclosed_list(cur, lambda: _parse_added(cur, spec, is_column=False, allow_position=False))
    else:
        _parse_added(cur, spec, is_column=is_column, allow_position=True)


def _parse_added(cur: TokenCursor, spec: AlterSpec, *, is_column: bool, allow_position: bool) -> AlterAction:
    match None if is_column else parse_key_or_constraint(cur):
        case KeySpec() as key:
            return spec.add("add key", key=key)
        case ForeignKeySpec() as foreign_key:
            return spec.add("add foreign key", foreign_key=foreign_key)
        case CheckSpec() as check:
            return spec.add("add check", check=check)
    return spec.add("add column", column=parse_column(cur, cur.expect_ident(), allow_position=allow_position))


def _parse_drop(cur: TokenCursor, spec: AlterSpec) -> None:
    if cur.accept_word("PRIMARY", "KEY"):
        spec.add("drop key", name="PRIMARY")
    elif cur.accept_any("INDEX", "KEY"):
        spec.add("drop key", name=cur.expect_ident())
    elif cur.accept_word("FOREIGN", "KEY"):
        spec.add("drop foreign key", name=cur.expect_ident())
    elif word := cur.accept_any("CHECK", "CONSTRAINT"):
        spec.add("drop check" if word == "CHECK" else "drop constraint", name=cur.expect_ident())
    else:
        cur.accept_word("COLUMN")
        spec.add("drop column", name=cur.expect_ident())
        cur.accept_any("RESTRICT", "CASCADE")


def _parse_rename(cur: TokenCursor, spec: AlterSpec) -> None:
    if word := cur.accept_any("COLUMN", "INDEX", "KEY"):
        name = cur.expect_ident()
        cur.expect_word("TO")
        spec.add("rename column" if word == "COLUMN" else "rename key", name=name, new_name=cur.expect_ident())
    else:
        cur.accept_any("TO", "AS")
        cur.accept_op("=")
        spec.add("rename table", target=cur.expect_name())


def _parse_alter(cur: TokenCursor, spec: AlterSpec) -> None:
    if cur.accept_word("INDEX"):
        action = spec.add("key visibility", name=cur.expect_ident())
        action.flag = cur.expect_any("VISIBLE", "INVISIBLE") == "VISIBLE"
        return
    if cur.accept_any("CHECK", "CONSTRAINT"):
        action = spec.add("check enforcement", name=cur.expect_ident())
        action.flag = not cur.accept_word("NOT")
        cur.expect_word("ENFORCED")
        return
    cur.accept_word("COLUMN")
    action = spec.add("column default", name=cur.expect_ident())
    if cur.accept_word("DROP", "DEFAULT"):
        return
    cur.expect_word("SET")
    if word := cur.accept_any("VISIBLE", "INVISIBLE"):
        action.kind, action.flag = "column visibility", word == "VISIBLE"
    else:
        cur.expect_word("DEFAULT")
        action.default, action.default_kind = parse_default_value(cur)


def parse_algorithm_or_lock(cur: TokenCursor, spec: AlterSpec) -> None:
    """Parse an ALGORITHM or LOCK clause into `spec`. Raises 1800 or 1801 for an unknown value."""
    word = cur.expect_any(*_ALGORITHM_AND_LOCK_VALUES)
    cur.accept_op("=")
    if cur.accept_word("DEFAULT"):
        return
    name = cur.expect_ident()
    if name.upper() not in _ALGORITHM_AND_LOCK_VALUES[word]:
        raise mysql_error(ER.UNKNOWN_ALTER_LOCK if word == "LOCK" else ER.UNKNOWN_ALTER_ALGORITHM, name)
    spec.modifiers[word] = name.upper()
    spec.blocks_writes |= name.upper() in ("SHARED", "EXCLUSIVE")
    if name.upper() in ("INSTANT", "INPLACE", "NOCOPY", "NONE"):
        spec.online_clauses.append(f"{word}={name.upper()}")
