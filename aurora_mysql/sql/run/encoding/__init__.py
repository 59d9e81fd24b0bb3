"""Vectorized encoding of result rows as protocol packets."""
