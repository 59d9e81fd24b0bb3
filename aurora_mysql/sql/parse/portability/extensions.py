"""The forms that this server accepts and MySQL 8.0 rejects, by their first token.

Each warning has the number of MySQL's error. docs/reference/mysql.md lists the forms.
"""

from __future__ import annotations

from collections.abc import Callable

from aurora_mysql.errors import ER
from aurora_mysql.sql.parse.portability.window import Form, FormWarning, TokenWindow
from aurora_mysql.sql.parse.tokens.keywords import RESERVED_BY_MYSQL

_CURRENT_TIME = ("CURRENT_TIMESTAMP", "NOW", "LOCALTIME", "LOCALTIMESTAMP")
_BEFORE_TARGET = ("INTO", "IGNORE", "LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED")
#: The tokens that can follow a table that has no alias.
_AFTER_TABLE = (")", ",", "WHERE", "ORDER", "GROUP", "LIMIT", "JOIN", "LEFT", "INNER", "ON")


def extension(errno: int, form: str) -> FormWarning:
    """Return the warning for a form that MySQL rejects with `errno`."""
    return errno, f"{form} is an extension that MySQL 8.0 rejects."


def _rejected(words: str, form: str, matches: Callable[[TokenWindow], bool], errno: int = ER.PARSE_ERROR) -> Form:
    return Form(words, extension(errno, form), matches)


def _is_cast_target(at: TokenWindow) -> bool:
    return (at.call, at[-1]) in (("CAST", "AS"), ("CONVERT", ","))


def _is_in_window_call(at: TokenWindow) -> bool:
    return at[-1] == "(" and at.call in ("COUNT", "SUM", "AVG") and at[at.after_parentheses(-1)] == "OVER"


def _sorts_window_by_number(at: TokenWindow) -> bool:
    return at.call == "OVER" and at[1].isdigit() and at[2] in (")", ",", "ASC", "DESC", "ORDER")


def _is_count(at: TokenWindow, offset: int) -> bool:
    """Return True if the argument at `offset` is a literal or a variable, as MySQL requires of a number of rows."""
    return (at[offset].isdigit() or at[offset].startswith("@")) and at[offset + 1] in (",", ")")


def _has_computed_offset(at: TokenWindow) -> bool:
    depth = 0
    for offset in range(1, at.after_parentheses(1)):
        depth += (at[offset] == "(") - (at[offset] == ")")
        if depth == 1 and at[offset] == ",":
            return not _is_count(at, offset + 1)
    return False


def _names_column_badly(at: TokenWindow) -> bool:
    """Recognize an invalid name in the select list that names the columns of a table or view."""
    if at.type not in ("CREATE", "ALTER") or at.calls or not (at[1] == "``" or at[1].endswith(" `")):
        return False
    return {"FROM", "UNION", "EXCEPT", "INTERSECT"}.isdisjoint(at.words[: at.index])


def _reads_target(at: TokenWindow) -> bool:
    """Recognize a subquery in an INSERT's values that reads the target table under its own name."""
    if at.type not in ("INSERT", "REPLACE") or not at.in_values or {"FROM", "JOIN"} & set(at.calls[-8:]):
        return False
    target = next(word for word in at.words[1:] if word not in _BEFORE_TARGET)
    return at[1].strip("`") == target.strip("`") and at[2] in _AFTER_TABLE


def _is_misplaced_into(at: TokenWindow) -> bool:
    if not at[1].startswith("@"):
        return False
    is_nested = any(call not in ("", "(", "UNION", "ALL", "DISTINCT") for call in at.calls)
    following = (word for word in at.words[at.index :] if word in ("UNION", "SELECT"))
    return is_nested or next(following, "") == "UNION"


def _is_misplaced_action(at: TokenWindow) -> bool:
    """Recognize a clause of JSON_VALUE after ON ERROR, and a second ON EMPTY."""
    is_followed = at.call == "JSON_VALUE" and at[-1] == "ON" and at[1] != ")"
    return is_followed and (at[0] == "ERROR" or at[4 if at[1] == "DEFAULT" else 3] == "EMPTY")


def _has_large_scale(at: TokenWindow) -> bool:
    return at[1] == "(" and not _is_cast_target(at) and at[3] == "," and at[4].isdecimal() and float(at[4]) > 30


def _has_only_scale(at: TokenWindow) -> bool:
    return at.precedes("(", "0", ",") and at[4].strip("0") != ""


def _has_unusual_width(at: TokenWindow) -> bool:
    return at[1] == "(" and at[2].isdigit() and at[2] != "4"


