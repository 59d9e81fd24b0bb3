"""An instance's DuckDB file as a cache of the chunk store, which also tracks the blocks that have changed."""
