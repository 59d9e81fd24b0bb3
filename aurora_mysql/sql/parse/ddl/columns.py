"""Parse column types and column attributes."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from aurora_mysql.catalog.collations.charsets import NON_UTF8_CODECS, get_charset
from aurora_mysql.catalog.collations.mariadb import find_nearest
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.type_names import BINARY_TYPES, CHARACTER_TYPES, GEOMETRY_TYPES, INTEGER_BITS
from aurora_mysql.catalog.values.string_converters import TEXT_BYTES, decode_bytes
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.spatial.reference_systems import MAX_SRID, get_system
from aurora_mysql.sql.parse.ddl.nodes import CheckSpec, ColumnSpec
from aurora_mysql.sql.parse.grammar.statements import check_expression, parse_enclosed_expression
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor

_SYNONYMS = {
    "INTEGER": "int", "INT1": "tinyint", "INT2": "smallint", "INT3": "mediumint", "INT4": "int", "INT8": "bigint",
    "MIDDLEINT": "mediumint", "DEC": "decimal", "NUMERIC": "decimal", "FIXED": "decimal", "REAL": "double",
    "FLOAT4": "float", "FLOAT8": "double", "CHARACTER": "char", "NCHAR": "char", "NVARCHAR": "varchar",
    "VARCHARACTER": "varchar",
}  # fmt: skip
_TEMPORAL = {"datetime", "timestamp", "time"}
_FRACTIONAL = {"decimal", "float", "double"}
_BASE_TYPES = {*INTEGER_BITS, *_FRACTIONAL, *CHARACTER_TYPES, *BINARY_TYPES, *_TEMPORAL, "bit", "json", "date", "year"}
_NOW = ("CURRENT_TIMESTAMP", "NOW", "LOCALTIME", "LOCALTIMESTAMP")


def parse_enclosed_list[T](cur: TokenCursor, parse_item: Callable[[], T], *, allow_empty: bool = False) -> list[T]:
    """Parse comma-separated items in parentheses."""
    cur.expect_op("(")
    items = [] if allow_empty and cur.peek_op(")") else cur.parse_list(parse_item)
    cur.expect_op(")")
    return items


def parse_column(cur: TokenCursor, name: str, *, allow_position: bool = True) -> ColumnSpec:
    """Parse a column definition, with the cursor after its name. `allow_position` permits FIRST and AFTER."""
    spec = _parse_type_spec(cur, name)
    _parse_attributes(cur, spec)
    if allow_position and cur.accept_word("FIRST"):
        spec.first = True
    elif allow_position and cur.accept_word("AFTER"):
        spec.after = cur.expect_ident()
    return spec


def parse_type(cur: TokenCursor, default_collation: str | None = None) -> ColumnType:
    """Parse the type of a variable or parameter, including its character set."""
    spec = _parse_type_spec(cur, "")
    is_text = spec.type.name in CHARACTER_TYPES
    is_binary = is_text and cur.accept_word("BINARY")
    charset = spec.charset
    if cur.accept_word("CHARACTER", "SET") or cur.accept_any("CHARSET"):
        charset = parse_charset_name(cur)
    elif is_text and (word := cur.accept_any("ASCII", "UNICODE")):
        charset = "latin1" if word == "ASCII" else "ucs2"
    is_binary = is_binary or (is_text and cur.accept_word("BINARY"))
    collation = parse_charset_name(cur) if cur.accept_word("COLLATE") else None
    if not is_text:
        return spec.type
    if collation is not None:
        collation = find_nearest(collation) or collation
    if default_collation not in (None, "binary") and not (charset or collation):
        charset, collation = str(default_collation).partition("_")[0], None if is_binary else default_collation
    resolved = get_charset(charset or "utf8mb4")
    if is_binary and resolved.name != "binary":
        collation = collation or f"{resolved.name}_bin"
    declared = decode_members(spec, resolved.name)
    return replace(declared, charset=resolved.name, collation=collation or resolved.default_collation)


def _parse_type_spec(cur: TokenCursor, name: str) -> ColumnSpec:
    word = cur.next().upper
    if word.lower() in GEOMETRY_TYPES or word == "GEOMETRYCOLLECTION":
        return ColumnSpec(name, ColumnType(word.lower().replace("geometrycollection", "geomcollection")))
    if word == "SERIAL":
        return ColumnSpec(name, ColumnType("bigint", unsigned=True), nullable=False, auto_increment=True, unique=True)
    if word in ("BOOL", "BOOLEAN"):
        return ColumnSpec(name, ColumnType("tinyint", 1))
    charset = "utf8mb3" if word in ("NATIONAL", "NCHAR", "NVARCHAR") else None
    if word == "NATIONAL":
        word = cur.next().upper
    if word == "LONG":
        if not (cur.accept_word("CHAR", "VARYING") or cur.accept_word("CHARACTER", "VARYING")):
            cur.accept_any("VARCHAR", "VARCHARACTER")
        base = "mediumblob" if cur.accept_any("VARBINARY", "BYTE") else "mediumtext"
    else:
        base = _SYNONYMS.get(word, word.lower())
        if base not in _BASE_TYPES:
            cur.position -= 1
            raise cur.syntax_error()
    if base == "double":
        cur.accept_word("PRECISION")
    if base == "char" and charset is None and cur.accept_word("BYTE"):
        base = "binary"
    if base == "char" and cur.accept_any("VARYING"):
        base = "varchar"
    if base in ("enum", "set"):
        values = parse_enclosed_list(cur, lambda: _parse_member(cur))
        if base == "set" and len(values) > 64:
            raise mysql_error(ER.TOO_BIG_SET, name)
        texts = tuple(one.decode("latin-1") if isinstance(one, bytes) else one.rstrip(" ") for one in values)
        binary = tuple((at, one) for at, one in enumerate(values) if isinstance(one, bytes))
        return ColumnSpec(name, ColumnType(base, values=texts), charset, binary_members=binary)
    length, scale = None, None
    if cur.accept_op("("):
        length = cur.expect_integer_part()
        if base in _FRACTIONAL and cur.accept_op(","):
            scale = cur.expect_integer()
        cur.expect_op(")")
    unsigned = zerofill = False
    if base in INTEGER_BITS or base in _FRACTIONAL or base == "year":
        while modifier := cur.accept_any("UNSIGNED", "SIGNED", "ZEROFILL"):
            zerofill = zerofill or modifier == "ZEROFILL"
            unsigned = unsigned or modifier != "SIGNED"
    column_type = _build_type(base, length, scale, unsigned, zerofill, name)
    return ColumnSpec(name, column_type, charset, text_chars=length if base == "text" else None)


def _parse_member(cur: TokenCursor) -> str | bytes:
    """Parse a string, or a hexadecimal or bit literal."""
    token = cur.peek()
    if token is None or token.kind not in ("hex", "bit"):
        return cur.expect_string()
    value = token.value if token.kind == "hex" else token.value.to_bytes((len(token.text[2:].rstrip("'")) + 7) // 8)
    cur.next()
    return bytes(value)


def decode_members(spec: ColumnSpec, charset: str) -> ColumnType:
    """Return the type of `spec` with its binary members read in `charset`. Raises 1300 if one is not valid text."""
    members = list(spec.type.values)
    for at, data in spec.binary_members:
        try:
            members[at] = decode_bytes(data, NON_UTF8_CODECS.get(charset, "utf-8")).rstrip(" ")
        except UnicodeDecodeError:
            raise mysql_error(ER.INVALID_CHARACTER_STRING, charset, data.hex().upper()) from None
    return replace(spec.type, values=tuple(members))


def _build_type(
    base: str, length: int | None, scale: int | None, unsigned: bool, zerofill: bool, name: str
) -> ColumnType:
    if base in INTEGER_BITS:
        if length is not None and length > 255:
            raise mysql_error(ER.TOO_BIG_DISPLAYWIDTH, name, 255)
        # MySQL 8.0 keeps the width of TINYINT(1) and of ZEROFILL columns only.
        widths = {"tinyint": 3, "smallint": 5, "mediumint": 8, "int": 10, "bigint": 20}
        display_width = (length if length is not None else widths[base]) if zerofill else None
        if base == "tinyint" and length == 1 and not unsigned:
            display_width = 1
        return ColumnType(base, display_width, unsigned=unsigned, zerofill=zerofill)
    if base == "decimal":
        precision, digits = length or 10, scale or 0
        if digits > 30:
            raise mysql_error(ER.TOO_BIG_SCALE, digits, name, 30)
        if precision > 65:
            raise mysql_error(ER.TOO_BIG_PRECISION, precision, name, 65)
        if digits > precision:
            raise mysql_error(ER.M_BIGGER_THAN_D, name)
        return ColumnType(base, precision, digits, unsigned=unsigned, zerofill=zerofill)
    if base in ("float", "double"):
        if base == "float" and length is not None and scale is None:
            if length > 53:
                raise mysql_error(ER.WRONG_FIELD_SPEC, name)
            return ColumnType("double" if length > 24 else "float", unsigned=unsigned, zerofill=zerofill)
        if length is not None and scale is not None and scale > length:
            raise mysql_error(ER.M_BIGGER_THAN_D, name)
        return ColumnType(base, length, scale, unsigned=unsigned, zerofill=zerofill)
    if base == "bit":
        width = length if length is not None else 1
        if not width:
            raise mysql_error(ER.INVALID_FIELD_SIZE, name)
        if width > 64:
            raise mysql_error(ER.TOO_BIG_DISPLAYWIDTH, name, 64)
        return ColumnType("bit", width)
    if base in _TEMPORAL:
        if length is not None and length > 6:
            raise mysql_error(ER.TOO_BIG_PRECISION, length, name, 6)
        return ColumnType(base, scale=length or None)
    if base in ("char", "binary", "varchar", "varbinary", "text", "blob") and (length or 0) > 4294967295:
        raise mysql_error(ER.TOO_BIG_DISPLAYWIDTH, name, 4294967295)
    if base in ("char", "binary"):
        size = 1 if length is None else length
        if size > 255:
            raise mysql_error(ER.TOO_BIG_FIELDLENGTH, name, 255)
        return ColumnType(base, size)
    if base in ("text", "blob") and length is not None:
        return ColumnType(choose_text_type(length * 4 if base == "text" else length).replace("text", base))
    return ColumnType(base, length if base in ("varchar", "varbinary") else None)


def choose_text_type(size_bytes: int) -> str:
    """Return the smallest TEXT type that holds `size_bytes`."""
    return next((name for name in ("tinytext", "text", "mediumtext") if size_bytes <= TEXT_BYTES[name]), "longtext")


def parse_charset_name(cur: TokenCursor) -> str:
    """Parse the name of a character set or collation, quoted or not."""
    return cur.accept_string() or cur.expect_ident_or_keyword()


def parse_charset_option(cur: TokenCursor, options: dict[str, str]) -> bool:
    """Parse the CHARSET or COLLATE option of a table or database into `options`. Return False if neither follows."""
    option = "CHARSET" if cur.accept_word("CHARACTER", "SET") else cur.accept_any("CHARSET", "COLLATE")
    if option is not None:
        cur.accept_op("=")
        options[option] = parse_charset_name(cur)
    return option is not None


def _parse_attributes(cur: TokenCursor, spec: ColumnSpec) -> None:
    while True:
        if cur.accept_word("CHARACTER", "SET") or cur.accept_word("CHARSET"):
            cur.accept_op("=")
            spec.charset = get_charset(parse_charset_name(cur)).name
        elif cur.accept_word("COLLATE"):
            spec.collation, spec.binary_collation = parse_charset_name(cur), False
        elif spec.type.name in CHARACTER_TYPES and cur.accept_word("BINARY"):
            spec.collation, spec.binary_collation = f"{spec.charset or 'utf8mb4'}_bin", True
        elif spec.type.name in CHARACTER_TYPES and cur.accept_word("BYTE"):
            spec.charset = "binary"
        elif cur.accept_word("ASCII"):
            spec.charset = "latin1"
        elif cur.accept_word("UNICODE"):
            spec.charset = "ucs2"
        elif cur.accept_word("NOT", "NULL"):
            spec.nullable = False
        elif cur.accept_word("NULL"):
            spec.nullable = True
        elif cur.accept_word("DEFAULT"):
            spec.default, spec.default_kind = _parse_default(cur, spec)
        elif cur.accept_word("ON", "UPDATE"):
            if spec.generated is not None:
                raise mysql_error(ER.WRONG_USAGE, "ON UPDATE", "generated column")
            spec.on_update = _parse_current_timestamp(cur, spec, ER.INVALID_ON_UPDATE)
        elif cur.accept_word("AUTO_INCREMENT"):
            spec.auto_increment = True
        elif cur.accept_word("SERIAL", "DEFAULT", "VALUE"):
            spec.auto_increment, spec.nullable, spec.unique = True, False, True
        elif cur.accept_word("UNIQUE"):
            cur.accept_word("KEY")
            spec.unique = True
        elif cur.accept_word("PRIMARY") or cur.peek_word("KEY"):
            cur.expect_word("KEY")
            spec.primary = True
        elif cur.accept_word("COMMENT"):
            spec.comment = cur.expect_string()
        elif cur.accept_any("COLUMN_FORMAT", "STORAGE"):
            cur.expect_any("FIXED", "DYNAMIC", "DISK", "MEMORY", "DEFAULT")
        elif cur.accept_word("SRID"):
            spec.type = replace(spec.type, srid=_parse_srid(cur, spec))
        elif word := cur.accept_any("VISIBLE", "INVISIBLE"):
            spec.invisible = word == "INVISIBLE"
        elif cur.accept_word("REFERENCES"):
            _ignore_references(cur)
        elif cur.peek_word("CONSTRAINT") or cur.peek_word("CHECK"):
            name = ""
            if cur.accept_word("CONSTRAINT") and not cur.peek_word("CHECK"):
                name = cur.expect_ident()
            spec.checks.append(replace(parse_check(cur, name), column=spec.name))
        elif cur.peek_word("GENERATED") or cur.peek_word("AS"):
            cur.accept_word("GENERATED", "ALWAYS")
            cur.expect_word("AS")
            spec.generated = parse_enclosed_expression(cur)
            spec.generated_stored = cur.accept_any("VIRTUAL", "STORED", "PERSISTENT") in ("STORED", "PERSISTENT")
        else:
            return


def _parse_srid(cur: TokenCursor, spec: ColumnSpec) -> int:
    srid = cur.expect_integer()
    if spec.type.name not in GEOMETRY_TYPES:
        raise mysql_error(ER.WRONG_USAGE, "SRID", "non-geometry column")
    if srid > MAX_SRID:
        raise mysql_error(ER.DATA_OUT_OF_RANGE, "SRID", "SRID")
    return get_system(srid).srid


def parse_check(cur: TokenCursor, name: str) -> CheckSpec:
    """Parse ``CHECK (expr) [[NOT] ENFORCED]``."""
    cur.expect_word("CHECK")
    expression = parse_enclosed_expression(cur)
    return CheckSpec(name, expression, enforced=cur.accept_word("ENFORCED") or not cur.accept_word("NOT", "ENFORCED"))


def _ignore_references(cur: TokenCursor) -> None:
    """Parse an inline REFERENCES clause, which has no effect, as in MySQL 8.0."""
    cur.expect_name()
    if cur.peek_op("("):
        cur.skip_parentheses()
    while cur.accept_any("MATCH", "ON"):
        if cur.accept_any("DELETE", "UPDATE"):
            parse_reference_action(cur)
        else:
            cur.expect_any("FULL", "PARTIAL", "SIMPLE")


def parse_reference_action(cur: TokenCursor) -> str:
    for action in ("SET NULL", "SET DEFAULT", "NO ACTION"):
        if cur.accept_word(*action.split()):
            return action
    return cur.expect_any("CASCADE", "RESTRICT")


def parse_default_value(cur: TokenCursor) -> tuple[str, str]:
    """Parse NULL, a parenthesized expression or a literal. Return a column's `default` and `default_kind`."""
    if cur.accept_word("NULL"):
        return "", "null"
    return (parse_enclosed_expression(cur), "expression") if cur.peek_op("(") else (_parse_literal(cur), "literal")


