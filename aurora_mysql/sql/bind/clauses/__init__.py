"""Binds the clauses of a query: WITH, FROM, GROUP BY, windows, ORDER BY and set operations."""
