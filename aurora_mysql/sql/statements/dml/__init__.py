"""Data-changing statements: find, lock, compute and check rows, then add them to the transaction's write set."""