def _parse_default(cur: TokenCursor, spec: ColumnSpec) -> tuple[str, str]:
    """Parse the default of a column definition, which may also be an unparenthesized call, as in MariaDB's dumps."""
    if cur.peek_any(*_NOW):
        return _parse_current_timestamp(cur, spec, ER.INVALID_DEFAULT), "now"
    name, following = cur.peek(), cur.peek(1)
    if name is None or name.kind != "word" or name.upper == "NULL" or following is None or following.text != "(":
        return parse_default_value(cur)
    start = cur.position
    cur.next()
    cur.skip_parentheses()
    call = cur.text_between(start, cur.position)
    check_expression(call)
    return call, "expression"


def _parse_literal(cur: TokenCursor) -> str:
    """Parse a literal and return its SQL text, such as ``-1.5``, ``'a'`` or ``x'41'``. ``TRUE`` becomes ``1``."""
    sign = cur.accept_op("-", "+") or ""
    token = cur.next()
    if token.kind == "number":
        return ("-" if sign == "-" else "") + token.text
    if sign:
        cur.position -= 1
        raise cur.syntax_error()
    if token.kind == "word" and token.upper in ("TRUE", "FALSE"):
        return "1" if token.upper == "TRUE" else "0"
    if token.kind == "word" and token.upper in ("DATE", "TIME", "TIMESTAMP") and cur.peek() is not None:
        token = cur.next()
    if token.kind == "string" and isinstance(token.value, str):
        return quote_string(token.value)
    if token.kind in ("bit", "hex", "string"):
        return token.text
    cur.position -= 1
    raise cur.syntax_error()


def quote_string(value: str) -> str:
    """Return `value` as a MySQL string literal, escaped as in SHOW CREATE TABLE."""
    escaped = value.replace("\\", "\\\\").replace("'", "''").replace("\0", "\\0")
    return "'" + escaped.replace("\n", "\\n").replace("\r", "\\r") + "'"


def _parse_current_timestamp(cur: TokenCursor, spec: ColumnSpec, errno: int) -> str:
    word = cur.expect_any(*_NOW)
    digits = 0
    if cur.accept_op("("):
        if not cur.peek_op(")"):
            digits = cur.expect_integer()
        cur.expect_op(")")
    elif word == "NOW":
        raise cur.syntax_error()
    if spec.type.name not in ("datetime", "timestamp") or digits != (spec.type.scale or 0):
        raise mysql_error(errno, spec.name)
    return "CURRENT_TIMESTAMP" + (f"({digits})" if digits else "")
