"""Encodes and decodes the binary log of MySQL and MariaDB. Nothing in this package performs I/O."""
