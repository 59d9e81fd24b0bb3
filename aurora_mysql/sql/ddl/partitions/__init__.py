"""DDL of table partitioning."""
