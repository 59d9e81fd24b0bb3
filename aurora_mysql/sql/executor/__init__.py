"""Runs a session's statements: checks privileges, repeats failed attempts and records the outcomes."""
