"""This package follows the binary log of an external MySQL or MariaDB server."""
