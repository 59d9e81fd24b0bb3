"""The second stage: one pass over a query resolves its names and types, and builds its bound tree."""
