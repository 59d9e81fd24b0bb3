"""Compiles repeated statements and stored programs, so that the native core runs them without Python."""
