"""EXPLAIN in its traditional and tree formats."""
