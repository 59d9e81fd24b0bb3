"""The session of a client that has logged in: its messages, statements, transactions and settings."""
