"""Spells conversions and operators with the opcodes of the row executor."""
