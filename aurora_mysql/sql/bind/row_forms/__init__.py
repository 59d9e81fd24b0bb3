"""Builds row forms: the trees with explicit conversions and opcodes that the planner and the row lowering read."""
