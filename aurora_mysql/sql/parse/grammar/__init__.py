"""The parts of MySQL's grammar that sqlglot does not enforce or know.

sqlglot accepts many dialects and skips tokens that it does not expect, so a statement with a typo could run with a
different meaning. :mod:`.statements` therefore validates queries and DML against MySQL's grammar first, without
building a tree.
"""
