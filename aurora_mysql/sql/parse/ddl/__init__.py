"""The parser and syntax tree of schema statements."""
