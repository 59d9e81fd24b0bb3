"""Copy the log of a global database from its primary region to the secondary ones."""
