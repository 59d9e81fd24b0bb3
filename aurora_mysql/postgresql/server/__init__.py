"""The listeners of the PostgreSQL endpoint, and the login of its clients."""
