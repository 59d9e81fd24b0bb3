"""The work that a schema change does on existing rows: copying, computing and validating them."""
