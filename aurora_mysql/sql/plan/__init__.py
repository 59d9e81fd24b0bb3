"""The access planner: it orders the tables of a query, and chooses the index through which each one is read."""
