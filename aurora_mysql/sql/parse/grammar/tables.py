"""Parse table references and joins."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.parse.grammar.calls import CallGrammar
from aurora_mysql.sql.parse.grammar.cursor import make_identifier
from aurora_mysql.sql.parse.grammar.json_table import parse_json_table
from aurora_mysql.sql.parse.grammar.operands import make_column
from aurora_mysql.sql.parse.joins import is_comma
from aurora_mysql.sql.parse.tokens.keywords import word_set
from aurora_mysql.sql.parse.trees import Node, make_node

_JOINS = word_set("JOIN INNER CROSS STRAIGHT_JOIN LEFT RIGHT NATURAL")


class TableGrammar(CallGrammar):
    """The grammar rules for what follows FROM."""

    def table_name(self, max_parts: int = 2) -> Node:
        parts = self.dotted_name(max_parts)
        return make_node(exp.Table, this=parts[-1], db=parts[-2] if len(parts) > 1 else None)

    def alias(self) -> Node | None:
        if self.accept("AS") or (self.is_name and (self.symbol != "WINDOW" or self.peek(2) != "AS")):
            return self.name()
        return None

    def alias_with_columns(self, name: Node) -> Node:
        columns = self.enclosed_list(self.name) if self.symbol == "(" else None
        return make_node(exp.TableAlias, this=name, columns=columns)

    def add_alias(self, table: Node) -> None:
        if name := self.alias():
            table.args["alias"] = make_node(exp.TableAlias, this=name)

    def add_partitions(self, table: Node) -> None:
        if self.accept("PARTITION"):
            names = [make_column([name]) for name in self.enclosed_list(self.name)]
            table.args["partition"] = make_node(exp.Partition, expressions=names)

    def add_joins(self, owner: Node) -> Node:
        """Consume the tables after the first, and return `owner`, which is their SELECT or the first table."""
        joins, is_mixed = self._joins(), False
        while self.accept(","):
            comma, later = make_node(exp.Join, this=self.table()), self._joins()
            joins += (comma, *later)
            is_mixed = is_mixed or bool(later)
        if joins:
            owner.args["joins"] = joins
        if is_mixed:
            self.mixed_joins.append(owner)
        return owner

    def _joins(self) -> list[Node]:
        joins: list[Node] = []
        #: The indexes of the joins that have no condition yet. Joins nest: ``a JOIN b JOIN c ON x ON y``.
        open_joins: list[int] = []
        while True:
            if self.symbol in _JOINS:
                open_joins += [] if self.symbol == "NATURAL" else [len(joins)]
                joins.append(self._join())
            elif open_joins and self.symbol in ("ON", "USING") and (self.peek(), self.peek(2)) != ("DUPLICATE", "KEY"):
                index, key = open_joins.pop(), self.advance().lower()
                joins[index].args[key] = self.expression() if key == "on" else self.enclosed_list(self.name)
                if nested := joins[index + 1 :]:
                    joins[index].this.args["joins"] = nested
                    del joins[index + 1 :]
            else:
                break
        for index in open_joins:
            self.require(not joins[index].args["side"])
            if is_comma(joins[index]):
                joins[index].args["kind"] = "CROSS"
        return joins

    def _join(self) -> Node:
        if self.accept("STRAIGHT_JOIN"):
            return make_node(exp.Join, this=self.table(), side=None, kind="STRAIGHT_JOIN")
        method, side = self.accept_any(("NATURAL",)), self.accept_any(("LEFT", "RIGHT"))
        kind = self.accept_any(("OUTER",) if side else ("INNER",) if method else ("INNER", "CROSS"))
        self.expect("JOIN")
        return make_node(exp.Join, this=self.table(), method=method, side=side, kind=kind)

    def table(self) -> Node:
        return self._table_or_query()[0]

    def _table_or_query(self) -> tuple[Node, bool]:
        """Consume a table factor. Also return True for a query without an alias, which may start a longer query."""
        if self.symbol == "(":
            return self._enclosed_tables()
        if self.symbol == "LATERAL" and self.peek() == "(":
            self.advance()
            table, is_query = self._enclosed_tables()
            alias = table.args.pop("alias", None)
            table = make_node(exp.Subquery, this=table) if isinstance(table, exp.Values) else table
            return make_node(exp.Lateral, this=table, alias=alias), is_query
        if self.symbol == "JSON_TABLE" and self.peek() == "(":
            table = make_node(exp.Table, this=parse_json_table(self))
            self.add_alias(table)
            return table, False
        table = self.table_name()
        self.add_partitions(table)
        self.add_alias(table)
        while hint := self.accept_any(("USE", "FORCE", "IGNORE")):
            table.args.setdefault("hints", []).append(self._index_hint(hint))
        return table, False

    def _enclosed_tables(self) -> tuple[Node, bool]:
        """Consume a derived table, or tables in parentheses."""
        self.expect("(")
        is_values = self.symbol == "VALUES"
        if is_query := is_values or self.is_query:
            inner = self.query()
        else:
            inner, is_query = self._table_or_query()
            if isinstance(inner, exp.Values) and not is_query:
                inner = make_node(exp.Table, this=inner, alias=inner.args.pop("alias"))
            inner = self.rest_of_query(inner) if is_query else self.add_joins(inner)
        self.expect(")")
        has_only_rows = is_values and inner.args.keys() == {"expressions"}
        table = inner if has_only_rows else make_node(exp.Subquery, this=inner)
        if is_query and (name := self.alias()):
            table.args["alias"] = self.alias_with_columns(name)
            return table, False
        return table, is_query

    def _index_hint(self, hint: str) -> Node:
        self.expect_any(("INDEX", "KEY"))
        target = self.expect_any(("JOIN", "ORDER", "GROUP")) if self.accept("FOR") else None
        if target in ("ORDER", "GROUP"):
            self.expect("BY")
            target = f"{target} BY"
        names = self.enclosed_list(self._index_name, allow_empty=hint == "USE")
        return make_node(exp.IndexTableHint, this=hint, target=target, expressions=names)

    def _index_name(self) -> Node:
        return make_identifier(self.advance()) if self.symbol == "PRIMARY" else self.name()
