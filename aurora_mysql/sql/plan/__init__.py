"""The third stage: orders the tables of a query, and chooses the index and the locks for each."""
