"""Writes the DuckDB SQL of a bound statement, when the statement first needs it."""
