"""Resolves the names in a write or a view, before a planner rewrites its syntax tree."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from typing import TypeGuard

from sqlglot import exp

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.clauses.cte import bind_with
from aurora_mysql.sql.bind.clauses.from_clause import FromClause
from aurora_mysql.sql.bind.output import FILLED
from aurora_mysql.sql.bind.scope import ResolvedNames, Scope, split_name
from aurora_mysql.sql.bind.statement import StatementBinder
from aurora_mysql.sql.bound_tree.relations import Relation as Relation
from aurora_mysql.sql.bound_tree.relations import RelationColumn as RelationColumn
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.parse.bare_calls import is_bare_call
from aurora_mysql.sql.parse.default_keyword import is_default
from aurora_mysql.sql.parse.dialect import DEFAULT_OF

#: A name, and the column that it refers to.
Reference = tuple[exp.Column, RelationColumn]


class Names:
    """The binder's scopes for the parts of `root`. A name refers to the first added scope that has it.

    The results are keyed by the id() of a node, so they are valid only for nodes that are older than this object.
    """

    def __init__(self, root: exp.Expression, plan_ctx: PlanContext) -> None:
        # The planner binds the rewritten statement again, and pins the literals that its plan depends on.
        self._plan_ctx = replace(plan_ctx, pinned_params=set(), sized_params=set(), inlined_params=None, headings={})
        self._queries = StatementBinder(root, self._plan_ctx)
        self._found = self._queries.context.found_names = ResolvedNames()
        self._first = self._last = Scope()
        #: The added tables, in the order of the text.
        self.relations: list[Relation] = []

    def add_ctes(self, with_: exp.Expression | None) -> None:
        if with_ is not None:
            with self._binding():
                self._first.ctes = bind_with(self._queries, with_, None)[0].ctes

    def add_joined(self, source: exp.Expression) -> None:
        """Add one scope for a table and those that are joined to it."""
        scope = Scope(parent=self._first)
        with self._binding():
            FromClause(self._queries, scope).bind(source, [])
        self._append(scope)

    def add_table(self, node: exp.Expression, synonyms: Mapping[str, str] | None = None) -> Relation:
        """Add a scope for one table without its joins, which requires no privilege until a column is read.

        `synonyms` maps further names to those of its columns, over which they take precedence.
        """
        joins, needs = node.args.pop("joins", None), self._plan_ctx.needs
        if isinstance(node.this, exp.Identifier):  # a derived table does require them for its query
            self._plan_ctx.needs = RequiredPrivileges()
        try:
            self.add_joined(node)
        finally:
            node.set("joins", joins)
            self._plan_ctx.needs = needs
        if not self._last.relations:
            raise mysql_error(ER.PARSE_ERROR, node.name, 1)  # DUAL
        relation = self.relations[-1]
        columns = {synonym: relation.find(name) for synonym, name in (synonyms or {}).items()}
        relation.columns[:0] = [replace(column, name=synonym) for synonym, column in columns.items() if column]
        relation.named = {column.name.lower(): column for column in reversed(relation.columns)}
        return relation

    def add_query(self, select: exp.Select) -> list[tuple[exp.Expression | None, str, RelationColumn | None]]:
        """Add a scope for the tables of a query, and return its `Scope.entries`."""
        with self._binding():
            self._queries.query(select, None)
        scope = self._found.scopes[id(select)]
        self._append(Scope(relations=scope.relations, star=scope.star, merged=scope.merged))
        return list(scope.entries)

    def get_scope(self, select: exp.Select) -> Scope:
        """Return the scope of an added query, or of a query inside it."""
        return self._found.scopes[id(select)]

    def _append(self, scope: Scope) -> None:
        if self.relations:
            scope.parent, self._last.parent = None, scope
        else:
            scope.parent, scope.ctes, self._first = None, self._first.ctes, scope
        self._last = scope
        self.relations += scope.relations

    def bind(self, node: exp.Expression, clause: str = "field list") -> None:
        """Bind an expression, and record the privileges that it requires. Raises 1052, 1054 and its other errors."""
        if is_default(node) or _needs_stored_column(node):
            return
        calls = [(call, exp.Null()) for call in node.find_all(exp.Anonymous, exp.Values) if _needs_stored_column(call)]
        for call, null in calls:
            call.replace(null)
        self._first.clause = clause
        try:
            with self._binding():
                self._queries.binder.bind(node, self._first)
        finally:
            for call, null in calls:
                null.replace(call)

    def find(self, node: exp.Column) -> RelationColumn | None:
        """Return the column that a name refers to. A subquery around it must have been bound. Raises 1052."""
        if (column := self._found.columns.get(id(node))) is not None or not is_column_name(node):
            return column
        # The binder skips some names, such as those of a select item that repeats an expression of GROUP BY.
        clause, scope = node.find_ancestor(exp.Query, exp.Group, exp.Having, exp.Order), self._find_scope(node)
        query = None if clause is None or isinstance(clause, exp.Query) else clause.parent
        if scope is None or isinstance(query, exp.Subquery):
            return None
        is_alias = isinstance(query, exp.Select) and not node.table and node.name.lower() in scope.aliases
        return None if is_alias else self.look_up(node, scope)

    def look_up(self, name: exp.Expression, scope: Scope | None = None) -> RelationColumn | None:
        """Search the added scopes, or `scope` and its parents, for a name that can only be a column. Raises 1052."""
        scope = scope or self._first
        while (column := scope.find(*split_name(name))) is None and scope.parent:
            scope = scope.parent
        return column

    def _find_scope(self, node: exp.Expression) -> Scope | None:
        """Return the scope of the SELECT around `node`, or None where only the result of a query is visible."""
        query = node.find_ancestor(exp.Select, exp.SetOperation)
        if query is None:
            return self._first
        if not isinstance(query, exp.Select) or FILLED.is_on(query):
            return None
        if id(query) not in self._found.scopes and (parent := self._find_scope(query)) is not None:
            with self._binding():  # the binder has seen only a copy
                self._queries.query(query, parent)
        return self._found.scopes.get(id(query))

    def list_references(self, node: exp.Expression) -> list[Reference]:
        """Return the names in `node` that refer to the added tables, as opposed to those of a subquery."""
        own = set(map(id, self.relations))
        found = [(name, self.find(name)) for name in node.find_all(exp.Column)]
        return [(name, column) for name, column in found if column is not None and id(column.relation) in own]

    def list_equated(self, join: exp.Join) -> list[tuple[RelationColumn, RelationColumn]]:
        """Return the pairs of columns that USING or NATURAL compares."""
        return self._found.merged.get(id(join), [])

    def refuse_ambiguous(self, node: exp.Column, clause: str) -> None:
        """Raise 1052 if several of the added scopes have the name."""
        Scope(relations=self.relations, clause=clause).find(*split_name(node))

    @contextmanager
    def _binding(self) -> Iterator[None]:
        """Drop the warnings of the block, which the planner raises again."""
        count = len(self._plan_ctx.ctx.warnings)
        yield
        del self._plan_ctx.ctx.warnings[count:]


def is_column_name(node: exp.Column) -> bool:
    """Return False for a star, DEFAULT and a call without parentheses, which the parser also returns as columns."""
    return isinstance(node.this, exp.Identifier) and not is_default(node) and not is_bare_call(node)


def find_values_argument(node: exp.Expr) -> exp.Expression | None:
    """Return `c` if `node` is ``VALUES(c)``, which the parser can take for a table of one row."""
    is_call = isinstance(node, exp.Anonymous) and str(node.this).upper() == "VALUES"
    if not (is_call or isinstance(node, exp.Values)) or len(node.expressions) != 1:
        return None
    inner: exp.Expression = node.expressions[0]
    argument = inner.expressions[0] if isinstance(inner, exp.Tuple) and inner.expressions else inner
    return argument if is_call or isinstance(argument, exp.Column | exp.Identifier) else None


def _needs_stored_column(node: exp.Expression) -> bool:
    """Return True for ``VALUES(c)`` and ``DEFAULT(c)``, which can be bound only in the rewritten statement."""
    return is_default_call(node) or find_values_argument(node) is not None


def is_default_call(node: exp.Expr | None) -> TypeGuard[exp.Anonymous]:
    return isinstance(node, exp.Anonymous) and str(node.this).upper() in ("DEFAULT", DEFAULT_OF)


def qualify(column: RelationColumn) -> exp.Column:
    """Return a name for `column` that includes its table."""
    assert column.relation is not None
    return exp.column(column.name, table=column.relation.alias, quoted=True)


def substitute(node: exp.Column, value: exp.Expression) -> None:
    """Put a copy of `value` in the place of a name."""
    node.replace(value.copy() if isinstance(value, exp.Column) else exp.Paren(this=value.copy()))
