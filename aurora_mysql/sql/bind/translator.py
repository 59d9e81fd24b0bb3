"""Resolve the names and types of an expression, and produce its bound tree and DuckDB SQL. Unknown nodes raise 1235.

For example, ``a + 1`` becomes ``(r1.a + CAST($1 AS BIGINT))`` of type BIGINT.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import get_collation
from aurora_mysql.errors import mysql_error, unsupported
from aurora_mysql.sql.bind import in_lists, long_conditions, nested_calls, predicates, subqueries
from aurora_mysql.sql.bind.clauses.grouping import check_grouping
from aurora_mysql.sql.bind.clauses.shown_items import read_branch_text
from aurora_mysql.sql.bind.column_names import named_part, unparenthesized_name
from aurora_mysql.sql.bind.common_subexpressions import Subexpressions, takes_placeholders
from aurora_mysql.sql.bind.metadata.terms import TermBuilder
from aurora_mysql.sql.bind.operations.binder import bind_node
from aurora_mysql.sql.bind.operations.conversions import to_condition
from aurora_mysql.sql.bind.operations.dates import to_local
from aurora_mysql.sql.bind.operations.nodes import NoRowFormError, get_bound
from aurora_mysql.sql.bind.operations.site import Site
from aurora_mysql.sql.bind.operations.variables import bind_assignment, bind_read
from aurora_mysql.sql.bind.placeholder_types import note_numeric_placeholders
from aurora_mysql.sql.bind.protocols import QueryTranslator
from aurora_mysql.sql.bind.single_node import compute_in_duckdb, read_operand
from aurora_mysql.sql.bind.stateful import OUTER_VALUE, READS_NEW_VALUE, StatefulStatement
from aurora_mysql.sql.bind.stored_functions import stored_call
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.functions import aggregates, column_coercion, windows
from aurora_mysql.sql.functions.builtins import FUNCTIONS, SYNTAX_FUNCTIONS, find_function
from aurora_mysql.sql.functions.scalar import bits
from aurora_mysql.sql.functions.scalar.intervals import translate_interval
from aurora_mysql.sql.lower.duckdb import arithmetic, literals, operators, wide_decimals
from aurora_mysql.sql.lower.duckdb.branch_text import with_branch_text
from aurora_mysql.sql.lower.duckdb.builder import Builder, subtracts_signed
from aurora_mysql.sql.lower.duckdb.casts import cast
from aurora_mysql.sql.lower.duckdb.coercibility import apply_collation, check_mix
from aurora_mysql.sql.lower.duckdb.comparison_keys import is_implicit_collation, strip_collation
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_boolean, as_number, as_string, text_literal
from aurora_mysql.sql.lower.duckdb.parameters import ConvertedParam
from aurora_mysql.sql.lower.duckdb.scope import RelationColumn, Scope, display_name, record_column_read
from aurora_mysql.sql.lower.duckdb.short_circuit import guard_warnings
from aurora_mysql.sql.lower.duckdb.size_guard import UNCHECKED_LEVELS, guard_memory
from aurora_mysql.sql.parse.bare_calls import is_bare_call, is_bare_word
from aurora_mysql.sql.parse.dialect import TYPED_LITERAL
from aurora_mysql.sql.parse.fingerprint import count_digits
from aurora_mysql.sql.parse.parentheses import unwrap
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType

#: String types of at most 64 KB.
_SHORT_STRING_TYPES = frozenset(("char", "varchar", "binary", "varbinary", "enum", "set", "tinytext", "tinyblob"))
#: DuckDB runs a statement with more nodes.
_MAX_BOUND_NODES = 5000
_STRING_KINDS = frozenset(("string", "binary", "json"))


def _case_operands(subject: TypedSql, value: TypedSql) -> tuple[TypedSql, TypedSql]:
    """Prepare operands for CASE, which unlike `=` compares JSON with a string by text: JSON null equals 'null'."""
    if {subject.type.kind, value.type.kind} != {"json", "string"}:
        return subject, value
    binary_string = types.SqlType("string", collation="utf8mb4_bin")
    return tuple(TypedSql(as_string(e), binary_string) if e.type.kind == "json" else e for e in (subject, value))  # type: ignore[return-value]


def _is_listed(column: RelationColumn, scope: Scope) -> bool:
    """Return True if a grouped query selects a column or groups by it."""
    is_selected = any(e.origin is column or e.name == column.name for e in scope.aliases.values())
    is_starred = any(other is column for _, _, other in scope.entries)
    return is_selected or is_starred or (scope.group is not None and scope.group.has(column))


_MIN_BIGINT = "CAST(-9223372036854775808 AS BIGINT)"


#: Placeholders in DuckDB text are replaced without regard to quotes, so a column's name must not contain one.
_PLACEHOLDER = re.compile("\x01(\\d+|[WDS])\x01|\x02\\d+\x02")


class Translator:
    """Translates the expressions of one statement, each in the scope that the caller passes.

    With `given` translations of some nodes, by their id(), it builds no bound tree.
    """

    def __init__(self, builder: Builder, selects: QueryTranslator, given: Mapping[int, TypedSql] | None = None) -> None:
        self._given, self._remaining_nodes = given, _MAX_BOUND_NODES if given is None else 0
        #: The node that is being translated, which collects its operands.
        self.site: Site | None = None
        self.builder = builder
        self.selects = selects
        self.values = Subexpressions()
        #: Set if the statement's rows see each other's effects.
        self.state: StatefulStatement | None = None
        #: Some expression assigns a user variable, which the SQL does not do.
        self.has_assignment = False
        self._translated: dict[int, tuple[exp.Expression, TypedSql]] = {}
        #: The nesting depth of string functions in the most recently translated expression.
        self._string_depth = 0
        self.terms = TermBuilder(self._translated, builder.plan_ctx.settings.group_concat_max_len)

    # --- entry -----------------------------------------------------------------------------------------------

    def expr(self, node: exp.Expression, scope: Scope) -> TypedSql:
        """Translate one scalar expression.

        Raises:
            MySQLError: the error that MySQL reports for the expression, or 1235 if it is unsupported.
        """
        if self._given and (given := self._given.get(id(node))) is not None:
            return replace(given)
        outer = self.site
        site = self.site = Site(self, node, scope)
        try:
            e = self._translate(site)
        finally:
            self.site = outer
        if self.state is not None:
            self.state.record(site, e, self._compute_in_duckdb)
        if outer is not None:
            outer.operands.append((node, e))
        return e

    def _translate(self, site: Site) -> TypedSql:
        node, scope, group = site.node, site.scope, site.scope.group
        if group is not None and not scope.aggregate_depth:
            grouped = group.find_expression(node, scope)
            if grouped is not None:
                self.builder.pin_literals(node)
                return grouped
        handler = _HANDLERS.get(type(node))
        if handler is None:
            for cls in type(node).__mro__[1:3]:
                handler = _HANDLERS.get(cls)
                if handler is not None:
                    break
        if handler is None:
            raise unsupported(node.sql(dialect="mysql")[:64])
        values = self.values
        is_call = takes_placeholders(node)
        marked, values.accepts_placeholder = values.accepts_placeholder, is_call
        sibling_depth, self._string_depth = self._string_depth, 0
        try:
            e = handler(self, node, scope)
        finally:
            values.accepts_placeholder = marked
        bound, site.result = e.bound, e
        if site.operands and self.builder.plan_ctx.placeholders:
            note_numeric_placeholders(site)
        self._remaining_nodes -= 1
        if bound is None and self._remaining_nodes >= 0:
            bound = bind_node(site, self._compute_in_duckdb)
        if (
            is_call
            and e.type.kind in _STRING_KINDS
            and not (e.is_literal or e.origin or isinstance(node, exp.Case | exp.If))
        ):
            self._string_depth += 1
            if self._string_depth % UNCHECKED_LEVELS == 0:
                e = guard_memory(e)
        self._string_depth = max(sibling_depth, self._string_depth)
        self._translated[id(node)] = node, e
        e = values.finish(e, marked=marked)
        e.bound = bound
        return e

    def _compute_in_duckdb(self, site: Site) -> tree.Expr | None:
        return compute_in_duckdb(self.selects.fork, site, is_final=self.state is not None)

    def expand_shared(self, sql: str) -> str:
        return self.values.expand(sql)

    def condition(self, node: exp.Expression, scope: Scope) -> str:
        return as_boolean(self.expr(node, scope))

    def bind_condition(self, node: exp.Expression, scope: Scope) -> tuple[str, tree.Expr]:
        """Return the SQL and the bound tree of the condition of a clause."""
        was_in_condition, self.builder.is_in_condition = self.builder.is_in_condition, True
        e = self.expr(node, scope)
        self.builder.is_in_condition = was_in_condition
        try:
            return as_boolean(e), to_condition(get_bound(e))
        except NoRowFormError:
            return as_boolean(e), tree.Unsupported(types.BOOL)

    def _branch_condition(self, node: exp.Expression, scope: Scope) -> str:
        """Translate the condition of IF or CASE. Unlike other conditions, it converts a JSON value to a number."""
        e = self.expr(node, scope)
        return as_boolean(as_number(e) if e.type.kind == "json" else e)

    def constant(self, e: TypedSql) -> Any:
        """Return the value of a literal and pin it in the plan. Return None if `e` is not a literal."""
        if not e.is_literal:
            return None
        if e.param_index is not None:
            self.builder.plan_ctx.pinned_params.add(e.param_index)
        return e.value

    # --- names -----------------------------------------------------------------------------------------------

    def column(self, node: exp.Column, scope: Scope) -> TypedSql:
        if isinstance(node.this, exp.Star):
            raise mysql_error(1064, "*", 1)
        name, table = node.name, node.table
        if is_bare_call(node) or (is_bare_word(node) and self._find(node, scope) is None):
            return FUNCTIONS[name.lower()].call(self, [])
        if not table and scope.alias_first and not scope.aggregate_depth and name.lower() in scope.aliases:
            column = None if scope.group is None or not scope.group.nodes else scope.find(name, "", "")
            if column is None or scope.group is None or not scope.group.has(column):
                return scope.aliases[name.lower()]
            named = named_part(scope.items[name.lower()]) if name.lower() in scope.items else None
            if not isinstance(named, exp.Column) or scope.find(named.name, named.table, named.db) is not column:
                self.builder.plan_ctx.ctx.warn("Warning", 1052, mysql_error(1052, name, scope.clause).message)
        resolved = self._find(node, scope)
        if resolved is None:
            if not table and name.lower() in scope.aliases:
                return scope.aliases[name.lower()]
            if not table and (item := self._outer_item(node, scope)) is not None:
                return item
            for relation in scope.relations:
                if table.lower() in ("", relation.alias.lower()):
                    record_column_read(
                        self.builder.plan_ctx, relation, name, clause=scope.clause
                    )  # don't reveal which columns exist
            raise mysql_error(1054, display_name(node), scope.clause)
        column, owner = resolved
        # HAVING sees its own query's columns only if that selects them or groups by them.
        is_hidden = scope.alias_first and scope.group is not None and not (scope.aggregate_depth or scope.barrier)
        if is_hidden and owner is scope and scope.parent is not None and not _is_listed(column, scope):
            column, owner = self._find(node, scope.parent) or resolved
        e = check_grouping(self.column_sql(column), owner, node)
        if self.state is not None and owner is self.state.scope:
            if owner is not scope:
                self.state.outer_reads.add(id(node))
            if READS_NEW_VALUE in node.meta:
                value = tree.ColumnRef(column.type, source=self.state.new_row, position=column.position)
                e.bound = replace(e.bound, operands=(value,)) if isinstance(e.bound, tree.LocalTime) else value
        return read_branch_text(e, column) if owner.group is None else e

    def _outer_item(self, node: exp.Column, scope: Scope) -> TypedSql | None:
        """Resolve a name as an earlier select alias of an enclosing query. Raises 1247 for an aggregate."""
        outer, name = scope, node.name
        while not outer.barrier and outer.parent is not None:
            outer = outer.parent
            item = outer.items.get(name.lower())
            if item is not None:
                if outer.clause == "field list" and aggregates.contains_aggregate(item):
                    raise mysql_error(1247, name, "reference to group function")
                if self.state is None or outer is not self.state.scope:
                    return self.expr(item, outer)
                self.state.outer_reads.add(id(node))
                translated = self.state.translated[id(item)]
                # The copy drops the outer query's bound tree, but a subquery can read a session value by itself.
                e = replace(translated)
                e.read_value = translated.read_value
                return e
        return None

    def owner_of(self, node: exp.Expression, scope: Scope) -> Scope:
        """Return the innermost scope whose columns `node` references, or `scope` if it references none."""
        if scope.parent is None or node.find(exp.Query):
            return scope
        matches = [self._find(column, scope) for column in node.find_all(exp.Column)]
        owners = [scope if match is None else match[1] for match in matches] or [scope]
        while not any(scope is owner for owner in owners) and scope.parent is not None:
            scope = scope.parent
        return scope

    def _find(self, node: exp.Column, scope: Scope) -> tuple[RelationColumn, Scope] | None:
        current: Scope | None = scope
        while current is not None:
            clause, current.clause = current.clause, scope.clause
            try:
                column = current.find(node.name, node.table, node.db)
                if column is None and (bare := unparenthesized_name(node.name)) is not None:
                    column = current.find(bare, node.table, node.db)
                    # This fallback applies only to derived tables, not to tables and views.
                    column = None if column and column.relation and column.relation.database else column
            finally:
                current.clause = clause
            if column is not None:
                record_column_read(self.builder.plan_ctx, column.relation, column.name, clause=scope.clause)
                if self.builder.found_names is not None:
                    self.builder.found_names.columns[id(node)] = column
                return column, current
            current = None if current.barrier else current.parent
        return None

    def column_sql(self, column: RelationColumn) -> TypedSql:
        if _PLACEHOLDER.search(column.sql):
            raise mysql_error(1166, column.name)
        e = TypedSql(
            column.sql,
            column.type,
            collated=column.collated,
            key_sql=column.key_sql,
            name=column.name,
            origin=column,
            one_case=column.one_case,
        )
        if column.relation is not None:
            e.bound = tree.ColumnRef(column.type, source=column.relation.source, position=column.position)
        if e.collated and not is_implicit_collation(e.type.collation):
            e.sql, e.collated = strip_collation(e.sql), False
        declared = column.type.declared
        if e.type.textual and (declared is None or declared.name not in _SHORT_STRING_TYPES):
            self.builder.long_strings.add(column.sql)
        if (
            declared is not None
            and declared.name == "char"
            and SqlMode.PAD_CHAR_TO_FULL_LENGTH in self.builder.plan_ctx.settings.sql_mode
        ):
            e.sql, e.bound = f"rpad({e.sql}, {declared.length or 1}, ' ')", tree.Unsupported(e.type)
        if declared is not None and declared.name == "timestamp" and column.column is not None:
            tz = self.builder.plan_ctx.settings.zone_name
            if tz != "UTC":
                e.sql = f"my_convert_tz({column.sql}, 'UTC', {text_literal(tz)})"
                e.bound = e.bound and to_local(e.bound, self.builder.plan_ctx.settings)
        return e

    # --- structure -------------------------------------------------------------------------------------------

    def paren(self, node: exp.Paren, scope: Scope) -> TypedSql:
        return self.expr(node.this, scope)

    def alias(self, node: exp.Alias, scope: Scope) -> TypedSql:
        return self.expr(node.this, scope)

    def connector(self, node: exp.Connector, scope: Scope) -> TypedSql:
        op = {exp.And: "AND", exp.Or: "OR", exp.Xor: "XOR"}[type(node)]
        if op == "XOR":
            return operators.logic(op, self.expr(node.this, scope), self.expr(node.expression, scope))
        # Long chains come as deep left-leaning trees: walk them without recursion.
        parts: list[exp.Expression] = []
        current: Any = node
        while type(current) is type(node):
            parts.append(current.expression)
            current = current.this
        parts.append(current)
        sqls = [self.condition(p, scope) for p in reversed(parts)]
        sqls = guard_warnings(op, sqls, joining=scope.clause == "on clause")
        return TypedSql(long_conditions.combine(op, sqls), types.BOOL)

    def not_(self, node: exp.Not, scope: Scope) -> TypedSql:
        if isinstance(node.this, exp.Is) and isinstance(node.this.expression, exp.Null):
            return TypedSql(f"({self.expr(node.this.this, scope).sql} IS NOT NULL)", types.BOOL)
        return TypedSql(f"(NOT {self.condition(node.this, scope)})", types.BOOL)

    def arithmetic(self, node: exp.Binary, scope: Scope) -> TypedSql:
        op = {exp.Add: "+", exp.Sub: "-", exp.Mul: "*"}[type(node)]
        for side, other in ((node.expression, node.this), (node.this, node.expression)):
            if isinstance(side, exp.Interval) and op != "*" and side.args.get("unit") is not None:
                if isinstance(other, exp.Interval):
                    # "INTERVAL 1 DAY + x": the parser takes x for an interval without a unit.
                    other = other.this
                return translate_interval(self, other, side, -1 if op == "-" else 1, scope)
        sides = self._size_literals(self.expr(node.this, scope), self.expr(node.expression, scope))
        signed = op == "-" and subtracts_signed(self.builder.plan_ctx)
        return self._operate(partial(arithmetic.arithmetic, op, signed=signed), *sides)

    def divide(self, node: exp.Binary, scope: Scope) -> TypedSql:
        function: dict[type, Callable[..., TypedSql]] = {
            exp.Div: arithmetic.divide,
            exp.IntDiv: arithmetic.integer_divide,
            exp.Mod: arithmetic.modulo,
        }
        sides = self._size_literals(self.expr(node.this, scope), self.expr(node.expression, scope))
        user = node.parent
        while isinstance(user, exp.Paren | exp.Alias | exp.Select | exp.Subquery):
            user = user.parent
        if isinstance(node, exp.Div) and isinstance(user, exp.Mul):
            return self._operate(partial(arithmetic.divide, self.builder, is_factor=True), *sides)
        return self._operate(partial(function[type(node)], self.builder), *sides)

    def _operate(self, operator: Callable[[TypedSql, TypedSql], TypedSql], a: TypedSql, c: TypedSql) -> TypedSql:
        return wide_decimals.operate(self.builder.plan_ctx.settings, operator, a, c)

    def _size_literals(self, a: TypedSql, c: TypedSql) -> tuple[TypedSql, TypedSql]:
        """Type an integer literal next to a DECIMAL by its number of digits, on which the result type depends."""
        return self._with_digits(a, c), self._with_digits(c, a)

    def _with_digits(self, e: TypedSql, other: TypedSql) -> TypedSql:
        if e.param_index is None or e.type.kind != "int" or e.type.precision or other.type.kind != "decimal":
            return e
        self.builder.plan_ctx.sized_params.add(e.param_index)
        return replace(e, type=SqlType("int", precision=count_digits(e.value)))

    def bitwise(self, node: exp.Binary, scope: Scope) -> TypedSql:
        op = {
            exp.BitwiseAnd: "&",
            exp.BitwiseOr: "|",
            exp.BitwiseXor: "^",
            exp.BitwiseLeftShift: "<<",
            exp.BitwiseRightShift: ">>",
        }[type(node)]
        return bits.translate_operator(op, self.expr(node.this, scope), self.expr(node.expression, scope))

    def bitwise_not(self, node: exp.BitwiseNot, scope: Scope) -> TypedSql:
        return bits.translate_inversion(self.expr(node.this, scope))

    def negate(self, node: exp.Neg, scope: Scope) -> TypedSql:
        inner = node.this
        if isinstance(inner, exp.Literal) and inner.this == "9223372036854775808":
            return TypedSql(_MIN_BIGINT, types.INT)
        e = self.expr(inner, scope)
        if (e.is_literal and e.type.kind == "uint") or e.sql == _MIN_BIGINT:
            e = TypedSql(f"CAST({e.sql} AS DECIMAL(20,0))", types.decimal(20, 0))
        return arithmetic.negate(e)

    def case(self, node: exp.Case, scope: Scope) -> TypedSql:
        subject = None if node.this is None else self.expr(node.this, scope)
        if subject is None:
            conditions = [self._branch_condition(branch.this, scope) for branch in node.args["ifs"]]
        else:
            cases = [self.expr(branch.this, scope) for branch in node.args["ifs"]]
            check_mix(self.builder, [subject, *cases], "case")
            sides = [_case_operands(subject, e) for e in cases]
            conditions = [operators.compare(self.builder, "=", *pair, is_listed=True).sql for pair in sides]
        results = [self.expr(branch.args["true"], scope) for branch in node.args["ifs"]]
        default = node.args.get("default")
        results.append(TypedSql("NULL", types.NULL) if default is None else self.expr(default, scope))
        sqls, t = operators.unify_branches(self.builder, results)

        def case_of(sqls: list[str]) -> str:
            body = " ".join(f"WHEN {c} THEN {r}" for c, r in zip(conditions, sqls, strict=False))
            return f"CASE {body} ELSE {sqls[-1]} END"

        narrow = arithmetic.narrow_branches(results, t)
        e = TypedSql(case_of(sqls), t.as_branch_result(), narrow_sql=case_of(narrow) if narrow else "")
        return with_branch_text(e, results, case_of, is_shown=True)

    def if_(self, node: exp.If, scope: Scope) -> TypedSql:
        false = node.args.get("false")
        if false is None:
            raise mysql_error(1582, "IF")
        results = [self.expr(node.args["true"], scope), self.expr(false, scope)]
        sqls, t = operators.unify_branches(self.builder, results)
        start = f"CASE WHEN {self._branch_condition(node.this, scope)} THEN"

        def case_of(sqls: list[str]) -> str:
            return f"{start} {sqls[0]} ELSE {sqls[1]} END"

        narrow = arithmetic.narrow_branches(results, t)
        e = TypedSql(case_of(sqls), t.as_branch_result(), narrow_sql=case_of(narrow) if narrow else "")
        return with_branch_text(e, results, case_of, is_shown=True)

    def collate(self, node: exp.Collate, scope: Scope) -> TypedSql:
        e = self.expr(node.this, scope)
        name = node.expression.name.lower()
        collation = get_collation(name)
        charset = self.builder.plan_ctx.settings.character_set_connection
        if e.type.kind == "string":
            charset = e.type.charset or charset
        if e.type.textual and charset != collation.charset and charset != "binary":
            raise mysql_error(1253, collation.name, charset)
        return apply_collation(e, collation.name)

    def cast(self, node: exp.Cast, scope: Scope) -> TypedSql:
        target: exp.DataType = node.to
        inner = node.this
        kind = str(target.this.value if hasattr(target.this, "value") else target.this)
        if node.meta.get(TYPED_LITERAL):
            self.builder.pin_literals(inner)
            return literals.typed_literal(kind, str(inner.this), self.builder.plan_ctx.settings.tzinfo)
        self.builder.pin_literals(target)
        return cast(self, self.expr(inner, scope), target)

    def tuple_(self, node: exp.Tuple, _: Scope) -> TypedSql:
        del node
        raise mysql_error(1241, 1)

    def interval(self, node: exp.Interval, scope: Scope) -> TypedSql:
        if isinstance(node.this, exp.Tuple):
            return FUNCTIONS["interval"].call(self, [self.expr(a, scope) for a in node.this.expressions])
        raise mysql_error(1064, "INTERVAL", 1)

    # --- calls -----------------------------------------------------------------------------------------------

    def anonymous(self, node: exp.Anonymous, scope: Scope) -> TypedSql:
        name = str(node.name if isinstance(node.this, str) else node.this).lower()
        if aggregates.is_aggregate_name(name):
            return aggregates.aggregate(self, node, scope)
        if name == "exists" and len(node.expressions) == 1:
            # The parser takes EXISTS for a call when a set operation begins with a parenthesis.
            return subqueries.exists(self.selects, unwrap(node.expressions[0]), scope)
        if in_lists.has_list(self, node):
            return in_lists.translate_list_call(self, node, scope)
        if nested_calls.is_nested_call(self, node):
            return nested_calls.translate_nested_call(self, node, scope)
        if column_coercion.is_internal_call(node):
            return column_coercion.translate_call(node, self.expr(node.expressions[0], scope))
        function = find_function(node)
        return stored_call(self, node, scope) if function is None else function.translate(self, node, scope)

    def qualified(self, node: exp.Dot, scope: Scope) -> TypedSql:
        """Translate ``database.function(...)``, which is always a stored function."""
        called = node.expression
        if not isinstance(called, exp.Anonymous) or not isinstance(node.this, exp.Identifier):
            raise unsupported(node.sql(dialect="mysql")[:64])
        return stored_call(self, called, scope, node.this.name)

    def special(self, node: exp.Expression, scope: Scope) -> TypedSql:
        """Translate a function with special syntax, for which sqlglot has a dedicated node."""
        return SYNTAX_FUNCTIONS[type(node)].translate(self, node, scope)

    def aggregate(self, node: exp.Expression, scope: Scope) -> TypedSql:
        return aggregates.aggregate(self, node, scope)

    def window(self, node: exp.Window, scope: Scope) -> TypedSql:
        return windows.window(self, node, scope)

    def subquery(self, node: exp.Expression, scope: Scope) -> TypedSql:
        return subqueries.scalar(self.selects, unwrap(node), scope)

    def exists(self, node: exp.Exists, scope: Scope) -> TypedSql:
        return subqueries.exists(self.selects, unwrap(node.this), scope)

    def parameter(self, node: exp.Parameter, _: Scope) -> TypedSql:
        e, name = literals.user_variable(self, node.name), node.name.lower()
        if name in self.builder.plan_ctx.assigned_variables:
            e.bound = bind_read(name, e.type, is_stateful=self.state is not None and name in self.state.variables)
        return e

    def outer_value(self, node: exp.Placeholder, _: Scope) -> TypedSql:
        """Translate a value from the row of a stateful statement, in a subquery that runs by itself."""
        if OUTER_VALUE not in node.meta:
            raise unsupported(node.sql(dialect="mysql")[:64])
        index, described = node.meta[OUTER_VALUE]
        convert = "{:f}".format if described.type.kind == "wide" else None
        source = ConvertedParam(index, lambda value: convert(value) if convert and value is not None else value)
        e = read_operand(self.builder, source, described)
        e.bound = tree.PythonCall(e.type, function=tree.PythonFunction(lambda run: run.params[index]))
        return e

    def system_variable(self, node: exp.SessionParameter, _: Scope) -> TypedSql:
        variables, name = self.builder.plan_ctx.services.variables, node.name.lower()
        level = None if node.args.get("kind") is None else str(node.args["kind"]).lower().replace("local", "session")
        value = variables.get(name, self.builder.plan_ctx.ctx, level)
        if value is None or not variables.has_stable_type(name):
            self.builder.cacheable = False
        return literals.bound_value(self.builder, value, lambda ctx, tx: variables.get(name, ctx, level))

    def assignment(self, node: exp.PropertyEQ, scope: Scope) -> TypedSql:
        if not isinstance(node.this, exp.Parameter):
            raise mysql_error(1064, ":=", 1)
        self.has_assignment, self.builder.cacheable = True, False
        e = self.expr(node.expression, scope)
        # The SQL only stands for the value, and must differ from the operand's.
        result = TypedSql(f"({e.sql})", e.type.without_declaration(), collated=e.collated)
        result.bound = bind_assignment(node.this.name.lower(), get_bound(e), result.type)
        return result


Handler = Callable[[Any, Any, Scope], TypedSql]

_HANDLERS: dict[type, Handler] = {
    exp.Column: Translator.column,
    exp.Literal: literals.literal,
    exp.HexString: literals.binary,
    exp.BitString: literals.binary,
    exp.Introducer: literals.introducer,
    exp.National: lambda translator, node, scope: TypedSql(text_literal(node.name), types.STRING, value=node.name),
    exp.Null: literals.null,
    exp.Boolean: literals.true_false,
    exp.Paren: Translator.paren,
    exp.Alias: Translator.alias,
    exp.And: Translator.connector,
    exp.Or: Translator.connector,
    exp.Xor: Translator.connector,
    exp.Not: Translator.not_,
    exp.Add: Translator.arithmetic,
    exp.Sub: Translator.arithmetic,
    exp.Mul: Translator.arithmetic,
    exp.Div: Translator.divide,
    exp.IntDiv: Translator.divide,
    exp.Mod: Translator.divide,
    exp.BitwiseAnd: Translator.bitwise,
    exp.BitwiseOr: Translator.bitwise,
    exp.BitwiseXor: Translator.bitwise,
    exp.BitwiseLeftShift: Translator.bitwise,
    exp.BitwiseRightShift: Translator.bitwise,
    exp.BitwiseNot: Translator.bitwise_not,
    exp.Neg: Translator.negate,
    exp.Is: predicates.is_,
    exp.Between: predicates.between,
    exp.In: predicates.in_,
    exp.Case: Translator.case,
    exp.If: Translator.if_,
    exp.Like: predicates.like,
    exp.Escape: predicates.like,
    exp.Collate: Translator.collate,
    exp.Cast: Translator.cast,
    exp.Tuple: Translator.tuple_,
    exp.Interval: Translator.interval,
    exp.Anonymous: Translator.anonymous,
    exp.Dot: Translator.qualified,
    exp.Count: Translator.aggregate,
    exp.GroupConcat: Translator.aggregate,
    exp.Window: Translator.window,
    exp.Subquery: Translator.subquery,
    exp.Select: Translator.subquery,
    exp.SetOperation: Translator.subquery,
    exp.Exists: Translator.exists,
    exp.Parameter: Translator.parameter,
    exp.Placeholder: Translator.outer_value,
    exp.SessionParameter: Translator.system_variable,
    exp.PropertyEQ: Translator.assignment,
    **dict.fromkeys(SYNTAX_FUNCTIONS, Translator.special),
}
for _comparison in operators.COMPARISONS:
    _HANDLERS[_comparison] = predicates.compare
