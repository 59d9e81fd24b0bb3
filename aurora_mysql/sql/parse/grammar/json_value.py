"""Parse the clauses of JSON_VALUE, which sqlglot does not support."""

from __future__ import annotations

from typing import Any

from sqlglot import exp
from sqlglot.tokens import TokenType  # type: ignore[attr-defined]

#: The internal name of a call with clauses. Its arguments are the document, the path, NULL cast to the RETURNING type,
#: and the ON EMPTY and ON ERROR actions (each the word ERROR or a value).
WITH_CLAUSES = "_json_value"
#: The meta key of an action that the call has, as opposed to an implied NULL.
WRITTEN = "written"


def parse_json_value(parser: Any) -> exp.Anonymous:
    """Parse the arguments and clauses of JSON_VALUE."""
    arguments = parser._parse_csv(parser._parse_assignment)
    if parser._match(TokenType.R_PAREN, advance=False):
        return exp.Anonymous(this="JSON_VALUE", expressions=arguments)
    kind: exp.Expr = exp.Null()
    if parser._match(TokenType.RETURNING):
        kind = exp.Cast(this=exp.Null(), to=parser._parse_types())
    actions: dict[bool, exp.Expr] = {True: exp.Null(), False: exp.Null()}
    while not parser._match(TokenType.R_PAREN, advance=False):
        parser._match(TokenType.DEFAULT)
        action = exp.var("ERROR") if parser._match_text_seq("ERROR") else parser._parse_unary()
        is_empty = bool(parser._match_text_seq("ON", "EMPTY"))
        if not (is_empty or parser._match_text_seq("ON", "ERROR")):
            parser.raise_error("Expecting ON EMPTY or ON ERROR")
        action.meta[WRITTEN] = True
        actions[is_empty] = action
    return exp.Anonymous(this=WITH_CLAUSES, expressions=[*arguments, kind, actions[True], actions[False]])
