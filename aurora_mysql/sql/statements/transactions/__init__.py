"""BEGIN, COMMIT, savepoints and LOCK TABLES."""
