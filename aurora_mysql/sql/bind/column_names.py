"""Result column names. MySQL names a select item without an alias by its source text."""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Sequence
from functools import cached_property
from operator import attrgetter

from sqlglot import exp

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.bind.scope import split_name
from aurora_mysql.sql.bound_tree.query_base import OutputColumn
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.parse.column_names import MAX_COLUMN_NAME_LENGTH, ColumnNameTemplate, Spelling
from aurora_mysql.sql.parse.parentheses import unwrap_scalar
from aurora_mysql.sql.parse.tokens.keywords import BARE_FUNCTIONS
from aurora_mysql.sql.parse.tokens.lexer import Token, tokenize
from aurora_mysql.sql.parse.tokens.select_spans import item_spans
from aurora_mysql.sql.result import Value

_NAMED = (exp.Column, exp.Literal, exp.Null)
_WITHOUT_QUERIES = frozenset((*_NAMED, exp.Identifier, exp.TableAlias))
_CLAUSES = "expressions", "from_", "joins", "where", "group", "having", "windows", "order", "limit", "offset"
_HEX_START = re.compile("0x|[xX]'")
_PARENS_AND_SPACE = "() \t\r\n"


class ColumnNames:
    """The source text of the select items of every SELECT in a statement, located on first use."""

    def __init__(self, root: exp.Expression, sql_text: str, params: Sequence[Value] = ()) -> None:
        self._sql, self._params = sql_text, params
        is_alone = not sql_text or (isinstance(root, exp.Select) and sql_text.lower().count("select") <= 1)
        selects = [root] if is_alone else _selects_in_text_order(root)
        #: Each SELECT and its number of items, recorded before the binder can change the tree.
        self._selects = [(id(select), len(select.expressions)) for select in selects]
        self._spelled_end = 0
        #: The literals of the marked items must be written in the same way too.
        self.has_fixed_literals = False
        #: The templates of the items below the outermost SELECT, by their current names.
        self._inner_templates: dict[str, list[ColumnNameTemplate]] = {}

    @cached_property
    def _tokens(self) -> list[Token]:
        try:
            return tokenize(self._sql) if self._sql else []
        except MySQLError:
            # The statement was parsed with its version comments expanded; the raw text may not tokenize.
            return []

    @cached_property
    def _spans(self) -> dict[int, list[tuple[int, int]]]:
        """The text offsets of the items of each SELECT."""
        spans = item_spans(self._sql)
        if len(spans) != len(self._selects):
            return {}
        pairs = zip(spans, self._selects, strict=True)
        return {select: item_offsets for item_offsets, (select, items) in pairs if len(item_offsets) == items}

    @cached_property
    def _literals(self) -> list[Token] | None:
        """The literal and parameter tokens in the order of the statement's values, or None if they don't match."""
        if any(isinstance(value, tuple) for value in self._params):
            return None
        tokens = [t for t in self._tokens if t.kind in ("string", "number", "param", "hex")]
        if len(tokens) != len(self._params) and all(t.kind != "param" for t in tokens):
            tokens = [t for t in tokens if t.kind != "hex"]  # Only in some positions do these become values.
        return (
            tokens
            if len(tokens) == len(self._params) and all(map(_has_value, tokens, self._params, strict=False))
            else None
        )

    def name_of(self, select: exp.Expression, position: int, node: exp.Expression) -> str:
        return self._full_name(select, position, node)[:MAX_COLUMN_NAME_LENGTH]

    def _full_name(self, select: exp.Expression, position: int, node: exp.Expression) -> str:
        node = named_part(node)
        if isinstance(node, exp.Column):
            return split_name(node)[0]
        if isinstance(node, exp.Introducer) and isinstance(node.expression, exp.Literal):
            node = node.expression
        if isinstance(node, exp.Literal) and node.is_string:
            return str(node.this)
        if call_name(node) == "name_const" and len(node.expressions) == 2:
            return str(node.expressions[0].name)
        if isinstance(node, exp.Concat) and isinstance(node.expressions[0], exp.Literal):
            # Adjacent strings ('a' 'b') are named by the first.
            return str(node.expressions[0].this)
        spans = self._spans.get(id(select))
        if spans is None:
            return node.sql(dialect="mysql")
        start, end = self._item_span(spans[position], node)
        return self._sql[start : min(end, start + MAX_COLUMN_NAME_LENGTH)]

    def template_of(self, select: exp.Expression, position: int, node: exp.Expression) -> ColumnNameTemplate | None:
        """Return a template of the item's column name for any literal values, or None if there is none."""
        node = named_part(node)
        if isinstance(node, exp.Introducer | exp.Concat) or call_name(node) == "name_const":
            return None
        spans = self._spans.get(id(select))
        if spans is None or self._literals is None:
            return None
        parts = self._split_at_literals(*self._item_span(spans[position], node))
        return ColumnNameTemplate(parts, uses_value=isinstance(node, exp.Literal) and bool(node.is_string))

    def record_inner_name(self, name: str, template: ColumnNameTemplate | None) -> None:
        """Record a name that a star or a set operation may pass on. Its literals are pinned, but 01 equals 1."""
        if template is not None and not template.uses_value and any(isinstance(part, int) for part in template.parts):
            self._inner_templates.setdefault(name, []).append(template)

    def assign_inner_templates(self, columns: Sequence[OutputColumn], headings: dict[int, ColumnNameTemplate]) -> None:
        """Give each result column without a heading the template of the next recorded item that has its name."""
        for position, column in enumerate(columns):
            if templates := self._inner_templates.get(column.name):
                headings.setdefault(position, templates.pop(0) if len(templates) > 1 else templates[0])

    def mark_spelled(self, select: exp.Expression, position: int) -> None:
        """Record that the result depends on how an item is written."""
        if (spans := self._spans.get(id(select))) is not None:
            self._spelled_end = max(self._spelled_end, spans[position][1])

    def make_spelling(self) -> Spelling | None:
        """Return the text that another statement must have to share the marked items' names, or None if any may."""
        if not self._spelled_end:
            return None
        start = self._tokens[0].start if self._tokens else 0
        if self.has_fixed_literals:
            return Spelling((self._sql[start : self._spelled_end],))
        return Spelling(self._split_at_literals(start, self._spelled_end))

    def _split_at_literals(self, start: int, end: int) -> tuple[str | int, ...]:
        """Return the text between two offsets, with indexes in place of the literals if those are known."""
        literals = self._literals or []
        parts: list[str | int] = []
        first, last = (bisect_left(literals, at, key=attrgetter("start")) for at in (start, end))
        for index in range(first, last):
            token = literals[index]
            parts += [self._sql[start : token.start + _measure_introducer(token)], index]
            start = token.end
        return (*parts, self._sql[start:end])

    def _item_span(self, span: tuple[int, int], node: exp.Expression) -> tuple[int, int]:
        """Return the text offsets of `node`, which is the `named_part` of the item at `span`."""
        start, end = span
        if not isinstance(node, _NAMED) or self._sql[start : start + 1] != "(":
            return span
        text = self._sql[start:end]
        return end - len(text.lstrip(_PARENS_AND_SPACE)), start + len(text.rstrip(_PARENS_AND_SPACE))


