"""aurora-mysql: a MySQL-protocol cluster over a six-copy redo volume, executed by DuckDB."""

__version__ = "0.1.0"
