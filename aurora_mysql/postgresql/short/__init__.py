"""The plans of short statements, which find their rows in the row store."""
