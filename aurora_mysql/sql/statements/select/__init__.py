"""Builds the plan of a SELECT statement from its stages, with INTO, locking clauses and side effects."""
