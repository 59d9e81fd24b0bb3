"""Work on single rows in Python: their values, simple expressions over them, and lookups in the row store."""
