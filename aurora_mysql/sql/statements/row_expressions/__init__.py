"""Binds expressions over one stored row, such as the values of writes and CHECK constraints."""
