"""Rewrite users' functions for the mirror, so that their statements which use tables run in the caller's session."""
