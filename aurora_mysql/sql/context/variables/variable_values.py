"""Validate and normalize the values of system variables."""

from __future__ import annotations

import re
from collections.abc import Callable
from decimal import Decimal

from aurora_mysql.catalog.collations.charsets import WIDE_CHARSETS, get_charset, get_collation
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.context.variables.log_variables import try_normalize_audit_events
from aurora_mysql.sql.context.variables.tls_policy import OFFERED, try_normalize_tls_list
from aurora_mysql.sql.context.variables.variable_definitions import Variable
from aurora_mysql.sql.parse.tokens.sql_mode import decode_sql_mode, parse_sql_mode
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.udf.locales import find_locale
from aurora_mysql.sql.udf.temporal import zone

#: Receives the level, the number and the message of a warning.
Warn = Callable[[str, int, str], None]

#: The last second of the year 3000, the latest timestamp that MySQL accepts.
_MAX_TIMESTAMP_S = 32_536_771_199
_OFFSET = re.compile(r"([+-])(\d{1,2}):(\d{2})$", re.ASCII)
_MAX_VALUE_LENGTH = 1 << 16


def validate_value(name: str, variable: Variable, value: Value, warn: Warn) -> Value:
    """Return `value` as the variable stores it. Raises MySQLError. An integer is clamped with a warning."""
    default = variable.default
    if isinstance(value, str | bytes) and len(value) > _MAX_VALUE_LENGTH:
        raise mysql_error(ER.WRONG_VALUE_FOR_VAR, name, value[:200])
    if name.startswith(("character_set_", "collation_")) and str(value).upper() == "NULL":
        value = "NULL"  # SET passes a bare word on as it was written.
    if value == "NULL" and not isinstance(default, int | float):
        if name == "character_set_results":
            # NULL disables the conversion of results.
            return None
        raise mysql_error(ER.WRONG_VALUE_FOR_VAR, name, value)
    if name == "sql_mode":
        return str(decode_sql_mode(value) if isinstance(value, int) else parse_sql_mode(str(value)))
    if name == "time_zone":
        return _time_zone(value)
    if name == "lc_time_names":
        return _locale(name, value)
    if variable.choices:
        return _choice(name, variable.choices, value)
    if isinstance(default, bool):
        return _boolean(name, value)
    if isinstance(default, int):
        return _integer(name, variable, value, warn)
    if isinstance(default, float):
        if isinstance(value, str | bytes):
            raise mysql_error(ER.WRONG_TYPE_FOR_VAR, name)
        return float(value)
    if name.startswith(("character_set_", "collation_")):
        return _charset(name, value)
    if not isinstance(value, str):
        raise mysql_error(ER.WRONG_TYPE_FOR_VAR, name)
    if name != "server_audit_events" and name not in OFFERED:
        return value
    normalized = try_normalize_tls_list(name, value) if name in OFFERED else try_normalize_audit_events(value)
    if normalized is None:
        raise mysql_error(ER.WRONG_VALUE_FOR_VAR, name, value)
    return normalized


def _boolean(name: str, value: Value) -> bool:
    text = str(value).upper()
    if name == "updatable_views_with_limit" and text in ("YES", "NO"):
        return text == "YES"
    if text in ("1", "ON", "TRUE"):
        return True
    if text in ("0", "OFF", "FALSE"):
        return False
    raise mysql_error(ER.WRONG_VALUE_FOR_VAR, name, value)


def _integer(name: str, variable: Variable, value: Value, warn: Warn) -> Value:
    if name == "timestamp" and isinstance(value, int | float | Decimal):
        if value < 0:
            warn("Warning", ER.TRUNCATED_WRONG_VALUE, f"Truncated incorrect timestamp value: '{value}'")
            return 0
        if value > _MAX_TIMESTAMP_S:
            raise mysql_error(ER.WRONG_VALUE_FOR_VAR, name, value)
        # The fraction is rounded to microseconds, but never up to the next second.
        return value if isinstance(value, int) else int(value) + min(round(float(value % 1), 6), 0.999999)
    if isinstance(value, bool) or not isinstance(value, int):
        raise mysql_error(ER.WRONG_TYPE_FOR_VAR, name)
    bounded = min(max(value, variable.low), variable.high)
    if bounded != value:
        warn("Warning", ER.TRUNCATED_WRONG_VALUE, f"Truncated incorrect {name} value: '{value}'")
    return bounded


def _choice(name: str, choices: tuple[str, ...], value: Value) -> str:
    if isinstance(value, int) and 0 <= value < len(choices):
        return choices[value]
    for choice in choices:
        if str(value).upper().replace(" ", "-") == choice.upper().replace(" ", "-"):
            return choice
    raise mysql_error(ER.WRONG_VALUE_FOR_VAR, name, value)


def _locale(name: str, value: Value) -> str:
    if not isinstance(value, str | int):
        raise mysql_error(ER.WRONG_TYPE_FOR_VAR, name)
    locale = find_locale(value)
    if locale is None:
        raise mysql_error(ER.UNKNOWN_LOCALE, value)
    return locale.name


def _time_zone(value: Value) -> str:
    name = str(value)
    if name.upper() == "SYSTEM":
        return "SYSTEM"
    offset = _OFFSET.match(name)
    if offset is not None:
        minutes = int(offset[2]) * 60 + int(offset[3])
        if int(offset[3]) < 60 and minutes <= (14 * 60 if offset[1] == "+" else 13 * 60 + 59):
            return f"{offset[1]}{int(offset[2]):02d}:{offset[3]}"
    elif (found := zone(name)) is not None:
        return str(found)  # the zone's own spelling
    raise mysql_error(ER.UNKNOWN_TIME_ZONE, name)


def _charset(name: str, value: Value) -> str:
    text = str(value)
    if name in ("character_set_client", "character_set_results") and text.lower() in WIDE_CHARSETS:
        raise mysql_error(ER.WRONG_VALUE_FOR_VAR, name, text)
    return get_collation(text).name if name.startswith("collation_") else get_charset(text).name


def warn_if_deprecated(name: str, value: Value, warn: Warn) -> None:
    if name != "restrict_fk_on_non_standard_key":
        return
    if value:
        warn("Warning", ER.WARN_DEPRECATED_SYNTAX_NO_REPLACEMENT, f"'{name}' is deprecated in MySQL 8.4.")
    else:
        warning = mysql_error(ER.WARN_DEPRECATED_WITH_NOTE, name, "Give each foreign key a unique key in its parent.")
        warn("Warning", warning.errno, warning.message)
