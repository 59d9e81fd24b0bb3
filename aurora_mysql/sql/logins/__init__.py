"""Looks up accounts for logins, and starts, resets and ends the state of a session."""
