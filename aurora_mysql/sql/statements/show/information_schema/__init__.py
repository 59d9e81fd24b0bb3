"""The system tables of information_schema, performance_schema, mysql and sys."""
