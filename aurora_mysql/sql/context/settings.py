"""The session variables that change what a statement means, as one immutable object.

Sessions share cached plans, and a session's :class:`SessionSettings` are part of the cache key. Planners therefore read
`PlanContext.settings` and no other variable. To make a variable available to planners, add its name to `SETTING_NAMES`
and a field of the same name to the class.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any
from weakref import WeakValueDictionary

from aurora_mysql.catalog.model import VariableValue
from aurora_mysql.catalog.values.zero_date import DateRules
from aurora_mysql.sql.context.variables.variable_definitions import VARIABLES
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode, parse_sql_mode
from aurora_mysql.sql.udf.temporal import zone

SETTING_NAMES = (
    "sql_mode", "time_zone", "character_set_connection", "collation_connection", "sql_select_limit", "sql_safe_updates",
    "cte_max_recursion_depth", "group_concat_max_len", "default_week_format", "block_encryption_mode",
    "div_precision_increment", "sql_auto_is_null", "aurora_memory_plans", "aurora_wide_decimals", "lc_time_names",
)  # fmt: skip
_DEFAULTS = tuple(VARIABLES[name].default for name in SETTING_NAMES)


@dataclass(frozen=True, slots=True, weakref_slot=True, eq=False)
class SessionSettings:
    """The values of the variables in `SETTING_NAMES`, and values derived from them.

    Get instances from :meth:`from_variables`. It interns them, so they are compared and hashed by identity.
    """

    sql_mode: SqlMode
    time_zone: str
    character_set_connection: str
    collation_connection: str
    sql_select_limit: int
    sql_safe_updates: bool
    cte_max_recursion_depth: int
    group_concat_max_len: int
    default_week_format: int
    block_encryption_mode: str
    div_precision_increment: int
    sql_auto_is_null: bool
    aurora_memory_plans: bool
    aurora_wide_decimals: bool
    lc_time_names: str

    # Code that runs for each statement or row reads the fields below, because testing a flag is several times slower.
    #: `sql_mode` as ``@@sql_mode`` shows it.
    sql_mode_text: str
    #: Writing an invalid value is an error instead of a warning.
    strict: bool
    date_rules: DateRules
    #: A backslash in a string literal starts an escape sequence.
    backslash_escapes: bool
    ansi_quotes: bool
    #: Inserting 0 into an AUTO_INCREMENT column generates a value.
    zero_generates_id: bool
    #: `time_zone`, or "UTC" for any of its synonyms.
    zone_name: str
    tzinfo: dt.tzinfo

    @staticmethod
    def from_variables(variables: Mapping[str, VariableValue]) -> SessionSettings:
        """Return the settings for a session's variables. A missing variable has its built-in default."""
        return _intern(tuple(map(variables.get, SETTING_NAMES, _DEFAULTS, strict=False)))


_instances: WeakValueDictionary[tuple[object, ...], SessionSettings] = WeakValueDictionary()


# The cache keeps recent instances alive, so that a session that alternates between two values doesn't rebuild them.
@lru_cache(maxsize=256)
def _intern(values: tuple[Any, ...]) -> SessionSettings:
    fields = dict(zip(SETTING_NAMES, values, strict=True))
    mode = fields["sql_mode"] = parse_sql_mode(fields["sql_mode"])
    zone_name = "UTC" if fields["time_zone"].upper() in ("SYSTEM", "UTC", "+00:00") else fields["time_zone"]
    settings = SessionSettings(
        **fields,
        sql_mode_text=str(mode),
        strict=SqlMode.STRICT_TRANS_TABLES in mode or SqlMode.STRICT_ALL_TABLES in mode,
        date_rules=DateRules(
            zero=SqlMode.NO_ZERO_DATE not in mode,
            partial=SqlMode.NO_ZERO_IN_DATE not in mode,
            invalid=SqlMode.ALLOW_INVALID_DATES in mode,
            truncates_fractions=SqlMode.TIME_TRUNCATE_FRACTIONAL in mode,
        ),
        backslash_escapes=SqlMode.NO_BACKSLASH_ESCAPES not in mode,
        ansi_quotes=SqlMode.ANSI_QUOTES in mode,
        zero_generates_id=SqlMode.NO_AUTO_VALUE_ON_ZERO not in mode,
        zone_name=zone_name,
        tzinfo=zone(zone_name) or dt.UTC,
    )
    return _instances.setdefault(tuple(fields.values()), settings)
