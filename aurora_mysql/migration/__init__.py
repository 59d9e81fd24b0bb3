"""Migration from a running MySQL or MariaDB server. This package is a client of both servers and uses only SQL."""
