"""Schema statements. The mirror tries each one, and the engine runs the MySQL statements with the same effect."""
