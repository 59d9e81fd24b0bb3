"""Parse the types in casts and in the columns of JSON_TABLE."""

from __future__ import annotations

from sqlglot import exp
from sqlglot.dialects.mysql import MySQL

from aurora_mysql.sql.parse.grammar.cursor import INTEGER, STRING, GrammarCursor, is_word
from aurora_mysql.sql.parse.meta_keys import MetaKey
from aurora_mysql.sql.parse.tokens.keywords import word_set
from aurora_mysql.sql.parse.trees import Node, make_node

#: CAST target types and the maximum number of numeric arguments of each.
_CAST_TYPES = {
    **dict.fromkeys(word_set("SIGNED UNSIGNED INT INTEGER DATE YEAR JSON REAL"), 0),
    **dict.fromkeys(word_set("BINARY CHAR CHARACTER NCHAR VARCHAR TIME DATETIME FLOAT"), 1),
    **dict.fromkeys(word_set("DECIMAL DEC DOUBLE"), 2),
    **dict.fromkeys(word_set("POINT LINESTRING POLYGON GEOMETRYCOLLECTION GEOMCOLLECTION"), 0),
    **dict.fromkeys(word_set("MULTIPOINT MULTILINESTRING MULTIPOLYGON"), 0),
}
_IMPLIED_CHARSETS = {"ASCII": "latin1", "UNICODE": "ucs2", "NCHAR": "utf8mb3"}
#: The key in the meta of the type ``CHAR BINARY``.
HAS_BINARY_COLLATION = MetaKey[bool]("has_binary_collation")
#: sqlglot's type for each name of one or two words.
TYPES = {
    words: exp.DType[token.name]
    for words, token in MySQL.Tokenizer.KEYWORDS.items()
    if token in MySQL.Parser.TYPE_TOKENS and token.name in exp.DType.__members__
}


def parse_charset_name(cursor: GrammarCursor) -> Node:
    """Consume the name of a character set or collation."""
    if cursor.symbol == STRING:
        return cursor.pin(cursor.literal(STRING))
    return exp.Var(this=cursor.advance() if cursor.symbol == "BINARY" else cursor.name().this)


def accept_charset(cursor: GrammarCursor) -> Node | None:
    return parse_charset_name(cursor) if cursor.accept("CHARACTER", "SET") or cursor.accept("CHARSET") else None


def _parse_size(cursor: GrammarCursor) -> Node:
    return make_node(exp.DataTypeParam, this=cursor.pin(cursor.literal(INTEGER)))


def parse_cast_type(cursor: GrammarCursor) -> Node:
    is_national = cursor.accept("NATIONAL", "CHAR") or cursor.accept("NATIONAL", "CHARACTER")
    name = "NCHAR" if is_national else cursor.expect_any(_CAST_TYPES)
    if name not in TYPES:
        return exp.DataType(this=exp.DType.USERDEFINED, kind=cursor.tokens[cursor.position - 1].strip("`"))
    if name in ("SIGNED", "UNSIGNED"):
        cursor.accept_any(("INT", "INTEGER"))
    elif name == "DOUBLE":
        cursor.accept("PRECISION")
    sizes = []
    if _CAST_TYPES[name] and cursor.accept("("):
        sizes.append(_parse_size(cursor))
        if _CAST_TYPES[name] > 1 and cursor.accept(","):
            sizes.append(_parse_size(cursor))
        cursor.expect(")")
    # The presence of `nested` distinguishes a cast with a character set from CONVERT ... USING.
    node = make_node(exp.DataType, this=TYPES["DOUBLE" if name == "REAL" else name], expressions=sizes, nested=False)
    if "CHAR" in name:
        is_binary = cursor.accept("BINARY")
        implied = _IMPLIED_CHARSETS.get(cursor.accept_any(("ASCII", "UNICODE")) or name)
        if charset := accept_charset(cursor) or (implied and exp.Var(this=implied)):
            node.args.update(this=exp.DType.CHARACTER_SET, kind=charset)
        if is_binary or cursor.accept("BINARY"):
            HAS_BINARY_COLLATION.set(node, True)
        if cursor.accept("COLLATE"):
            if charset:
                cursor.refuse()
            node.args["collate"] = exp.column(parse_charset_name(cursor).name)
    return node


def parse_column_type(cursor: GrammarCursor) -> Node:
    """Consume the type of a column of JSON_TABLE, up to its character set."""
    cursor.require(is_word(cursor.symbol) and cursor.symbol not in ("EXISTS", "PATH"))
    name = cursor.advance().upper()
    if f"{name} {cursor.symbol}" in TYPES:
        name += " " + cursor.advance().upper()
    kind = TYPES.get(name)
    sizes = cursor.enclosed_list(_parse_size) if cursor.symbol == "(" else []
    if kind is not None and cursor.accept("UNSIGNED"):
        kind = exp.DType.__members__.get("U" + kind.name)
    if kind is None:
        cursor.refuse()
    return make_node(exp.DataType, this=kind, expressions=sizes)
