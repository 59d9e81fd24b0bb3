"""Translate analysed trees to DuckDB SQL, which calls the mirror for what it cannot compute exactly."""
