"""Export the tables of a snapshot or a cluster as Parquet files.

`launcher` starts `main` as a process of its own. It restores the state into a temporary DuckDB file, and reads that.
"""
