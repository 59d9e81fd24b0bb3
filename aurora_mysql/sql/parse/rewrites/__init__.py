"""Shortens huge lists and deep nesting before a statement is parsed."""
