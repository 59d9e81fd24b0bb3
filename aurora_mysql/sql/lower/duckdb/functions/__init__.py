"""Lowers the calls of built-in scalar functions. `calls` is the mechanism, and each theme has a module of hooks."""
