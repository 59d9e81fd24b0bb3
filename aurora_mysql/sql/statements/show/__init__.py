"""SHOW and DESCRIBE statements, and the system tables of information_schema, performance_schema, mysql and sys."""
