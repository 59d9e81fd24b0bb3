"""Build the trees of SELECT, and of INSERT, UPDATE and DELETE on one table."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from sqlglot import exp

from aurora_mysql.sql.parse.direct.expressions import MAX_DEPTH, ExpressionParser
from aurora_mysql.sql.parse.grammar.cursor import END, INTEGER, UnexpectedTokenError


def try_parse(tokens: Sequence[str], literals: Mapping[int, exp.Expression]) -> exp.Expression | None:
    """Return a statement's tree, or None if it needs the general path. `literals` are keyed by token position."""
    parser = _StatementParser(tokens, literals)
    try:
        tree = parser.statement()
        parser.require(parser.symbol == END)
    except UnexpectedTokenError:
        return None
    parser.link_nodes()
    return tree


class _StatementParser(ExpressionParser):
    """The rules for statements. They set arguments in sqlglot's order, which is the order of tree walks."""

    def statement(self) -> exp.Expression:
        if self.accept("INSERT", "INTO"):
            return self._insert()
        if self.accept("UPDATE"):
            table = self._table()
            self.expect("SET")
            node = self.node(exp.Update, this=table, expressions=self.parse_list(self._assignment))
        elif self.accept("DELETE", "FROM"):
            node = self.node(exp.Delete, this=self._table())
        else:
            return self._select()
        self._add_where(node.args)
        self._add_order_and_limit(node.args)
        return node

    def _insert(self) -> exp.Expression:
        target = self._table()
        if self.symbol == "(":
            target = self.node(exp.Schema, this=target, expressions=self.parse_enclosed_list(self.identifier))
        self.expect("VALUES")
        rows = self.parse_list(lambda: self.node(exp.Tuple, expressions=self.parse_enclosed_list(self.expression)))
        return self.node(exp.Insert, this=target, expression=self.node(exp.Values, expressions=rows))

    def _assignment(self) -> exp.Expression:
        column = self.column()
        self.expect("=")
        return self.node(exp.EQ, this=column, expression=self.sum())

    def subquery(self) -> exp.Expression:
        self.depth += 1
        self.require(self.depth < MAX_DEPTH)
        self.expect("(")
        select = self._select()
        self.expect(")")
        self.depth -= 1
        return select

    def _select(self) -> exp.Expression:
        self.expect("SELECT")
        distinct = exp.Distinct() if self.accept("DISTINCT") else None
        items = [exp.Star()] if self.accept("*") else self.parse_list(self._select_item)
        select = self.node(exp.Select, distinct=distinct, expressions=items, limit=None)
        if not self.accept("FROM"):
            return select
        args = select.args
        args["from_"] = self.node(exp.From, this=self._source())
        while self.symbol in (",", "JOIN", "INNER", "LEFT"):
            args.setdefault("joins", []).append(self._join())
        self._add_where(args)
        if self.accept("GROUP", "BY"):
            args["group"] = self.node(exp.Group, expressions=self.parse_list(self.expression))
        if self.accept("HAVING"):
            args["having"] = self.node(exp.Having, this=self.expression())
        self._add_order_and_limit(args)
        if (limit := args["limit"]) is not None:
            if self.accept("OFFSET"):
                args["offset"] = self.node(exp.Offset, expression=self._row_count())
            elif self.accept(","):
                args["offset"] = self.node(exp.Offset, expression=limit.expression)
                limit.args["expression"] = self._row_count()
        if self.accept("FOR", "UPDATE"):
            args["locks"] = [exp.Lock(update=True)]
        return select

    def _select_item(self) -> exp.Expression:
        if self.peek(2) == "*" and self.peek() == ".":
            table = self.identifier()
            self.expect(".", "*")
            return self.node(exp.Column, this=exp.Star(), table=table)
        item = self.expression()
        if self.symbol == "," or (alias := self.try_alias()) is None:
            return item
        return self.node(exp.Alias, this=item, alias=alias)

    def _table(self) -> exp.Expression:
        name = self.identifier()
        if self.accept("."):
            return self.node(exp.Table, this=self.identifier(), db=name)
        return self.node(exp.Table, this=name)

    def _source(self) -> exp.Expression:
        is_derived = self.symbol == "("
        source = self.node(exp.Subquery, this=self.subquery()) if is_derived else self._table()
        if (alias := self.try_alias()) is not None:
            source.args["alias"] = self.node(exp.TableAlias, this=alias)
        self.require(alias is not None or not is_derived)
        return source

    def _join(self) -> exp.Expression:
        if self.accept(","):
            return self.node(exp.Join, this=self._source())
        options = {"side": "LEFT"} if self.accept("LEFT") else {}
        if self.accept(kind := "OUTER" if options else "INNER"):
            options["kind"] = kind
        self.expect("JOIN")
        source = self._source()
        self.expect("ON")
        return self.node(exp.Join, this=source, **options, on=self.expression())

    def _add_where(self, args: dict[str, Any]) -> None:
        if self.accept("WHERE"):
            args["where"] = self.node(exp.Where, this=self.expression())

    def _add_order_and_limit(self, args: dict[str, Any]) -> None:
        if self.accept("ORDER", "BY"):
            args["order"] = self.node(exp.Order, expressions=self.parse_list(self._sort_term))
        if self.accept("LIMIT"):
            args["limit"] = self.node(exp.Limit, expression=self._row_count())

    def _sort_term(self) -> exp.Expression:
        key = self.expression()
        descends = True if self.accept("DESC") else False if self.accept("ASC") else None
        return self.node(exp.Ordered, this=key, desc=descends, nulls_first=not descends)

    def _row_count(self) -> exp.Expression:
        self.require(self.symbol == INTEGER)
        return self.literal()
