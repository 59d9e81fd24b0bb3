"""Conversions of single computed values."""
