"""Takes a query through the stages: binding, planning, and lowering for the row executor and for DuckDB."""

from aurora_mysql.sql import builtins  # noqa: F401
