"""Rewrites the tokens of a statement before it is parsed, so that its plan is cheaper or serves more statements."""
