"""Run queries over user tables in DuckDB, and expressions over given rows in the mirror."""
