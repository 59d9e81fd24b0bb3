"""EXPLAIN, which shows the plans of the row executor and of DuckDB in PostgreSQL's terms."""
