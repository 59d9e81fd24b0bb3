"""Splits text into tokens and statements."""
