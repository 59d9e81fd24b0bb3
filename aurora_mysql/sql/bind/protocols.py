"""The interfaces through which the modules for single clauses call back into the translators that use them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from sqlglot import exp

from aurora_mysql.catalog.model import View
from aurora_mysql.sql.bind.column_names import ColumnNames
from aurora_mysql.sql.bind.output import Query
from aurora_mysql.sql.bind.stateful import StatefulStatement
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.tree import Expr
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.scope import RelationColumn, Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.plan.joins import AccessPlanner


class ScalarTranslator(ExpressionTranslator, Protocol):
    """Translates scalar expressions. :class:`aurora_mysql.sql.bind.translator.Translator` implements it."""

    selects: QueryTranslator
    state: StatefulStatement | None

    def condition(self, node: exp.Expression, scope: Scope) -> str: ...

    def bind_condition(self, node: exp.Expression, scope: Scope) -> tuple[str, Expr]: ...

    def column_sql(self, column: RelationColumn) -> TypedSql: ...

    def case(self, node: exp.Case, scope: Scope) -> TypedSql: ...


class QueryTranslator(Protocol):
    """Translates queries. :class:`aurora_mysql.sql.bind.select.SelectTranslator` implements it."""

    builder: Builder
    column_names: ColumnNames
    database: str
    views: list[View]
    top: exp.Expression | None
    planner: AccessPlanner
    ordered: set[int]

    @property
    def translator(self) -> ScalarTranslator: ...

    def query(self, node: exp.Expression, parent: Scope | None) -> Query: ...

    def derived_query(self, node: exp.Expression, parent: Scope | None) -> Query: ...

    def fork(self, builder: Builder, given: Mapping[int, TypedSql]) -> ExpressionTranslator: ...

    def try_bind_again(self, node: exp.Expression, parent: Scope) -> tree.Query | None: ...

    def ordered_query(self, node: exp.Expression, parent: Scope | None) -> Query: ...

    def exports_order(self, node: exp.Expression) -> bool: ...

    def keeps_order(self, node: exp.Expression) -> bool: ...

    def bind_count(self, clause: exp.Expression | None) -> Expr | None: ...

    def row_count(self, part: exp.Expression) -> str: ...

    def apply_order_and_limit(self, query: Query, node: exp.Expression, parent: Scope | None) -> Query: ...
