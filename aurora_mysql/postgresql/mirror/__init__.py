"""The mirror: a private PostgreSQL server that has the definitions of the tables, but none of their rows."""
