"""Runs a session's statements: finds their cached plans, checks privileges and records the outcomes."""
