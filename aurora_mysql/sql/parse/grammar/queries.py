"""Parse queries and their clauses."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.parse.grammar.cursor import END, INTEGER, PARAMETER, STRING, VARIABLE, make_identifier
from aurora_mysql.sql.parse.grammar.operands import make_call, make_column
from aurora_mysql.sql.parse.grammar.tables import TableGrammar
from aurora_mysql.sql.parse.hints import COMMENT, FIXED_ORDER
from aurora_mysql.sql.parse.tokens.keywords import SELECT_MODIFIERS
from aurora_mysql.sql.parse.tokens.statement import HintedKeyword
from aurora_mysql.sql.parse.trees import Node, make_node

_SET_OPERATIONS: dict[str, type[Node]] = {"UNION": exp.Union, "EXCEPT": exp.Except, "INTERSECT": exp.Intersect}


def _select_all(source: Node) -> Node:
    return make_node(exp.Select, expressions=[exp.Star()], from_=make_node(exp.From, this=source))


def _values_to_select(query: Node) -> Node:
    """Turn VALUES into a SELECT, as set operations and CTEs require. Return any other query unchanged."""
    if isinstance(query, exp.Subquery):
        query.args["this"] = _values_to_select(query.this)
    if not isinstance(query, exp.Values):
        return query
    alias = make_node(exp.TableAlias, this=make_identifier("_values"))
    rows = make_node(exp.Values, expressions=query.args.pop("expressions"), alias=alias)
    return make_node(exp.Select, expressions=[exp.Star()], **query.args, from_=make_node(exp.From, this=rows))


def attach_ctes(ctes: Node | None, statement: Node) -> Node:
    """Return `statement` with the WITH clause that precedes it."""
    if ctes is None:
        return statement
    while isinstance(statement, exp.Subquery) and len(statement.args) == 1:
        statement = statement.this
    if inner := statement.args.get("with_"):
        ctes.args["expressions"] += inner.expressions
        ctes.args["recursive"] |= inner.args["recursive"]
    statement = _values_to_select(statement)
    statement.args["with_"] = ctes
    return statement


class QueryGrammar(TableGrammar):
    """The grammar rules for queries."""

    #: The query that has an INTO clause, and the clause's targets.
    into: tuple[Node, list[Node]] | None = None

    def query(self) -> Node:
        return attach_ctes(self.with_clause(), self.rest_of_query(self._query_block()))

    def with_clause(self) -> Node | None:
        if not self.accept("WITH"):
            return None
        is_recursive = self.accept("RECURSIVE")
        return make_node(exp.With, expressions=self.comma_list(self._cte), recursive=is_recursive)

    def _cte(self) -> Node:
        alias = self.alias_with_columns(self.name())
        self.expect("AS")
        return make_node(exp.CTE, this=_values_to_select(self.enclosed_query()), alias=alias)

    def rest_of_query(self, first: Node) -> Node:
        if self.symbol in (END, ")"):
            return first
        query, last = self._set_operations(first)
        locked = last if isinstance(last, exp.Select) else query
        if locked is not last and "locks" in last.args:
            locked.args["locks"] = last.args.pop("locks")
        if self.peek(-1) not in ("UPDATE", "MODE") or self.peek(-2) not in ("FOR", "SHARE"):
            self.add_order_and_limit(query)
            self._add_offset(query)
        self._add_into(query)
        self._add_locks(locked)
        self._add_into(query)
        return query

    def _set_operations(self, first: Node, *, only_intersect: bool = False) -> tuple[Node, Node]:
        """Consume the blocks that are combined with `first`. Return the whole query and its last block."""
        query = last = first
        self._add_locks(first)
        while word := self.accept_any(("INTERSECT",) if only_intersect else _SET_OPERATIONS):
            is_distinct = self.accept_any(("ALL", "DISTINCT")) != "ALL"
            right = last = _values_to_select(self._query_block())
            self._add_locks(last)
            if word != "INTERSECT" and self.symbol == "INTERSECT":
                right, last = self._set_operations(right, only_intersect=True)
                right = make_node(exp.Subquery, this=right)
            left = _values_to_select(query)
            query = make_node(_SET_OPERATIONS[word], this=left, distinct=is_distinct, expression=right)
        return query, last

    def add_where(self, owner: Node) -> None:
        if self.accept("WHERE"):
            owner.args["where"] = make_node(exp.Where, this=self.expression())

    def add_order_and_limit(self, owner: Node) -> None:
        if self.symbol == "ORDER":
            owner.args["order"] = self.order_by()
        if self.accept("LIMIT"):
            owner.args["limit"] = make_node(exp.Limit, expression=self._row_count())

    def _add_offset(self, query: Node) -> None:
        if (limit := query.args.get("limit")) and (word := self.accept_any((",", "OFFSET"))):
            offset = self._row_count()
            if word == ",":
                offset, limit.args["expression"] = limit.expression, offset
            query.args["offset"] = make_node(exp.Offset, expression=offset)

    def _row_count(self) -> Node:
        """Consume a number, or a stored program's variable."""
        return make_column([self.name()]) if self.is_name else self.literal(INTEGER, PARAMETER)

    def _query_block(self) -> Node:
        if self.symbol == "(":
            return make_node(exp.Subquery, this=self.enclosed_query())
        if self.accept("TABLE"):
            return _select_all(self.table_name())
        if not self.accept("VALUES"):
            return self.attach_hints(self.position, self._select())
        if self.position == 1 and self.symbol != "ROW":  # Only a nested VALUES may omit the word.
            self.refuse()
        return self.rows()

    def attach_hints(self, position: int, block: Node) -> Node:
        """Return `block` with the optimizer hints of its keyword, which is at `position`."""
        if isinstance(keyword := self.tokens[position], HintedKeyword):
            block.meta[COMMENT] = keyword.comment
        return block

    def rows(self) -> Node:
        return make_node(exp.Values, expressions=self.comma_list(self._row))

    def _row(self) -> Node:
        if self.symbol == "ROW":
            values = [make_call(self.advance(), self.enclosed_list(self.value, allow_empty=True))]
        else:
            values = self.enclosed_list(self.row_value, allow_empty=True)
        return make_node(exp.Tuple, expressions=values)

    def row_value(self) -> Node:
        """Consume an expression, or DEFAULT as a keyword."""
        return exp.Var(this="DEFAULT") if self.peek() != "(" and self.accept("DEFAULT") else self.expression()

    def value(self) -> Node:
        """Consume an expression, or DEFAULT as a column."""
        is_default = self.symbol == "DEFAULT" and self.peek() != "("
        return make_column([make_identifier(self.advance())]) if is_default else self.expression()

    def _select(self) -> Node:
        self.expect("SELECT")
        distinct, modifiers = self._select_modifiers()
        items: list[Node] = [exp.Star()] if self.accept("*") else []
        if not items or self.accept(","):
            items += self.comma_list(self.select_item)
        select = make_node(exp.Select, distinct=distinct, expressions=items, limit=None, operation_modifiers=modifiers)
        self._add_into(select)
        if self.accept("FROM"):
            is_dual = self.symbol == "DUAL"
            first = make_node(exp.Table, this=make_identifier(self.advance())) if is_dual else self.table()
            select.args["from_"] = make_node(exp.From, this=first)
            if modifiers and any(modifier.this == "STRAIGHT_JOIN" for modifier in modifiers):
                first.meta[FIXED_ORDER] = True
            if not is_dual:
                self.add_joins(select)
        self.add_where(select)
        if self.accept("GROUP", "BY"):
            select.args["group"] = group = make_node(exp.Group, expressions=self.comma_list(self.group_term))
            if self.peek() == "ROLLUP":
                self.expect("WITH", "ROLLUP")
                group.args["rollup"] = [exp.Rollup()]
        if self.accept("HAVING"):
            select.args["having"] = make_node(exp.Having, this=self.expression())
        if self.accept("WINDOW"):
            select.args["windows"] = self.comma_list(self._named_window)
        return select

    def _select_modifiers(self) -> tuple[Node | None, list[Node] | None]:
        """Consume the words after SELECT. Return the node of DISTINCT, and those of the other modifiers."""
        distinct, has_all, others = None, False, list[Node]()
        while word := self.accept_any(SELECT_MODIFIERS):
            if word == "ALL":
                has_all = True
            elif word in ("DISTINCT", "DISTINCTROW"):
                distinct = exp.Distinct()
            else:
                others.append(exp.Var(this=word))
            if distinct and has_all:
                self.refuse()
        return distinct, others or None

    def _named_window(self) -> Node:
        name = self.name()
        self.expect("AS")
        return self.window(name)

    def select_item(self) -> Node:
        if self.peek() == "." and (self.peek(2) == "*" or (self.peek(3) == "." and self.peek(4) == "*")):
            parts = self.dotted_name(2)
            self.expect(".", "*")
            return make_column([*parts, exp.Star()])
        item = self.expression()
        if self.symbol == ",":
            return item
        if self.symbol == STRING or (self.peek() == STRING and self.accept("AS")):
            return self.string_alias(item)
        return make_node(exp.Alias, this=item, alias=name) if (name := self.alias()) else item

    def _add_into(self, query: Node) -> None:
        if self.accept("INTO"):
            if self.into is not None:
                self.refuse()
            targets = self.comma_list(lambda: self.variable() if self.symbol in (VARIABLE, "@") else self.name())
            # The tree has room for one target. If one is not a user variable, the planner must see it to refuse it.
            shown = next((target for target in targets if not isinstance(target, exp.Parameter)), targets[0])
            if not isinstance(shown, exp.Parameter) and (len(targets) > 1 or "from_" in query.args):
                self.refuse()
            query.args["into"] = make_node(exp.Into, this=make_node(exp.Table, this=shown))
            self.into = query, targets

    def _add_locks(self, query: Node) -> None:
        while self.symbol in ("FOR", "LOCK"):
            lock = make_node(exp.Lock, update=False)
            if not self.accept("LOCK", "IN", "SHARE", "MODE"):
                self.advance()
                lock.args["update"] = self.expect_any(("UPDATE", "SHARE")) == "UPDATE"
                if self.accept("OF"):
                    lock.args["expressions"] = self.comma_list(lambda: self.table_name(3))
            if self.accept("NOWAIT"):
                lock.args["wait"] = True
            elif self.accept("WAIT"):
                lock.args["wait"] = self.literal(INTEGER)
            elif self.accept("SKIP", "LOCKED"):
                lock.args["wait"] = False
            query.args.setdefault("locks", []).append(lock)
