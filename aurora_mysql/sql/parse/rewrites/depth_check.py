"""Reject deeply nested expressions from their tokens. DuckDB would too, but only after seconds of planning."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.util.recursion_limit import stack_overrun_error

#: DuckDB's limit on expression depth. Both ``a + b + c`` and ``((a))`` have two levels.
MAX_LEVELS = 1000

#: The precedence of left-associative operators. Each one in a chain adds a level to the tree.
_PRECEDENCE = {"|": 0, "&": 1, "<<": 2, ">>": 2, "+": 3, "-": 3, "*": 4, "/": 4, "%": 4, "^": 5}
_PRECEDENCE_LEVELS = max(_PRECEDENCE.values()) + 1


def check_depth(tokens: Sequence[str]) -> None:
    """Raise 1436 if an operator chain or nested parentheses exceed :data:`MAX_LEVELS`."""
    if len(tokens) <= MAX_LEVELS or sum(map(tokens.count, ("(", *_PRECEDENCE))) <= MAX_LEVELS:
        return
    outer: list[list[int]] = []
    #: The length of the current operator chain, by precedence.
    chain = [0] * _PRECEDENCE_LEVELS
    after_operand = False  # After an operand, any token other than an operator ends the chain.
    for token in tokens:
        if token == "(":
            outer.append(chain)
            if len(outer) > MAX_LEVELS:
                raise stack_overrun_error()
            chain, after_operand = [0] * _PRECEDENCE_LEVELS, False
        elif token == ")":
            chain, after_operand = outer.pop() if outer else [0] * _PRECEDENCE_LEVELS, True
        elif (precedence := _PRECEDENCE.get(token)) is not None:
            if after_operand:  # Otherwise it is a unary sign.
                chain[precedence] += 1
                if chain[precedence] > MAX_LEVELS:
                    raise stack_overrun_error()
                chain[precedence + 1 :] = [0] * (_PRECEDENCE_LEVELS - precedence - 1)
            after_operand = False
        elif token == ".":
            after_operand = False
        elif after_operand:
            chain = [0] * _PRECEDENCE_LEVELS
        else:
            after_operand = True