def _measure_introducer(token: Token) -> int:
    """Return the length of the character set introducer with which a literal's token may start."""
    if token.kind == "hex" and (found := _HEX_START.search(token.text)):
        return found.start()
    return token.text.index(token.text[-1]) if token.kind == "string" else 0


def _has_value(token: Token, value: Value) -> bool:
    if token.kind == "hex":
        return bool(token.text[_measure_introducer(token) + 2 :].rstrip("'") == value)
    written = token.value.decode(errors="replace") if isinstance(token.value, bytes) else token.value
    return token.kind == "param" or bool(written == value)


def named_part(item: exp.Expression) -> exp.Expression:
    """Strip parentheses around a column or literal, which don't affect its name: ``DISTINCT(a)`` is named ``a``."""
    inner = unwrap_scalar(item)
    if inner is item:
        return item
    is_call = isinstance(inner, exp.Column) and not inner.table and inner.name.upper() in BARE_FUNCTIONS
    return inner if isinstance(inner, _NAMED) and not is_call else item


def unparenthesized_name(name: str) -> str | None:
    """Return the name of the parenthesized column or literal `name`, or None if it is something else.

    Stored views refer to the columns of derived tables in this form.
    """
    if not (name.startswith("(") and name.endswith(")")):
        return None
    try:
        tokens = [token for token in tokenize(name) if token.text not in ("(", ")")]
    except MySQLError:
        return None  # any text may be a name
    if len(tokens) % 2 == 0 or any(token.text != "." for token in tokens[1::2]):
        return None
    return tokens[-1].text if tokens[-1].kind == "number" else str(tokens[-1].value)


def _selects_in_text_order(node: exp.Expression) -> list[exp.Expression]:
    selects: list[exp.Expression] = []
    stack: list[exp.Expression] = [node]
    while stack:
        current = stack.pop()
        if type(current) in _WITHOUT_QUERIES:
            continue
        if isinstance(ctes := current.args.get("with_"), exp.Expression):
            # The keyword of a CTE's SELECT comes before that of the statement it belongs to.
            selects += _selects_in_text_order(ctes)
        if isinstance(current, exp.Select):
            selects.append(current)
        for key in reversed(_CLAUSES if isinstance(current, exp.Select) else current.args):
            value = current.args.get(key)
            for child in reversed(value) if type(value) is list else (value,):
                if child is not ctes and isinstance(child, exp.Expression):
                    stack.append(child)
    return selects
