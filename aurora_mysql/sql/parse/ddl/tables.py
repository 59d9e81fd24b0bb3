"""Parse CREATE TABLE, including the clauses that it shares with ALTER TABLE and CREATE INDEX."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.parse.ddl.columns import (
    parse_charset_option,
    parse_check,
    parse_column,
    parse_enclosed_list,
    parse_reference_action,
)
from aurora_mysql.sql.parse.ddl.nodes import EXPRESSION_PREFIX, CheckSpec, ForeignKeySpec, KeySpec, TableSpec
from aurora_mysql.sql.parse.ddl.partitions import parse_partition_by
from aurora_mysql.sql.parse.grammar.statements import parse_enclosed_expression
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor

_VALUE_OPTIONS = {
    "ENGINE", "TYPE", "COMMENT", "AUTO_INCREMENT", "ROW_FORMAT", "KEY_BLOCK_SIZE", "AVG_ROW_LENGTH", "MAX_ROWS",
    "MIN_ROWS", "CHECKSUM", "DELAY_KEY_WRITE", "PACK_KEYS", "STATS_AUTO_RECALC", "STATS_PERSISTENT",
    "STATS_SAMPLE_PAGES", "COMPRESSION", "ENCRYPTION", "INSERT_METHOD", "CONNECTION", "PASSWORD", "TABLESPACE",
    "ENGINE_ATTRIBUTE", "SECONDARY_ENGINE_ATTRIBUTE", "AUTOEXTEND_SIZE", "STORAGE",
}  # fmt: skip


def parse_create_table(cur: TokenCursor) -> TableSpec:
    """Parse CREATE TABLE, with the cursor after those keywords."""
    if_not_exists = cur.accept_word("IF", "NOT", "EXISTS")
    database, name = cur.expect_name()
    spec = TableSpec(database, name, if_not_exists)
    enclosed = following.upper if cur.peek_op("(") and (following := cur.peek(1)) else None
    if cur.peek_word("LIKE") or enclosed == "LIKE":
        cur.accept_op("(")
        cur.expect_word("LIKE")
        spec.like = cur.expect_name()
        if enclosed:
            cur.expect_op(")")
        cur.expect_end()
        return spec
    if enclosed not in (None, "SELECT", "WITH"):
        parse_enclosed_list(cur, lambda: _parse_definition(cur, spec))
    parse_table_options(cur, spec.options)
    if cur.peek_word("PARTITION"):
        spec.partitioning = parse_partition_by(cur)
    duplicates = cur.accept_any("IGNORE", "REPLACE")
    spec.ignore_rows, spec.replace_rows = duplicates == "IGNORE", duplicates == "REPLACE"
    if cur.accept_word("AS") or duplicates or cur.peek_any("SELECT", "WITH", "TABLE", "VALUES") or cur.peek_op("("):
        spec.select = cur.rest()
        if not spec.select:
            raise cur.syntax_error()
    else:
        cur.expect_end()
    return spec


#: MySQL's limit for any engine. InnoDB's lower limit is checked on the finished definition.
_MAX_COLUMNS = 4096


def _parse_definition(cur: TokenCursor, spec: TableSpec) -> None:
    match parse_key_or_constraint(cur):
        case KeySpec() as key:
            spec.keys.append(key)
        case ForeignKeySpec() as foreign_key:
            spec.foreign_keys.append(replace(foreign_key, key_position=len(spec.keys)))
        case CheckSpec() as check:
            spec.checks.append(check)
        case None:
            column = parse_column(cur, cur.expect_ident(), allow_position=False)
            spec.checks += column.checks  # all checks are numbered in the order of the text
            spec.columns.append(replace(column, checks=[]))
            if len(spec.columns) > _MAX_COLUMNS:
                raise mysql_error(ER.TOO_MANY_FIELDS)


def parse_key_or_constraint(cur: TokenCursor) -> KeySpec | ForeignKeySpec | CheckSpec | None:
    """Parse a key, foreign key or check. Return None, consuming nothing, if a column follows."""
    constrained = cur.accept_word("CONSTRAINT")
    name = cur.expect_ident() if constrained and not cur.peek_any("PRIMARY", "UNIQUE", "FOREIGN", "CHECK") else ""
    if cur.accept_word("PRIMARY", "KEY"):
        return _parse_key(cur, "PRIMARY", "")
    if cur.accept_word("FOREIGN", "KEY"):
        return _parse_foreign_key(cur, name)
    if cur.peek_word("CHECK"):
        return parse_check(cur, name)
    kind = cur.expect_any("UNIQUE") if constrained else cur.accept_any("UNIQUE", "FULLTEXT", "SPATIAL")
    return _parse_key(cur, kind or "KEY", name) if cur.accept_any("KEY", "INDEX") or kind else None


def _parse_key(cur: TokenCursor, kind: str, constraint: str) -> KeySpec:
    name = constraint if cur.peek_op("(") or cur.peek_word("USING") else cur.expect_ident()
    return parse_key_parts(cur, kind, name, parse_index_type(cur))


def parse_index_type(cur: TokenCursor) -> str:
    """Parse an optional ``USING type``, and return the type or ''."""
    return cur.expect_any("BTREE", "HASH", "RTREE") if cur.accept_any("USING", "TYPE") else ""


def _parse_key_part(cur: TokenCursor) -> tuple[str, int | None, bool]:
    functional, length = cur.peek_op("("), None
    column = EXPRESSION_PREFIX + parse_enclosed_expression(cur) if functional else cur.expect_ident()
    if not functional and cur.accept_op("("):
        length = cur.expect_integer()
        cur.expect_op(")")
    return column, length, cur.accept_any("ASC", "DESC") == "DESC"


def parse_key_parts(cur: TokenCursor, kind: str, name: str, using: str) -> KeySpec:
    """Parse ``(col [(n)] | (expr) [ASC|DESC], ...) options``."""
    key = KeySpec(kind, name, parse_enclosed_list(cur, lambda: _parse_key_part(cur)), using=using)
    while True:
        if cur.peek_any("USING", "TYPE"):
            key.using = parse_index_type(cur)
        elif cur.accept_word("COMMENT"):
            key.comment = cur.expect_string()
        elif cur.accept_word("KEY_BLOCK_SIZE"):
            cur.accept_op("=")
            cur.expect_integer()
        elif kind == "FULLTEXT" and cur.accept_word("WITH", "PARSER"):
            parser = cur.expect_ident()
            if parser.lower() != "ngram":
                raise mysql_error(ER.FUNCTION_NOT_DEFINED, parser)
            key.parser = "ngram"
        elif (word := cur.accept_any("ENGINE_ATTRIBUTE", "SECONDARY_ENGINE_ATTRIBUTE")) is not None:
            raise unsupported(word)
        elif word := cur.accept_any("VISIBLE", "INVISIBLE"):
            key.visible = word == "VISIBLE"
        else:
            return key


def _parse_foreign_key(cur: TokenCursor, name: str) -> ForeignKeySpec:
    index_name = "" if cur.peek_op("(") else cur.expect_ident()
    columns = parse_enclosed_list(cur, cur.expect_ident)
    cur.expect_word("REFERENCES")
    database, table = cur.expect_name()
    referenced = parse_enclosed_list(cur, cur.expect_ident) if cur.peek_op("(") else []
    spec = ForeignKeySpec(name, index_name, columns, database, table, referenced)
    if cur.accept_word("MATCH"):
        cur.expect_any("FULL", "PARTIAL", "SIMPLE")
    while cur.accept_word("ON"):
        if cur.accept_word("DELETE"):
            spec.on_delete = parse_reference_action(cur)
        else:
            cur.expect_word("UPDATE")
            spec.on_update = parse_reference_action(cur)
    return spec


def parse_table_options(cur: TokenCursor, options: dict[str, str]) -> bool:
    """Parse ``[,] OPTION [=] value ...`` into `options`, keyed by upper-case name. Return True if there was any."""
    start = end = cur.position
    while _parse_table_option(cur, options):
        end = cur.position
        cur.accept_op(",")
    cur.position = end
    return end > start


def _parse_table_option(cur: TokenCursor, options: dict[str, str]) -> bool:
    default = cur.accept_word("DEFAULT")
    if cur.peek_word("DATA", "DIRECTORY") or cur.peek_word("INDEX", "DIRECTORY"):
        raise unsupported("DATA DIRECTORY")
    if cur.peek_word("UNION") and (second := cur.peek(1)) is not None and second.text in ("=", "("):
        raise unsupported("MERGE tables")
    if default or (word := cur.accept_any(*_VALUE_OPTIONS)) is None:
        return parse_charset_option(cur, options)
    cur.accept_op("=")
    if word == "AUTO_INCREMENT":
        options[word] = str(min(cur.expect_integer_part(), 2**64 - 1))
    else:
        options["ENGINE" if word == "TYPE" else word] = cur.expect_option()
    return True
