"""DDL of stored procedures, functions, triggers and events."""
