"""Format table and view definitions as SHOW CREATE prints them in MySQL 8.0."""

from __future__ import annotations

import datetime as dt
import re

from aurora_mysql.catalog.collations.charsets import CHARSETS
from aurora_mysql.catalog.declared_collations import has_declared_collation
from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, Check, Column, ForeignKey, Index, Table, View
from aurora_mysql.catalog.partitions import MAXVALUE, Partition, Partitioning
from aurora_mysql.catalog.shown_attributes import get_written_check, is_declared_btree
from aurora_mysql.catalog.timestamp_default import local_default
from aurora_mysql.catalog.values.converters import TEXT_BYTES
from aurora_mysql.catalog.values.multi_valued import element_type_text, is_multi_valued
from aurora_mysql.sql.parse.ddl.columns import quote_string
from aurora_mysql.sql.parse.ddl.printer import backtick, type_text
from aurora_mysql.sql.parse.ddl.stored_expressions import is_current_timestamp, referenced_columns
from aurora_mysql.sql.parse.tokens.digest import KEYWORDS
from aurora_mysql.sql.parse.tokens.keywords import RESERVED_BY_84
from aurora_mysql.sql.statements.show.expression_text import expression_text
from aurora_mysql.sql.udf.numeric import my_fstr

_UNESCAPED = {"n": "\n", "r": "\r", "0": "\0", "\\": "\\"}
_TYPED_STRING = re.compile(r"(?:\b(?:DATE|TIME|TIMESTAMP)\s*)?(?P<string>'(?:[^'\\]|\\.)*'|\"(?:[^\"\\]|\\.)*\")", re.I)
#: MySQL prints the stored options of a table in two orders.
_IN_CREATE_TABLE = (
    "MIN_ROWS", "MAX_ROWS", "AVG_ROW_LENGTH", "PACK_KEYS", "STATS_PERSISTENT", "STATS_AUTO_RECALC",
    "STATS_SAMPLE_PAGES", "CHECKSUM", "DELAY_KEY_WRITE", "ROW_FORMAT", "KEY_BLOCK_SIZE",
)  # fmt: skip
_IN_TABLE_STATUS = (
    "min_rows", "max_rows", "avg_row_length", "row_format", "stats_sample_pages", "stats_auto_recalc",
    "KEY_BLOCK_SIZE", "stats_persistent", "pack_keys", "checksum", "delay_key_write",
)  # fmt: skip


def key_expression_text(column: Column, *, for_mariadb: bool = False) -> str:
    """Format the functional key part whose values the hidden `column` holds."""
    text = expression_text(column.generated or "", for_mariadb=for_mariadb)
    return f"cast({text} as {element_type_text(column.type)} array)" if is_multi_valued(column.type) else text


def escape_expression(text: str) -> str:
    """Escape a formatted expression once more, as information_schema and SHOW COLUMNS do."""
    return text.replace("\\", "\\\\").replace("'", "\\'")


def _format_number_default(column: Column, text: str) -> str:
    """Format a numeric default. The catalog has all digits of a FLOAT, of which MySQL shows six."""
    t = column.type
    text = my_fstr(float(text)) if t.name == "float" and t.scale is None else text
    width = (t.length or (12 if t.name == "float" else 22)) + (t.name == "decimal" and bool(t.scale))
    return text.zfill(width) if t.zerofill else text


def _format_binary_default(column: Column, value: bytes) -> str:
    """Format a BINARY or VARBINARY default in hexadecimal. As in MySQL, it ends at the first zero byte."""
    if not value and (column.type.name == "varbinary" or column.type.length == 0):
        return ""
    return "0x" + value.partition(b"\0")[0].hex().upper()


def default_text(column: Column) -> str | None:
    """Return information_schema's COLUMN_DEFAULT: an unquoted literal or a formatted expression."""
    text = local_default(column)
    if text is None or is_current_timestamp(text):
        return text
    if column.default_is_expr:
        return escape_expression(expression_text(text))
    is_binary = column.type.name in ("binary", "varbinary")
    if text.startswith("'") and text.endswith("'"):
        body = text[1:-1].replace("''", "'")
        body = re.sub(r"\\([nr0\\])", lambda escape: _UNESCAPED[escape[1]], body)
        return _format_binary_default(column, body.encode()) if is_binary else body
    if is_binary and text.startswith("0x"):
        return _format_binary_default(column, bytes.fromhex(text.removeprefix("0x")))
    return _format_number_default(column, text)


