"""The built-in scalar functions, one module per theme. Importing the package registers all of them."""

from aurora_mysql.sql.functions.scalar import (  # noqa: F401
    bits,
    clock,
    control_flow,
    digests,
    encoding,
    formatting,
    gtids,
    information,
    intervals,
    json,
    network,
    numeric,
    regexps,
    string_search,
    strings,
    substrings,
    temporal,
    temporal_conversion,
)
