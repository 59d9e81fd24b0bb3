"""One planner for each kind of statement, which takes the statement through binding, planning and lowering."""

from aurora_mysql.sql import builtins  # noqa: F401
