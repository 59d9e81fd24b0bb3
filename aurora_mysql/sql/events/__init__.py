"""Runs the scheduled events of CREATE EVENT."""
