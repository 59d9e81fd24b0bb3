"""Parse operators by precedence climbing."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.parse.grammar.cursor import GrammarCursor, is_word, make_identifier
from aurora_mysql.sql.parse.grammar.operands import (
    SUFFIXES,
    parse_collate,
    parse_enclosed_query,
    parse_operand,
    parse_parentheses,
)
from aurora_mysql.sql.parse.grammar.operators import (
    ARITHMETIC,
    BIT_XOR,
    COMPARISON,
    COMPARISON_NODES,
    CONCATENATION,
    LEVELS,
    NEGATABLE_PREDICATES,
    NODES,
    PREDICATE,
)
from aurora_mysql.sql.parse.tokens.keywords import RESERVED
from aurora_mysql.sql.parse.trees import Node, make_node

_NAME_CONTINUATIONS = SUFFIXES | {".", "("}
#: These words are operators only before one of the given symbols. Otherwise they are aliases.
_SECOND_WORDS = {"SOUNDS": ("LIKE",), "MEMBER": ("OF", "(")}


def _needs_parentheses(left: Node, operator: str) -> bool:
    """Return True if sqlglot's trees enclose the left operand of a comparison, as dialects disagree on precedence."""
    if operator in ("IS", "<=>"):
        return operator != "IS" if type(left) is exp.Is else type(left) is exp.Not or type(left) in COMPARISON_NODES
    return type(left.this if type(left) is exp.Not else left) in (exp.Is, exp.NullSafeEQ)


def parse_expression(cursor: GrammarCursor, min_level: int = 0, first: Node | None = None) -> Node:
    """Consume operands and the operators of at least `min_level`. `first` is an operand that was already read."""
    start = cursor.position
    if cursor.symbols[start + 1] == "." and first is None and (column := _try_parse_qualified_column(cursor)):
        node, max_level = column, BIT_XOR
    elif cursor.symbol == "NOT" and min_level <= COMPARISON:
        cursor.advance()
        node, max_level = make_node(exp.Not, this=parse_expression(cursor, COMPARISON)), COMPARISON
    else:
        node, max_level = first or parse_operand(cursor), BIT_XOR
    if cursor.symbol == CONCATENATION and max_level == BIT_XOR:
        node = _parse_concatenation(cursor, node, start)
    # No operator can follow the result of a looser one: ``a IS NULL + 1`` is an error.
    while min_level <= (level := LEVELS.get(symbol := cursor.symbol, -1)) <= max_level:
        if level == COMPARISON:
            node = _parse_comparison(cursor, node)
        elif level == PREDICATE:
            if symbol in _SECOND_WORDS and cursor.peek() not in _SECOND_WORDS[symbol]:
                break
            node = _parse_predicate(cursor, node)
        elif symbol == "COLLATE":
            node = parse_collate(cursor, node)
        else:
            cursor.advance()
            node = make_node(NODES[symbol], this=node, expression=parse_expression(cursor, level + 1))
            if symbol in ("/", "%", "MOD"):
                node.args["safe"] = True
        max_level = level
    return node


def parse_rest_of_expression(cursor: GrammarCursor, first: Node, start: int) -> Node:
    """Consume the operators and operands that follow the operand `first`, which began at the position `start`."""
    return parse_expression(cursor, first=_parse_concatenation(cursor, first, start))


def _parse_concatenation(cursor: GrammarCursor, node: Node, start: int) -> Node:
    """Consume any chain of ``||`` after the operand `node`, which began at the position `start`."""
    operands = [(start, cursor.position - 1)]
    while cursor.accept(CONCATENATION):
        start = cursor.position
        operand = parse_operand(cursor)
        while cursor.symbol == "COLLATE":
            operand = parse_collate(cursor, operand)
        operands.append((start, cursor.position - 1))
        node = make_node(exp.DPipe, this=node, expression=operand)
    if len(operands) > 1:
        cursor.concatenations.append(operands)
    return node


