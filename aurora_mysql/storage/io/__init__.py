"""Disk and runtime interfaces, native threads and fault injection."""
