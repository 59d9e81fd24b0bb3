"""Writes the DuckDB SQL of each operator and cast, when the binder visits it."""