def _try_parse_qualified_column(cursor: GrammarCursor) -> Node | None:
    """Consume a table and a column name. This shortcut serves most operands in the statements of ORMs."""
    start = cursor.position
    table, _, column, following = cursor.symbols[start : start + 4]
    are_names = is_word(table) and table not in RESERVED and is_word(column)
    if not are_names or following in _NAME_CONTINUATIONS or cursor.offsets:
        return None
    cursor.position += 3
    cursor.symbol = following
    qualifier, _, name = cursor.tokens[start : start + 3]
    return make_node(exp.Column, this=make_identifier(name), table=make_identifier(qualifier))


def parse_arithmetic(cursor: GrammarCursor) -> Node:
    return parse_expression(cursor, ARITHMETIC)


def _parse_comparison(cursor: GrammarCursor, left: Node) -> Node:
    operator = cursor.symbol
    cursor.advance()
    if _needs_parentheses(left, operator):
        left = make_node(exp.Paren, this=left)
    if operator == "IS":
        is_negated, word = cursor.accept("NOT"), cursor.expect_any(("NULL", "TRUE", "FALSE", "UNKNOWN"))
        value = exp.Null() if word in ("NULL", "UNKNOWN") else exp.Boolean(this=word == "TRUE")
        test = make_node(exp.Is, this=left, expression=value)
        return make_node(exp.Not, this=test) if is_negated else test
    if cursor.symbol in ("ALL", "ANY", "SOME") and cursor.peek() == "(":
        if operator == "<=>":
            cursor.refuse()
        word, query = cursor.advance().upper(), parse_enclosed_query(cursor)
        query = make_node(exp.Subquery, this=query) if word == "ANY" else query
        right = make_node(exp.All if word == "ALL" else exp.Any, this=query)
    else:
        right = parse_expression(cursor, PREDICATE)
    if operator == "<=>" and isinstance(right, exp.Predicate | exp.Not | exp.Escape):
        right = make_node(exp.Paren, this=right)
    return make_node(NODES[operator], this=left, expression=right)


def _parse_predicate(cursor: GrammarCursor, subject: Node) -> Node:
    if cursor.accept("SOUNDS", "LIKE"):
        left, right = (make_node(exp.Soundex, this=side) for side in (subject, parse_arithmetic(cursor)))
        return make_node(exp.EQ, this=left, expression=right)
    if cursor.accept("MEMBER"):
        cursor.accept("OF")
        if isinstance(array := parse_parentheses(cursor), exp.Tuple):
            cursor.refuse()
        is_enclosed = isinstance(array, exp.Paren) or isinstance(array.this, exp.Subquery)
        return make_node(exp.JSONArrayContains, this=subject, expression=array.this if is_enclosed else array)
    is_negated, word = cursor.accept("NOT"), cursor.expect_any(NEGATABLE_PREDICATES)
    if word == "IN":
        node = _parse_in(cursor, subject)
    elif word == "BETWEEN":
        low = parse_arithmetic(cursor)
        cursor.expect("AND")
        node = make_node(exp.Between, this=subject, low=low, high=parse_expression(cursor, PREDICATE))
    elif word == "LIKE":
        node = make_node(exp.Like, this=subject, expression=parse_arithmetic(cursor), negate=is_negated or None)
        if cursor.accept("ESCAPE"):
            start = cursor.position
            escape = _parse_concatenation(cursor, parse_operand(cursor), start)
            node = make_node(exp.Escape, this=node, expression=escape)
            if LEVELS.get(cursor.symbol, 0) >= ARITHMETIC:
                cursor.refuse(0)
                parse_expression(cursor, ARITHMETIC, node)
    else:
        node = make_node(exp.RegexpLike, this=subject, expression=parse_arithmetic(cursor))
    if not is_negated:
        return node
    node = node if word == "LIKE" else make_node(exp.Not, this=node)
    is_operand = cursor.symbol == "IS" or LEVELS.get(cursor.symbol) == PREDICATE
    return make_node(exp.Paren, this=node) if is_operand else node


def _parse_in(cursor: GrammarCursor, subject: Node) -> Node:
    values = parse_parentheses(cursor)
    if isinstance(values, exp.Subquery):
        return make_node(exp.In, this=subject, query=values)
    return make_node(exp.In, this=subject, expressions=values.expressions or [values.this])
