"""Capture the statements of real applications and replay them, for scripts/bench/applications."""
