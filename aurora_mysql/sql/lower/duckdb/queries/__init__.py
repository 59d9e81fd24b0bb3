"""Writes the DuckDB SQL of bound queries."""
