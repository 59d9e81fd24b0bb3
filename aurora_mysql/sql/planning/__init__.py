"""Finds or builds the plan of a statement's text, on the event loop or in a worker thread."""
