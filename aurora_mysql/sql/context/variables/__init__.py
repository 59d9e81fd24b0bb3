"""The definitions of the system variables."""
