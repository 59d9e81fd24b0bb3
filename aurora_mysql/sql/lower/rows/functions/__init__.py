"""Spells the built-in functions whose declarations have neither an opcode nor a sufficient Python body."""
