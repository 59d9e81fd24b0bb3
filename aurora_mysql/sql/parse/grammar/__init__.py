"""A recursive-descent parser for MySQL's queries and writes, which builds sqlglot's nodes.

sqlglot's own parser accepts many dialects and skips tokens that it does not expect, so a statement with a typo could
run with a different meaning. Each class here adds rules to the one before: cursor, operands, expressions, calls,
tables, queries, statements. A rule is named after the construct that it consumes, and sets a node's arguments in
sqlglot's order, which is the order of tree walks.
"""