def extra_text(column: Column) -> str:
    """Return the Extra column of SHOW COLUMNS, such as auto_increment or DEFAULT_GENERATED."""
    parts = []
    if column.auto_increment:
        parts.append("auto_increment")
    if column.default_is_expr:
        parts.append("DEFAULT_GENERATED")
    if column.on_update:
        parts.append(f"on update {column.on_update}")
    if column.generated is not None:
        parts.append("STORED GENERATED" if column.generated_stored else "VIRTUAL GENERATED")
    if column.invisible:
        parts.append("INVISIBLE")
    return " ".join(parts)


def column_key(table: Table, column: Column) -> str:
    """Return the Key column of SHOW COLUMNS: PRI, UNI, MUL or ''."""
    name = column.name.lower()
    if table.key_index is not None and name in map(str.lower, table.key_index.columns):
        return "PRI"
    indexes = [index for index in table.indexes if index.columns[0].lower() == name]
    if any(index.unique and len(index.columns) == 1 for index in indexes):
        return "UNI"
    return "MUL" if indexes else ""


def column_line(column: Column, table: Table, zone: dt.tzinfo, *, for_mariadb: bool = False) -> str:
    t = column.type
    text = f"{backtick(column.name)} {type_text(t)}"
    if t.charset is not None and t.collation is not None:
        is_declared, differs = has_declared_collation(table, column), t.collation != table.collation
        if is_declared or differs:
            text += f" CHARACTER SET {t.charset}"
        # The default of utf8mb4 is printed too, because MySQL 5.7 has another.
        if is_declared or t.collation != CHARSETS[t.charset].default_collation or (differs and t.charset == "utf8mb4"):
            text += f" COLLATE {t.collation}"
    if t.name in ("enum", "set") and t.charset is None and table.charset != "binary":
        text += " CHARACTER SET binary COLLATE binary"
    if column.generated is not None:
        kind = "STORED" if column.generated_stored else "VIRTUAL"
        text += f" GENERATED ALWAYS AS ({expression_text(column.generated, for_mariadb=for_mariadb)}) {kind}"
    if not column.nullable:
        text += " NOT NULL"
    elif t.name == "timestamp":
        text += " NULL"
    if t.srid is not None:
        text += f" /*!80003 SRID {t.srid} */"
    if column.default is not None:
        if column.default_is_expr and is_current_timestamp(column.default):
            text += f" DEFAULT {column.default}"
        elif column.default_is_expr:
            text += f" DEFAULT ({expression_text(column.default, for_mariadb=for_mariadb)})"
        elif column.default.startswith(("'", "b'", "0x")):
            text += f" DEFAULT {local_default(column, zone)}"
        else:
            text += f" DEFAULT {quote_string(_format_number_default(column, column.default))}"
    elif column.nullable and t.name not in TEXT_BYTES and column.generated is None and not column.default_dropped:
        text += " DEFAULT NULL"
    if column.on_update:
        text += f" ON UPDATE {column.on_update}"
    if column.auto_increment:
        text += " AUTO_INCREMENT"
    if column.invisible:
        text += " /*!80023 INVISIBLE */"
    if column.comment:
        text += f" COMMENT {quote_string(column.comment)}"
    return text


def index_line(index: Index, table: Table, *, for_mariadb: bool = False, is_ansi: bool = False) -> str:
    parts = []
    for part in index.parts:
        text = backtick(part.column)
        if part.column.startswith(FUNCTIONAL_PREFIX):
            column = table.column(part.column)
            text = f"({key_expression_text(column, for_mariadb=for_mariadb) if column is not None else ''})"
        if part.length is not None:
            text += f"({part.length})"
        parts.append(text + (" DESC" if part.descending else ""))
    columns = "(" + ",".join(parts) + ")"
    if index.name == "PRIMARY":
        text = f"PRIMARY KEY {columns}"
    else:
        kind = "UNIQUE " if index.declared_unique else f"{index.kind} " if index.kind in ("FULLTEXT", "SPATIAL") else ""
        text = f"{kind}KEY {backtick(index.name)} {columns}"
    if is_declared_btree(table, index) and not is_ansi:
        text += " USING BTREE"
    if index.comment and not is_ansi:
        text += f" COMMENT {quote_string(index.comment)}"
    if not index.visible and not is_ansi:
        text += " /*!80000 INVISIBLE */"
    return f"{text} /*!50100 WITH PARSER {backtick(index.parser)} */ " if index.parser else text


