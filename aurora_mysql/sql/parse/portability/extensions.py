"""The forms that this server accepts and MySQL 8.0 rejects, by their first token.

Each warning has the number of MySQL's error. docs/reference/mysql.md lists the forms.
"""

from __future__ import annotations

from aurora_mysql.errors import ER
from aurora_mysql.sql.parse.portability.window import FormWarning, Rule, TokenWindow
from aurora_mysql.sql.parse.tokens.keywords import RESERVED_BY_MYSQL

_CURRENT_TIME = ("CURRENT_TIMESTAMP", "NOW", "LOCALTIME", "LOCALTIMESTAMP")
_BEFORE_TARGET = ("INTO", "IGNORE", "LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED")
#: The tokens that can follow a table that has no alias.
_AFTER_TABLE = (")", ",", "WHERE", "ORDER", "GROUP", "LIMIT", "JOIN", "LEFT", "INNER", "ON")


def extension(errno: int, form: str) -> FormWarning:
    """Return the warning for a form that MySQL rejects with `errno`."""
    return errno, f"{form} is an extension that MySQL 8.0 rejects."


def _is_cast_target(tokens: TokenWindow) -> bool:
    return (tokens.call, tokens[-1]) in (("CAST", "AS"), ("CONVERT", ","))


def _cast_type(tokens: TokenWindow) -> FormWarning | None:
    return extension(ER.PARSE_ERROR, f"A cast to {tokens[0]}") if _is_cast_target(tokens) else None


def _float_digits(tokens: TokenWindow) -> FormWarning | None:
    if tokens[1] != "(":
        return None
    if _is_cast_target(tokens):
        return extension(ER.PARSE_ERROR, "A cast to DOUBLE(M,D)") if tokens[0] == "DOUBLE" else None
    has_scale = tokens.defines_table and tokens[3] == "," and tokens[4].isdecimal()
    return extension(ER.TOO_BIG_SCALE, "A scale above 30") if has_scale and float(tokens[4]) > 30 else None


def _decimal_digits(tokens: TokenWindow) -> FormWarning | None:
    is_zero = tokens.defines_table and (tokens[1], tokens[2], tokens[3]) == ("(", "0", ",")
    return extension(ER.M_BIGGER_THAN_D, "A scale with a precision of 0") if is_zero and tokens[4].strip("0") else None


def _distinct(tokens: TokenWindow) -> FormWarning | None:
    if tokens[-1] != "(":
        return None
    if tokens.call == "JSON_ARRAYAGG":
        return extension(ER.PARSE_ERROR, "DISTINCT in JSON_ARRAYAGG")
    is_window = tokens.call in ("COUNT", "SUM", "AVG") and tokens[tokens.after_parentheses(-1)] == "OVER"
    return extension(ER.NOT_SUPPORTED_YET, "DISTINCT in a window function") if is_window else None


def _window_position(tokens: TokenWindow) -> FormWarning | None:
    is_position = tokens.call == "OVER" and tokens[1].isdigit() and tokens[2] in (")", ",", "ASC", "DESC", "ORDER")
    return (
        extension(ER.WINDOW_ILLEGAL_ORDER_BY, "A number in a window's ORDER BY or PARTITION BY")
        if is_position
        else None
    )


def _is_count(tokens: TokenWindow, offset: int) -> bool:
    """Return True if the argument at `offset` is a literal or a variable, as MySQL requires of a number of rows."""
    return (tokens[offset].isdigit() or tokens[offset].startswith("@")) and tokens[offset + 1] in (",", ")")


def _ntile(tokens: TokenWindow) -> FormWarning | None:
    return (
        extension(ER.PARSE_ERROR, "An expression in NTILE") if tokens[1] == "(" and not _is_count(tokens, 2) else None
    )


def _lag(tokens: TokenWindow) -> FormWarning | None:
    depth = 0
    for offset in range(1, tokens.after_parentheses(1)):
        depth += (tokens[offset] == "(") - (tokens[offset] == ")")
        if depth == 1 and tokens[offset] == ",":
            return (
                None
                if _is_count(tokens, offset + 1)
                else extension(ER.PARSE_ERROR, f"An expression as {tokens[0]}'s offset")
            )
    return None


def _arrow(tokens: TokenWindow) -> FormWarning | None:
    return extension(ER.PARSE_ERROR, f"{tokens[0]} after an expression") if tokens[-1][:1] in "'\")@" else None


def _is_new_column(tokens: TokenWindow) -> bool:
    """Return True if the position is in the select list that names the columns of a table or view."""
    is_outermost = tokens.type in ("CREATE", "ALTER") and not tokens.calls
    return is_outermost and {"FROM", "UNION", "EXCEPT", "INTERSECT"}.isdisjoint(tokens.words[: tokens.index])


def _alias(tokens: TokenWindow) -> FormWarning | None:
    if (tokens[1] == "``" or tokens[1].endswith(" `")) and _is_new_column(tokens):
        return extension(ER.WRONG_COLUMN_NAME, "A column name that is empty or ends in a space")
    is_reserved = tokens[1] in RESERVED_BY_MYSQL and tokens[2] in (",", "FROM", "")
    return extension(ER.PARSE_ERROR, f"The name {tokens[1]} without quotes") if is_reserved else None


def _reads_target(tokens: TokenWindow) -> FormWarning | None:
    """Recognize a subquery in an INSERT's values that reads the target table under its own name."""
    if tokens.type not in ("INSERT", "REPLACE") or not tokens.in_values or {"FROM", "JOIN"} & set(tokens.calls[-8:]):
        return None
    target = next(word for word in tokens.words[1:] if word not in _BEFORE_TARGET)
    is_target = tokens[1].strip("`") == target.strip("`") and tokens[2] in _AFTER_TABLE
    return extension(ER.UPDATE_TABLE_USED, "A subquery on the target of an INSERT") if is_target else None


