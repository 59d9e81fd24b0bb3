"""Describes tables and statements to the row writer in `core/native/src/write/`, and answers its requests."""
