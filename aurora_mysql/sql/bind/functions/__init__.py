"""Binds the calls of built-in scalar functions. Their own rules are in `builtins`."""
