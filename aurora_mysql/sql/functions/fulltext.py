"""Declares MATCH ... AGAINST.

`core/native/src/inverted/` parses the search string and ranks the rows, for both executors.
"""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.functions.registry import special

special("match", syntax={exp.MatchAgainst: ("expressions",)})
