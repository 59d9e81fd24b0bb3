"""Compiles the expressions and statements of stored programs for the core."""
