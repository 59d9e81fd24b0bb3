"""One rule for each operator, which binds its operands and derives its type."""
