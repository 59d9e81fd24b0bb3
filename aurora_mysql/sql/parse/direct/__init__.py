"""Build sqlglot's trees directly from tokens, for the syntax that applications commonly send.

The general path validates the tokens, joins them, and lets sqlglot tokenize and parse the text. It alone defines the
trees and the errors. This parser accepts only valid statements, and declines whatever it doesn't know. Its trees equal
sqlglot's, except that they omit text positions and unset arguments.
"""
