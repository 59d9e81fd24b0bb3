"""The PostgreSQL endpoint. An empty PostgreSQL server, the mirror, analyses statements, and our engine runs them."""
