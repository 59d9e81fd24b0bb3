"""Builds the bound tree of an expression from its typed operands, with the conversions that its operator needs."""
