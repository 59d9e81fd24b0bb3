"""Parse CREATE TABLE, including the clauses that it shares with ALTER TABLE and CREATE INDEX."""

from __future__ import annotations

from aurora_mysql.errors import mysql_error, unsupported
from aurora_mysql.sql.parse.ddl.columns import parse_charset_name, parse_check, parse_column, parse_reference_action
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
    if cur.accept_word("LIKE"):
        spec.like = cur.expect_name()
        cur.expect_end()
        return spec
    if cur.peek_op("(") and cur.peek(1) is not None:
        following = cur.peek(1)
        assert following is not None
        if following.kind == "word" and following.upper == "LIKE":
            cur.expect_op("(")
            cur.expect_word("LIKE")
            spec.like = cur.expect_name()
            cur.expect_op(")")
            cur.expect_end()
            return spec
        if not (following.kind == "word" and following.upper in ("SELECT", "WITH")):
            _parse_definitions(cur, spec)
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


def _parse_definitions(cur: TokenCursor, spec: TableSpec) -> None:
    cur.expect_op("(")
    while True:
        if not parse_key_or_constraint(cur, spec.keys, spec.foreign_keys, spec.checks):
            column = parse_column(cur, cur.expect_ident(), allow_position=False)
            spec.columns.append(column)
            if len(spec.columns) > _MAX_COLUMNS:
                raise mysql_error(1117)
        if cur.accept_op(","):
            continue
        cur.expect_op(")")
        return


def parse_key_or_constraint(
    cur: TokenCursor, keys: list[KeySpec], foreign_keys: list[ForeignKeySpec], checks: list[CheckSpec]
) -> bool:
    """Parse a key, foreign key or check into its list. Return False, consuming nothing, if a column follows."""
    start = cur.position
    name = ""
    constrained = cur.accept_word("CONSTRAINT")
    if constrained and not cur.peek_any("PRIMARY", "UNIQUE", "FOREIGN", "CHECK"):
        name = cur.expect_ident()
    if cur.accept_word("PRIMARY", "KEY"):
        keys.append(_parse_key(cur, "PRIMARY", ""))
    elif cur.accept_word("UNIQUE"):
        cur.accept_any("KEY", "INDEX")
        keys.append(_parse_key(cur, "UNIQUE", name))
    elif cur.accept_word("FOREIGN", "KEY"):
        foreign_keys.append(_parse_foreign_key(cur, name))
        foreign_keys[-1].key_position = len(keys)
    elif cur.peek_word("CHECK"):
        checks.append(parse_check(cur, name))
    elif constrained:
        raise cur.syntax_error()
    elif kind := cur.accept_any("FULLTEXT", "SPATIAL"):
        cur.accept_any("KEY", "INDEX")
        keys.append(_parse_key(cur, kind, ""))
    elif cur.accept_any("KEY", "INDEX"):
        keys.append(_parse_key(cur, "KEY", ""))
    else:
        cur.position = start
        return False
    return True


def _parse_key(cur: TokenCursor, kind: str, constraint: str) -> KeySpec:
    name = constraint
    if not cur.peek_op("(") and not cur.peek_word("USING"):
        name = cur.expect_ident()
    _skip_index_type(cur)
    return parse_key_parts(cur, kind, name)


def _skip_index_type(cur: TokenCursor) -> None:
    if cur.accept_any("USING", "TYPE") and cur.accept_any("BTREE", "HASH", "RTREE") is None:
        raise cur.syntax_error()


def parse_key_parts(cur: TokenCursor, kind: str, name: str) -> KeySpec:
    """Parse ``(col [(n)] | (expr) [ASC|DESC], ...) options``."""
    cur.expect_op("(")
    parts: list[tuple[str, int | None, bool]] = []
    while True:
        functional = cur.peek_op("(")
        column = EXPRESSION_PREFIX + parse_enclosed_expression(cur) if functional else cur.expect_ident()
        length = None
        if not functional and cur.accept_op("("):
            length = cur.expect_integer()
            cur.expect_op(")")
        descending = cur.accept_any("ASC", "DESC") == "DESC"
        parts.append((column, length, descending))
        if not cur.accept_op(","):
            break
    cur.expect_op(")")
    key = KeySpec(kind, name, parts)
    while True:
        if cur.peek_any("USING", "TYPE"):
            _skip_index_type(cur)
        elif cur.accept_word("COMMENT"):
            key.comment = cur.expect_string()
        elif cur.accept_word("KEY_BLOCK_SIZE"):
            cur.accept_op("=")
            cur.expect_integer()
        elif kind == "FULLTEXT" and cur.accept_word("WITH", "PARSER"):
            parser = cur.expect_ident()
            if parser.lower() != "ngram":
                raise mysql_error(1128, parser)
            key.parser = "ngram"
        elif (word := cur.accept_any("ENGINE_ATTRIBUTE", "SECONDARY_ENGINE_ATTRIBUTE")) is not None:
            raise unsupported(word)
        elif cur.accept_word("VISIBLE"):
            key.visible = True
        elif cur.accept_word("INVISIBLE"):
            key.visible = False
        else:
            return key


def _parse_names(cur: TokenCursor) -> list[str]:
    cur.expect_op("(")
    names = cur.parse_list(cur.expect_ident)
    cur.expect_op(")")
    return names


def _parse_foreign_key(cur: TokenCursor, name: str) -> ForeignKeySpec:
    index_name = "" if cur.peek_op("(") else cur.expect_ident()
    columns = _parse_names(cur)
    cur.expect_word("REFERENCES")
    database, table = cur.expect_name()
    spec = ForeignKeySpec(name, index_name, columns, database, table, _parse_names(cur) if cur.peek_op("(") else [])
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
    parsed_any = False
    while True:
        start = cur.position
        if parsed_any:
            cur.accept_op(",")
        default = cur.accept_word("DEFAULT")
        if cur.accept_word("CHARACTER", "SET") or cur.accept_word("CHARSET"):
            cur.accept_op("=")
            options["CHARSET"] = parse_charset_name(cur)
        elif cur.accept_word("COLLATE"):
            cur.accept_op("=")
            options["COLLATE"] = parse_charset_name(cur)
        elif cur.peek_any("DATA", "INDEX") and (second := cur.peek(1)) is not None and second.upper == "DIRECTORY":
            raise unsupported("DATA DIRECTORY")
        elif cur.peek_word("UNION") and (second := cur.peek(1)) is not None and second.text in ("=", "("):
            raise unsupported("MERGE tables")
        elif not default and (word := cur.accept_any(*_VALUE_OPTIONS)) is not None:
            cur.accept_op("=")
            if word == "AUTO_INCREMENT":
                options[word] = str(min(cur.expect_integer_part(), 2**64 - 1))
            else:
                options["ENGINE" if word == "TYPE" else word] = cur.expect_option()
        else:
            cur.position = start
            return parsed_any
        parsed_any = True
