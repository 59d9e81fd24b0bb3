"""The forms for which MySQL 8.0 gives a deprecation warning, by their first token."""

from __future__ import annotations

from aurora_mysql.errors import ER
from aurora_mysql.sql.parse.portability.window import FormWarning, Rule, TokenWindow

_INTEGERS = ("TINYINT", "SMALLINT", "MEDIUMINT", "INT", "INTEGER", "BIGINT")
_FLOATS = ("FLOAT", "DOUBLE", "REAL", "PRECISION")
_DECIMALS = ("DECIMAL", "NUMERIC", "DEC")
_TEXTS = ("CHAR", "TINYTEXT", "TEXT", "MEDIUMTEXT", "LONGTEXT")


def _deprecated(form: str, replacement: str = "") -> FormWarning:
    """Return the warning. MySQL has one number for forms with a replacement and another for those without."""
    message = f"{form} is deprecated in MySQL 8.0."
    return (
        (ER.WARN_DEPRECATED_SYNTAX, f"{message} Use {replacement} instead.")
        if replacement
        else (ER.WARN_DEPRECATED_SYNTAX_NO_REPLACEMENT, message)
    )


def _always(warning: FormWarning) -> Rule:
    return lambda tokens: warning


def _values(tokens: TokenWindow) -> FormWarning | None:
    if tokens[1] == "(" and tokens[-1] != "(" and tokens.type in ("SELECT", "UPDATE", "DELETE"):
        return _deprecated("'VALUES function'")
    is_call = tokens[1] == "(" and tokens.type == "INSERT" and tokens.follows_upsert
    return _deprecated("'VALUES function'", "a row alias (VALUES (...) AS alias)") if is_call else None


def _found_rows(tokens: TokenWindow) -> FormWarning | None:
    return _deprecated("FOUND_ROWS()", "COUNT(*)") if tokens[1] == "(" else None


def _binary(tokens: TokenWindow) -> FormWarning | None:
    if tokens.defines_table:
        is_attribute = tokens[-1] in _TEXTS or (tokens[-1] == ")" and tokens[-4] in ("CHAR", "VARCHAR"))
        return _deprecated("'BINARY as attribute of a type'", "a _bin collation") if is_attribute else None
    is_name = tokens[-1] in ("AS", "USING", "CHARSET", "COLLATE", "RETURNING", "NAMES") or tokens[-2] == "CHARACTER"
    is_type = tokens[1] in (")", ",", "", "PATH") or (tokens.call in ("CONVERT", "COLUMNS") and tokens[-1] != "(")
    return None if is_name or is_type else _deprecated("'BINARY expr'", "CAST")


def _assignment(tokens: TokenWindow) -> FormWarning | None:
    in_expression = tokens.type != "SET" or tokens.calls or tokens[-2] not in ("SET", ",")
    is_variable = tokens[-1].startswith("@") or tokens[-2] == "@"
    return _deprecated("Setting user variables within expressions", "SET") if in_expression and is_variable else None


def _delayed(tokens: TokenWindow) -> FormWarning | None:
    return 3005, f"{tokens.type} DELAYED is no longer supported. The statement was converted to {tokens.type}."


def _integer(tokens: TokenWindow) -> FormWarning | None:
    return _deprecated("Integer display width") if tokens.defines_table and tokens[1] == "(" else None


def _float(tokens: TokenWindow) -> FormWarning | None:
    has_digits = tokens.defines_table and tokens[1] == "(" and tokens[3] == ","
    return _deprecated("Specifying the digits of a floating point type") if has_digits else None


def _unsigned(tokens: TokenWindow) -> FormWarning | None:
    name = tokens[-1] if tokens[-1] != ")" else tokens[-6] if tokens[-3] == "," else tokens[-4]
    is_fractional = tokens.defines_table and name in (*_FLOATS, *_DECIMALS)
    return _deprecated("UNSIGNED for decimal and floating point types") if is_fractional else None


def _year(tokens: TokenWindow) -> FormWarning | None:
    return _deprecated("'YEAR(4)'", "YEAR") if tokens.defines_table and (tokens[1], tokens[2]) == ("(", "4") else None


RULES: dict[str, Rule] = {
    "VALUES": _values,
    "FOUND_ROWS": _found_rows,
    "SQL_CALC_FOUND_ROWS": _always(_deprecated("SQL_CALC_FOUND_ROWS", "two separate queries")),
    "SQL_NO_CACHE": _always(_deprecated("'SQL_NO_CACHE'")),
    "BINARY": _binary,
    "&&": _always(_deprecated("'&&'", "AND")),
    "||": _always(_deprecated("'|| as a synonym for OR'", "OR")),
    "!": _always(_deprecated("'!'", "NOT")),
    ":=": _assignment,
    "DELAYED": _delayed,
    "ZEROFILL": _always(_deprecated("The ZEROFILL attribute")),
    "UNSIGNED": _unsigned,
    "YEAR": _year,
    **dict.fromkeys(_INTEGERS, _integer),
    **dict.fromkeys(_FLOATS, _float),
}
