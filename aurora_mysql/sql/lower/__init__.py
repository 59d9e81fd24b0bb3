"""The fourth stage: turns a bound tree and its plan into a program for the row executor, or into SQL for DuckDB."""
