"""Runs lowered queries in the row executor or in DuckDB, with their locks."""