def _has_empty_name(at: TokenWindow) -> bool:
    return at[1] == "``" and at[-1] not in ("PRIMARY", "FOREIGN")


def _has_large_length(at: TokenWindow) -> bool:
    length = at[2 if at[1] == "=" else 1]
    return not at.calls and length.isdecimal() and int(length) >= 2**32


def _has_both_defaults(at: TokenWindow) -> bool:
    if at.call == "JSON_VALUE":
        return False
    if at[1] == "(":
        end = at.after_parentheses(1)
        return at[end] == "DEFAULT" and at[end + 1] not in ("(", "NULL")
    return at[1] != "NULL" and (at[2], at[3]) == ("DEFAULT", "(")


def _is_typed_default(at: TokenWindow) -> bool:
    return at.call != "JSON_VALUE" and at[1] in ("DATE", "TIME", "TIMESTAMP") and at[2].startswith("'")


def _is_called_default(at: TokenWindow) -> bool:
    return at.call != "JSON_VALUE" and at[1].isidentifier() and at[2] == "(" and at[1] not in _CURRENT_TIME


FORMS = (
    _rejected("INT INTEGER VARCHAR", "A cast to {0}", _is_cast_target),
    _rejected("DOUBLE", "A cast to DOUBLE(M,D)", lambda at: at[1] == "(" and _is_cast_target(at)),
    _rejected("DISTINCT", "DISTINCT in JSON_ARRAYAGG", lambda at: at[-1] == "(" and at.call == "JSON_ARRAYAGG"),
    _rejected("DISTINCT", "DISTINCT in a window function", _is_in_window_call, ER.NOT_SUPPORTED_YET),
    _rejected(
        "BY", "A number in a window's ORDER BY or PARTITION BY", _sorts_window_by_number, ER.WINDOW_ILLEGAL_ORDER_BY
    ),
    _rejected("NTILE", "An expression in NTILE", lambda at: at[1] == "(" and not _is_count(at, 2)),
    _rejected("LAG LEAD", "An expression as {0}'s offset", _has_computed_offset),
    _rejected("-> ->>", "{0} after an expression", lambda at: at[-1][:1] in "'\")@"),
    _rejected("AS", "A column name that is empty or ends in a space", _names_column_badly, ER.WRONG_COLUMN_NAME),
    _rejected(
        "AS", "The name {1} without quotes", lambda at: at[1] in RESERVED_BY_MYSQL and at[2] in (",", "FROM", "")
    ),
    _rejected("FROM JOIN", "A subquery on the target of an INSERT", _reads_target, ER.UPDATE_TABLE_USED),
    _rejected("INTO", "INTO in a subquery or before UNION", _is_misplaced_into, ER.MISPLACED_INTO),
    _rejected("DEFAULT", "DEFAULT NULL in JSON_VALUE", lambda at: at.call == "JSON_VALUE" and at[1] == "NULL"),
    _rejected("EMPTY ERROR", "A repeated or misplaced clause of JSON_VALUE", _is_misplaced_action),
    _rejected("NOW SYSDATE CURTIME", "A negative precision", lambda at: at.precedes("(", "-")),
)
#: These count only in the definitions of CREATE TABLE and ALTER TABLE.
TABLE_FORMS = (
    _rejected("DOUBLE FLOAT", "A scale above 30", _has_large_scale, ER.TOO_BIG_SCALE),
    _rejected("DECIMAL", "A scale with a precision of 0", _has_only_scale, ER.M_BIGGER_THAN_D),
    _rejected("YEAR", "A YEAR with a width other than 4", _has_unusual_width, ER.INVALID_YEAR_COLUMN_LENGTH),
    _rejected("KEY INDEX", "An empty index name", _has_empty_name, ER.WRONG_NAME_FOR_INDEX),
    _rejected("TABLE", "The name {1} without quotes", lambda at: at[1] in RESERVED_BY_MYSQL and at[2] == "("),
    _rejected("AVG_ROW_LENGTH", "An AVG_ROW_LENGTH of 4 GiB or more", _has_large_length),
    _rejected("DEFAULT", "A literal default beside a default expression", _has_both_defaults, ER.INVALID_DEFAULT),
    _rejected("DEFAULT", "A {1} literal without parentheses as a default", _is_typed_default, ER.INVALID_DEFAULT),
    _rejected("DEFAULT", "A default expression without parentheses", _is_called_default),
    _rejected("PERSISTENT", "PERSISTENT for STORED", lambda at: at[-1] == ")"),
    _rejected("TYPE", "TYPE for ENGINE", lambda at: not at.calls and at[1] == "="),
)
