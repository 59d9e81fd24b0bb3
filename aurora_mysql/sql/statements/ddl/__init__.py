"""Schema statements: parse them, validate them against the catalog, and log them as catalog changes."""
