"""Vectorized writes, which keep many rows as Arrow columns."""
