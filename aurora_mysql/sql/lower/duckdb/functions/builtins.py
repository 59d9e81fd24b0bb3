"""Importing this module registers the hooks of every theme."""

from aurora_mysql.sql.lower.duckdb.functions import (  # noqa: F401
    clock,
    control_flow,
    encoding,
    fulltext,
    information,
    intervals,
    json,
    numeric,
    spatial,
    string_search,
    strings,
    substrings,
    temporal,
    temporal_conversion,
)
