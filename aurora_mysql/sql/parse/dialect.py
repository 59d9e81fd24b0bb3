"""Name the marks and calls by which the syntax trees of MySQL's statements extend sqlglot's nodes."""

from aurora_mysql.sql.parse.meta_keys import MetaKey

#: The key in a Cast node's meta that distinguishes a typed literal from CAST().
TYPED_LITERAL = MetaKey[bool]("typed_literal")
#: The meta key that holds the character set of a string literal from a connection that doesn't use UTF-8.
LITERAL_CHARSET = MetaKey[str]("literal_charset")
#: The meta key that holds the collation of the connection that created the view of a string literal.
LITERAL_COLLATION = MetaKey[str]("literal_collation")
#: The name of the call DEFAULT(column).
DEFAULT_OF = "_DEFAULT_OF"
