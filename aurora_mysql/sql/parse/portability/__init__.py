"""Find the syntax that MySQL 8.0 deprecates or rejects, so that a statement can warn about it."""