def foreign_key_line(fk: ForeignKey, table: Table) -> str:
    columns = ", ".join(map(backtick, fk.columns))
    target = backtick(fk.ref_table)
    if fk.ref_database != table.database:
        target = f"{backtick(fk.ref_database)}.{target}"
    text = f"CONSTRAINT {backtick(fk.name)} FOREIGN KEY ({columns}) REFERENCES {target} "
    text += f"({', '.join(map(backtick, fk.ref_columns))})"
    if fk.on_delete != "NO ACTION":
        text += f" ON DELETE {fk.on_delete}"
    return text + (f" ON UPDATE {fk.on_update}" if fk.on_update != "NO ACTION" else "")


def create_table_text(
    table: Table, zone: dt.tzinfo, *, auto_increment: int = 1, for_mariadb: bool = False, is_ansi: bool = False
) -> str:
    """Return SHOW CREATE TABLE's text exactly as MySQL 8.0 prints it. `auto_increment` is the table's next value.

    With `for_mariadb`, both MySQL and MariaDB can load the text. A single-column check (which MariaDB uses to mark JSON
    columns) is then printed twice in server-specific comments: on the column for MariaDB, and as a table constraint for
    MySQL. `is_ansi` omits the options of the table and its indexes, as the sql_mode ANSI does.
    """
    column_checks = _find_column_checks(table) if for_mariadb else {}
    lines = []
    for column in table.user_columns:
        column_check = column_checks.get(column.name.lower())
        line = column_line(column, table, zone, for_mariadb=for_mariadb)
        if column_check is not None:
            line += f" /*M! CHECK ({expression_text(column_check.expression, for_mariadb=True)}) */"
        lines.append(line)
    lines += [index_line(i, table, for_mariadb=for_mariadb, is_ansi=is_ansi) for i in table.indexes]
    lines += [foreign_key_line(f, table) for f in sorted(table.foreign_keys, key=lambda f: f.name.lower())]
    only_mysql = ""
    for check in table.checks if table.temporary else table.checks_by_name:
        enforced = "" if check.enforced else " /*!80016 NOT ENFORCED */"
        condition = expression_text(get_written_check(table, check), for_mariadb=for_mariadb)
        line = f"CONSTRAINT {backtick(check.name)} CHECK ({condition}){enforced}"
        if check in column_checks.values():
            only_mysql += f"\n  /*!80016 , {line} */"
        else:
            lines.append(line)
    kind = "TEMPORARY TABLE" if table.temporary else "TABLE"
    body = ",\n  ".join(lines) + only_mysql
    text = f"CREATE {kind} {backtick(table.name)} (\n  {body}\n)"
    if not is_ansi:
        text += _format_table_options(table, auto_increment)
    return text if table.partitioning is None else f"{text}\n{partitioning_text(table.partitioning)}"


def _format_table_options(table: Table, auto_increment: int) -> str:
    text = f" ENGINE={table.engine}"
    if table.auto_increment_column is not None and auto_increment > 1:
        text += f" AUTO_INCREMENT={auto_increment}"
    text += f" DEFAULT CHARSET={table.charset}"
    if table.charset == "utf8mb4" or table.collation != CHARSETS[table.charset].default_collation:
        text += f" COLLATE={table.collation}"
    text += "".join(f" {name}={table.options[name]}" for name in _IN_CREATE_TABLE if name in table.options)
    if table.comment:
        text += f" COMMENT={quote_string(table.comment)}"
    return text


