"""Counts and records statements and connections."""
