"""The plans of INSERT, UPDATE, DELETE and TRUNCATE."""