def _into(tokens: TokenWindow) -> FormWarning | None:
    is_nested = any(call not in ("", "(", "UNION", "ALL", "DISTINCT") for call in tokens.calls)
    following = (word for word in tokens.words[tokens.index :] if word in ("UNION", "SELECT"))
    is_misplaced = tokens[1].startswith("@") and (is_nested or next(following, "") == "UNION")
    return extension(ER.MISPLACED_INTO, "INTO in a subquery or before UNION") if is_misplaced else None


def _json_action(tokens: TokenWindow) -> FormWarning | None:
    """Recognize a clause of JSON_VALUE after ON ERROR, and a second ON EMPTY."""
    if tokens.call != "JSON_VALUE" or tokens[-1] != "ON" or tokens[1] == ")":
        return None
    is_misplaced = tokens[0] == "ERROR" or tokens[4 if tokens[1] == "DEFAULT" else 3] == "EMPTY"
    return extension(ER.PARSE_ERROR, "A repeated or misplaced clause of JSON_VALUE") if is_misplaced else None


def _index_name(tokens: TokenWindow) -> FormWarning | None:
    is_empty = tokens.defines_table and tokens[1] == "``" and tokens[-1] not in ("PRIMARY", "FOREIGN")
    return extension(ER.WRONG_NAME_FOR_INDEX, "An empty index name") if is_empty else None


def _table_name(tokens: TokenWindow) -> FormWarning | None:
    is_reserved = tokens.defines_table and tokens[1] in RESERVED_BY_MYSQL and tokens[2] == "("
    return extension(ER.PARSE_ERROR, f"The name {tokens[1]} without quotes") if is_reserved else None


def _row_length(tokens: TokenWindow) -> FormWarning | None:
    length = tokens[2 if tokens[1] == "=" else 1]
    is_too_large = tokens.defines_table and not tokens.calls and length.isdecimal() and int(length) >= 2**32
    return extension(ER.PARSE_ERROR, "An AVG_ROW_LENGTH of 4 GiB or more") if is_too_large else None


def _has_both_defaults(tokens: TokenWindow) -> bool:
    if tokens[1] == "(":
        end = tokens.after_parentheses(1)
        return tokens[end] == "DEFAULT" and tokens[end + 1] not in ("(", "NULL")
    return tokens[1] != "NULL" and (tokens[2], tokens[3]) == ("DEFAULT", "(")


def _default(tokens: TokenWindow) -> FormWarning | None:
    if tokens.call == "JSON_VALUE":
        return extension(ER.PARSE_ERROR, "DEFAULT NULL in JSON_VALUE") if tokens[1] == "NULL" else None
    if tokens.defines_table and _has_both_defaults(tokens):
        return extension(ER.INVALID_DEFAULT, "A literal default beside a default expression")
    if tokens.defines_table and tokens[1] in ("DATE", "TIME", "TIMESTAMP") and tokens[2].startswith("'"):
        return extension(ER.INVALID_DEFAULT, f"A {tokens[1]} literal without parentheses as a default")
    is_call = tokens.defines_table and tokens[1].isidentifier() and tokens[2] == "("
    is_standard = tokens[1] in _CURRENT_TIME
    return (
        extension(ER.PARSE_ERROR, "A default expression without parentheses") if is_call and not is_standard else None
    )


def _year_width(tokens: TokenWindow) -> FormWarning | None:
    has_width = tokens.defines_table and tokens[1] == "(" and tokens[2].isdigit() and tokens[2] != "4"
    return extension(ER.INVALID_YEAR_COLUMN_LENGTH, "A YEAR with a width other than 4") if has_width else None


def _clock_digits(tokens: TokenWindow) -> FormWarning | None:
    return extension(ER.PARSE_ERROR, "A negative precision") if (tokens[1], tokens[2]) == ("(", "-") else None


def _persistent(tokens: TokenWindow) -> FormWarning | None:
    return extension(ER.PARSE_ERROR, "PERSISTENT for STORED") if tokens.defines_table and tokens[-1] == ")" else None


def _table_type(tokens: TokenWindow) -> FormWarning | None:
    is_option = tokens.defines_table and not tokens.calls and tokens[1] == "="
    return extension(ER.PARSE_ERROR, "TYPE for ENGINE") if is_option else None


RULES: dict[str, Rule] = {
    **dict.fromkeys(("INT", "INTEGER", "VARCHAR"), _cast_type),
    "DOUBLE": _float_digits,
    "FLOAT": _float_digits,
    "DECIMAL": _decimal_digits,
    "DISTINCT": _distinct,
    "BY": _window_position,
    "NTILE": _ntile,
    "LAG": _lag,
    "LEAD": _lag,
    "->": _arrow,
    "->>": _arrow,
    "AS": _alias,
    "FROM": _reads_target,
    "JOIN": _reads_target,
    "INTO": _into,
    "DEFAULT": _default,
    **dict.fromkeys(("EMPTY", "ERROR"), _json_action),
    **dict.fromkeys(("KEY", "INDEX"), _index_name),
    "TABLE": _table_name,
    "AVG_ROW_LENGTH": _row_length,
    "PERSISTENT": _persistent,
    "TYPE": _table_type,
    "YEAR": _year_width,
    **dict.fromkeys(("NOW", "SYSDATE", "CURTIME"), _clock_digits),
}
