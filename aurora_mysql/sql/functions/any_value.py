"""Declares ANY_VALUE, which returns its argument and exempts it from ONLY_FULL_GROUP_BY."""

from __future__ import annotations

from aurora_mysql.sql.functions.registry import first_length, special

special("any_value", arity=1, max_length=first_length, passes_argument=True)
