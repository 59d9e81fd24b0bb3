"""The forms for which MySQL 8.0 gives a deprecation warning, by their first token."""

from __future__ import annotations

from aurora_mysql.errors import ER
from aurora_mysql.sql.parse.portability.window import Form, FormWarning, TokenWindow

_INTEGERS = "TINYINT SMALLINT MEDIUMINT INT INTEGER BIGINT"
_FLOATS = "FLOAT DOUBLE REAL PRECISION"
_FRACTIONAL = (*_FLOATS.split(), "DECIMAL", "NUMERIC", "DEC")
_TEXTS = ("CHAR", "TINYTEXT", "TEXT", "MEDIUMTEXT", "LONGTEXT")


def _deprecated(form: str, replacement: str = "") -> FormWarning:
    """Return the warning. MySQL has one number for forms with a replacement and another for those without."""
    message = f"{form} is deprecated in MySQL 8.0."
    if replacement:
        return ER.WARN_DEPRECATED_SYNTAX, f"{message} Use {replacement} instead."
    return ER.WARN_DEPRECATED_SYNTAX_NO_REPLACEMENT, message


def _is_values_outside_insert(at: TokenWindow) -> bool:
    return at[1] == "(" and at[-1] != "(" and at.type in ("SELECT", "UPDATE", "DELETE")


def _is_values_in_upsert(at: TokenWindow) -> bool:
    return at.follows_upsert and at[1] == "(" and at.type == "INSERT"


def _is_binary_operator(at: TokenWindow) -> bool:
    is_name = at[-1] in ("AS", "USING", "CHARSET", "COLLATE", "RETURNING", "NAMES") or at[-2] == "CHARACTER"
    is_type = at[1] in (")", ",", "", "PATH") or (at.call in ("CONVERT", "COLUMNS") and at[-1] != "(")
    return not (at.defines_table or is_name or is_type)


def _is_inner_assignment(at: TokenWindow) -> bool:
    in_expression = at.type != "SET" or bool(at.calls) or at[-2] not in ("SET", ",")
    return in_expression and (at[-1].startswith("@") or at[-2] == "@")


def _follows_text_type(at: TokenWindow) -> bool:
    return at[-1] in _TEXTS or (at[-1] == ")" and at[-4] in ("CHAR", "VARCHAR"))


def _follows_fractional_type(at: TokenWindow) -> bool:
    name = at[-1] if at[-1] != ")" else at[-6] if at[-3] == "," else at[-4]
    return name in _FRACTIONAL


FORMS = (
    Form("VALUES", _deprecated("'VALUES function'"), _is_values_outside_insert),
    Form("VALUES", _deprecated("'VALUES function'", "a row alias (VALUES (...) AS alias)"), _is_values_in_upsert),
    Form("FOUND_ROWS", _deprecated("FOUND_ROWS()", "COUNT(*)"), lambda at: at[1] == "("),
    Form("SQL_CALC_FOUND_ROWS", _deprecated("SQL_CALC_FOUND_ROWS", "two separate queries")),
    Form("SQL_NO_CACHE", _deprecated("'SQL_NO_CACHE'")),
    Form("BINARY", _deprecated("'BINARY expr'", "CAST"), _is_binary_operator),
    Form("&&", _deprecated("'&&'", "AND")),
    Form("||", _deprecated("'|| as a synonym for OR'", "OR")),
    Form("!", _deprecated("'!'", "NOT")),
    Form(":=", _deprecated("Setting user variables within expressions", "SET"), _is_inner_assignment),
    Form("DELAYED", (3005, "{type} DELAYED is no longer supported. The statement was converted to {type}.")),
    Form("ZEROFILL", _deprecated("The ZEROFILL attribute")),
)
#: These count only in the definitions of CREATE TABLE and ALTER TABLE.
TABLE_FORMS = (
    Form("BINARY", _deprecated("'BINARY as attribute of a type'", "a _bin collation"), _follows_text_type),
    Form("UNSIGNED", _deprecated("UNSIGNED for decimal and floating point types"), _follows_fractional_type),
    Form("YEAR", _deprecated("'YEAR(4)'", "YEAR"), lambda at: at.precedes("(", "4")),
    Form(_INTEGERS, _deprecated("Integer display width"), lambda at: at[1] == "("),
    Form(
        _FLOATS, _deprecated("Specifying the digits of a floating point type"), lambda at: (at[1], at[3]) == ("(", ",")
    ),
)
