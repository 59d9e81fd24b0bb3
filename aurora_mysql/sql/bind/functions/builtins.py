"""The entry points for binding calls. Importing this module registers the rules of every theme."""

from aurora_mysql.sql.bind.functions import (  # noqa: F401
    any_value,
    control_flow,
    fulltext,
    information,
    intervals,
    json,
    numeric,
    string_search,
    strings,
    temporal,
)
from aurora_mysql.sql.bind.functions.calls import bind_call, bind_function

__all__ = ["bind_call", "bind_function"]
