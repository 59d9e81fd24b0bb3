"""Finds the select items of CREATE TABLE ... SELECT, where a variable or parameter decides a column's type."""

from __future__ import annotations

from aurora_mysql.sql.parse.tokens.keywords import SELECT_MODIFIERS, word_set
from aurora_mysql.sql.parse.tokens.statement import Statement

_AFTER_ITEMS = word_set(") FROM WHERE GROUP HAVING ORDER LIMIT UNION EXCEPT INTERSECT") | {""}


def list_created_items(statement: Statement) -> list[tuple[range, bool]]:
    """Return the indexes of each item's expression, and whether it has an alias. Other statements have no items."""
    if statement.type != "CREATE" or "TABLE" not in map(str.upper, statement.tokens[1:3]):
        return []
    words, items = [*map(str.upper, statement.tokens), ""], []
    #: For each open parenthesis, the start of its current item, or 0 outside a select list.
    starts = [0]
    for index, word in enumerate(words):
        start = starts[-1]
        if word == "SELECT" or (index == start and word in SELECT_MODIFIERS):
            starts[-1] = index + 1
        elif start and (word == "," or word in _AFTER_ITEMS):
            is_bare_alias = index - start == 2 and words[start] not in ("-", "+", "~", "!", "NOT", "BINARY")
            end = index - (2 if words[index - 2] == "AS" else is_bare_alias)
            items.append((range(start, end), end < index))
            starts[-1] = index + 1 if word == "," else 0
        if word == "(":
            starts.append(0)
        elif word == ")" and len(starts) > 1:
            starts.pop()
    return items
