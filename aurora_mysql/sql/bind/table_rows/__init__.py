"""Binds the queries that find the stored rows of tables, for writes and locks."""
