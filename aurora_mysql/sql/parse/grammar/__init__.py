"""A recursive-descent parser for MySQL's queries and writes, which builds sqlglot's nodes.

sqlglot's own parser accepts many dialects and skips tokens that it does not expect, so a statement with a typo could
run with a different meaning. A rule is a function that consumes a construct from a `GrammarCursor`, which has all of
the parser's state. It sets a node's arguments in sqlglot's order, which is the order of tree walks.

Each module imports rules from those before it: operands, expressions, calls, tables, queries, statements. It reaches
the rules of a later module through `GrammarCursor.rules`.
"""