def partitioning_text(partitioning: Partitioning) -> str:
    """Return the versioned PARTITION BY comment that ends SHOW CREATE TABLE."""
    text = f"PARTITION BY {_format_partition_method(partitioning.method, partitioning.expression)}"
    if partitioning.sub_method:
        text += f"\nSUBPARTITION BY {_format_partition_method(partitioning.sub_method, partitioning.sub_expression)}"
        if partitioning.sub_count > 1 and not partitioning.partitions[0].subpartitions:
            text += f"\nSUBPARTITIONS {partitioning.sub_count}"
    if partitioning.defined:
        text += "\n(" + ",\n ".join(_partition_text(partitioning, p) for p in partitioning.partitions) + ")"
    elif len(partitioning.partitions) > 1:
        text += f"\nPARTITIONS {len(partitioning.partitions)}"
    return f"/*!{50500 if 'COLUMNS' in partitioning.method else 50100} {text} */"


def _format_partition_method(method: str, expression: str) -> str:
    if "COLUMNS" in method or "KEY" in method:
        # The expression is a list of column names, which MySQL quotes only when necessary.
        expression = ",".join(
            _quote_if_needed(part.strip().strip("`")) for part in expression.split(",") if part.strip()
        )
        return f"{method.replace(' COLUMNS', '  COLUMNS')}{'' if 'COLUMNS' in method else ' '}({expression})"
    return f"{method} ({expression_text(expression)})"


def partition_values_text(partitioning: Partitioning, partition: Partition) -> str:
    """Format the values of a partition. With COLUMNS they take their columns' types, so a date is a plain string."""
    if "COLUMNS" not in partitioning.method:
        return partition.values
    return _TYPED_STRING.sub(lambda found: found["string"], partition.values)


def _partition_text(partitioning: Partitioning, partition: Partition) -> str:
    text, values = f"PARTITION {_quote_if_needed(partition.name)}", partition_values_text(partitioning, partition)
    if partitioning.kind == "RANGE":
        is_unbounded = partition.values == MAXVALUE and "COLUMNS" not in partitioning.method
        text += f" VALUES LESS THAN {MAXVALUE if is_unbounded else f'({values})'}"
    elif partitioning.kind == "LIST":
        text += f" VALUES IN ({values})"
    if not partition.subpartitions:
        return text + _partition_options_text(partition)
    subs = (f"SUBPARTITION {_quote_if_needed(s.name)}{_partition_options_text(s)}" for s in partition.subpartitions)
    return text + "\n (" + ",\n  ".join(subs) + ")"


def _partition_options_text(partition: Partition) -> str:
    return (f" COMMENT = {quote_string(partition.comment)}" if partition.comment else "") + " ENGINE = InnoDB"


def _quote_if_needed(name: str) -> str:
    is_keyword = name.upper() in KEYWORDS or name.upper() in RESERVED_BY_84
    return name if re.fullmatch(r"[A-Za-z_][\w$]*", name) and not is_keyword else backtick(name)


def _find_column_checks(table: Table) -> dict[str, Check]:
    """Return the single-column checks that have an auto-generated name, keyed by lower-case column name."""
    checks: dict[str, Check] = {}
    for check in table.checks:
        columns = referenced_columns(check.expression)
        if check.enforced and len(columns) == 1 and re.fullmatch(rf"{re.escape(table.name)}_chk_\d+", check.name):
            checks.setdefault(columns.pop(), check)
    return checks


def create_view_text(view: View, definition: str, *, with_columns: bool, with_database: bool, is_ansi: bool) -> str:
    """Return SHOW CREATE VIEW's text. Set `with_columns` if `definition` does not imply the column names."""
    user, _, host = view.definer.rpartition("@")
    columns = f" ({','.join(map(backtick, view.columns))})" if with_columns and view.columns else ""
    options = f"ALGORITHM={view.algorithm} DEFINER={backtick(user)}@{backtick(host)} SQL SECURITY {view.security} "
    database = f"{backtick(view.database)}." if with_database else ""
    text = f"CREATE {'' if is_ansi else options}VIEW {database}{backtick(view.name)}{columns} AS {definition}"
    return text + (f" WITH {view.check_option} CHECK OPTION" if view.check_option != "NONE" else "")


def create_options_text(table: Table) -> str:
    """Return the Create_options column of SHOW TABLE STATUS."""
    options = [f"{name}={table.options[name.upper()]}" for name in _IN_TABLE_STATUS if name.upper() in table.options]
    return " ".join(options if table.partitioning is None else [*options, "partitioned"])
