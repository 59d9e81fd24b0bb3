"""Parse JSON_VALUE, whose clauses become the arguments of an internal function."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.parse.grammar.cursor import GrammarCursor
from aurora_mysql.sql.parse.grammar.data_types import parse_cast_type
from aurora_mysql.sql.parse.grammar.expressions import parse_arithmetic, parse_expression
from aurora_mysql.sql.parse.grammar.operands import make_call
from aurora_mysql.sql.parse.meta_keys import MetaKey
from aurora_mysql.sql.parse.trees import Node, make_node

#: The internal name of a call with clauses. Its arguments are the document, the path, NULL cast to the RETURNING type,
#: and the ON EMPTY and ON ERROR actions (each the word ERROR or a value).
WITH_CLAUSES = "_json_value"
#: The meta key of an action that the call has, as opposed to an implied NULL.
WRITTEN = MetaKey[bool]("written")


def parse_json_value(cursor: GrammarCursor) -> Node:
    """Consume the arguments and clauses of JSON_VALUE."""
    arguments = cursor.comma_list(parse_expression)
    if cursor.symbol == ")":
        return make_call("JSON_VALUE", arguments)
    kind: Node = exp.Null()
    if cursor.accept("RETURNING"):
        kind = make_node(exp.Cast, this=kind, to=parse_cast_type(cursor))
    actions: dict[str, Node] = {"EMPTY": exp.Null(), "ERROR": exp.Null()}
    while cursor.symbol != ")":
        word = cursor.expect_any(("DEFAULT", "NULL", "ERROR"))
        action = parse_arithmetic(cursor) if word == "DEFAULT" else exp.Null() if word == "NULL" else exp.Var(this=word)
        WRITTEN.set(action, True)
        cursor.expect("ON")
        actions[cursor.expect_any(actions)] = action
    return make_call(WITH_CLAUSES, [*arguments, kind, *actions.values()])
