"""Parses a statement and passes it to the planner of its kind."""
