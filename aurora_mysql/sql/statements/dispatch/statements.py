"""Parse a query or a write, also one under EXPLAIN, apply the session's settings to its tree, and plan it."""

from __future__ import annotations

import re
from dataclasses import replace

from sqlglot import exp

from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.access.privileges import check_explain
from aurora_mysql.sql.bind.hints import resolve_hints, unknown_key
from aurora_mysql.sql.bind.operations.instants import TIMESTAMP_TARGETS
from aurora_mysql.sql.bind.output import EXACT, RETURNED
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.parse.dialect import LITERAL_CHARSET
from aurora_mysql.sql.parse.fingerprint import Fingerprint, parameterize
from aurora_mysql.sql.parse.into_targets import mark_program_targets
from aurora_mysql.sql.parse.meta_keys import IGNORES, PARAM
from aurora_mysql.sql.parse.parentheses import unwrap
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.parse.statement_kinds import QUERY_TYPES
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.parse.tokens.statement import STORED_VALUE, Statement, join_with_hints, split
from aurora_mysql.sql.statements.admin.server_statements import resolve_database
from aurora_mysql.sql.statements.dml.delete import plan_delete
from aurora_mysql.sql.statements.dml.files.outfile import is_export, plan_export
from aurora_mysql.sql.statements.dml.insert import plan_insert
from aurora_mysql.sql.statements.dml.privileges import record_write_privileges
from aurora_mysql.sql.statements.dml.safe_updates import check_safe_update
from aurora_mysql.sql.statements.dml.table_aliases import make_aliases_distinct
from aurora_mysql.sql.statements.dml.target_check import (
    check_deleted_names,
    refuse_read_target,
    unqualify_inserted_columns,
)
from aurora_mysql.sql.statements.dml.update import plan_update
from aurora_mysql.sql.statements.dml.view_writes import add_view_checks, rewrite_view_write
from aurora_mysql.sql.statements.dml.write_tables import WriteTables
from aurora_mysql.sql.statements.select.assigning_query import try_plan_assigning_query
from aurora_mysql.sql.statements.select.explain.options import try_parse_options
from aurora_mysql.sql.statements.select.explain.plan import plan_explain, plan_explain_write
from aurora_mysql.sql.statements.select.lock_privileges import record_lock_privileges
from aurora_mysql.sql.statements.select.locked_page import try_plan_locked_page
from aurora_mysql.sql.statements.select.materialized_subqueries import MaterializingPlan, plan_materialized_subqueries
from aurora_mysql.sql.statements.select.planner import parse_shape, plan_select
from aurora_mysql.sql.statements.show.statements import plan_describe

#: A statement that doesn't match has no subquery that assigns variables or locks rows.
_ASSIGNS_OR_LOCKS = re.compile(" (?::=|FOR|LOCK) ", re.IGNORECASE)
_HINTS = re.compile(" (?:USE|FORCE|IGNORE) (?:INDEX|KEY) ", re.IGNORECASE)
#: A sql_select_limit of at least this value means no limit.
_NO_LIMIT = 2**62
_WRITE_PLANNERS = {"insert": plan_insert, "update": plan_update, "delete": plan_delete}


def plan_parameterized(shape: Fingerprint, statement: Statement, plan_ctx: PlanContext) -> Plan:
    """Plan a parameterized statement. Afterwards `plan_ctx.pinned_params` lists the literals it depends on."""
    if statement.type in QUERY_TYPES and is_export(statement):
        return plan_export(statement, plan_ctx)
    tree = _parse(shape, statement.text, plan_ctx)
    if statement.into:
        mark_program_targets(tree, statement.into)
    if plan_ctx.has_non_utf8_literals:
        _mark_literal_charset(tree, plan_ctx.settings.character_set_connection)
    if plan_ctx.settings.sql_auto_is_null:
        _apply_auto_is_null(tree, plan_ctx)
    if not plan_ctx.settings.backslash_escapes:
        _remove_default_escapes(tree)
    plan_ctx.rewrites_literals = shape.rewrites_literals
    plan_ctx.stores_values = statement.tokens[-1] == STORED_VALUE
    if IGNORES.get(tree):
        for query in tree.find_all(exp.Query):
            IGNORES.set(query, True)
    hint_error = unknown_key(tree, plan_ctx) if _HINTS.search(shape.key) else None
    tables = []
    if _ASSIGNS_OR_LOCKS.search(shape.key):
        if statement.type in QUERY_TYPES and not plan_ctx.stores_values:  # MySQL checks no write, SET, IF or RETURN.
            record_lock_privileges(tree, plan_ctx)
        returns_all_rows = not plan_ctx.ctx.call_stack.programs and plan_ctx.settings.sql_select_limit >= _NO_LIMIT
        if returns_all_rows and hint_error is None and (page := try_plan_locked_page(tree, plan_ctx)) is not None:
            return page
        tables = plan_materialized_subqueries(tree, plan_ctx, plan_select)
    plan = _plan_write(tree, plan_ctx) if tree.key in _WRITE_PLANNERS else _plan_query(tree, statement, plan_ctx)
    if hint_error is not None:
        raise hint_error  # raised last, so that a missing privilege on the table takes precedence
    return MaterializingPlan(tables, plan) if tables else plan


def _parse(shape: Fingerprint, text: str, plan_ctx: PlanContext) -> exp.Expression:
    plan_ctx.placeholders = shape.placeholders
    tree = parse_shape(shape, text, plan_ctx)
    if "/*+" in shape.key:
        resolve_hints(tree, plan_ctx)
    return plan_ctx.track_temporary(tree)


def _plan_write(tree: exp.Expression, plan_ctx: PlanContext) -> Plan:
    record_write_privileges(tree, plan_ctx)
    if tree.key == "insert":
        unqualify_inserted_columns(tree, plan_ctx)
    else:
        tables = WriteTables(tree, plan_ctx)
        check_deleted_names(tables, plan_ctx)
        make_aliases_distinct(tree, tables, plan_ctx)
        refuse_read_target(tree, plan_ctx)
    views = rewrite_view_write(tree, plan_ctx)
    if tree.key != "insert" and plan_ctx.settings.sql_safe_updates:
        check_safe_update(tree, plan_ctx)
    plan = _WRITE_PLANNERS[tree.key](tree, plan_ctx)
    add_view_checks(plan, views, plan_ctx)
    return plan


def _plan_query(tree: exp.Expression, statement: Statement, plan_ctx: PlanContext) -> Plan:
    if statement.type not in QUERY_TYPES:
        raise mysql_error(ER.PARSE_ERROR, statement.text[:80], 1)
    _apply_select_limit(tree, plan_ctx)
    RETURNED.set(unwrap(tree), not plan_ctx.stores_values)
    if statement.into and not unwrap(tree).args.get("distinct"):
        EXACT.set(unwrap(tree), True)
    if statement.instant_items:
        TIMESTAMP_TARGETS.set(unwrap(tree), sorted(statement.instant_items))
    elif not plan_ctx.stores_values and (plan := try_plan_assigning_query(tree, plan_ctx, plan_select)) is not None:
        return plan
    return plan_select(tree, plan_ctx)


def plan_explanation(statement: Statement, plan_ctx: PlanContext) -> Plan:
    """Plan EXPLAIN, DESCRIBE or DESC of a statement or a table."""
    options = try_parse_options(statement.tokens, plan_ctx.ctx.get_variable("explain_format"))
    if options is None:
        cur = TokenCursor.from_sql(statement.text, folds_names=plan_ctx.catalog.lower_case_table_names)
        return plan_describe(cur, plan_ctx)
    if options.database is not None:
        plan_ctx.database = resolve_database(plan_ctx.engine.catalog, plan_ctx.ctx, options.database)
    inner = split(join_with_hints(statement.tokens[options.start :]))[0]
    shape = parameterize(inner)
    plan_ctx.params = shape.params
    if inner.type not in QUERY_TYPES:
        if options.analyze:
            raise unsupported(f"EXPLAIN ANALYZE {inner.type}")
        plan_parameterized(shape, inner, plan_ctx)
        explain_ctx = replace(plan_ctx, needs=RequiredPrivileges())  # the write's privileges are already recorded
        plan = plan_explain_write(_parse(shape, inner.text, plan_ctx), inner.type, explain_ctx, form=options.form)
        return replace(plan, sql=inner.text, variable=options.variable)
    tree = _parse(shape, inner.text, plan_ctx)
    plan = plan_explain(tree, plan_ctx, form=options.form, analyze=options.analyze)
    check_explain(plan_ctx.engine.catalog, plan_ctx.ctx, plan_ctx.needs)
    if (hint_error := unknown_key(tree, plan_ctx)) is not None:
        plan_ctx.ctx.warn("Warning", hint_error.errno, hint_error.message)  # earlier releases accepted it
    return replace(plan, sql=inner.text, variable=options.variable)


def _apply_select_limit(tree: exp.Expression, plan_ctx: PlanContext) -> None:
    """Apply sql_select_limit, which JDBC's setMaxRows sets, to a client's query that has no LIMIT."""
    limit = plan_ctx.settings.sql_select_limit
    if limit >= _NO_LIMIT or plan_ctx.ctx.call_stack.programs or plan_ctx.stores_values:
        return
    while isinstance(tree, exp.Subquery) and tree.args.get("limit") is None and not tree.args.get("order"):
        tree = tree.this
    if isinstance(tree, exp.Select | exp.SetOperation | exp.Subquery) and tree.args.get("limit") is None:
        tree.set("limit", exp.Limit(expression=exp.Literal.number(limit)))


def _apply_auto_is_null(tree: exp.Expression, plan_ctx: PlanContext) -> None:
    """Make ``WHERE id IS NULL`` find the row that was inserted last, which ODBC clients rely on (sql_auto_is_null).

    As in MySQL, the test must be the whole condition. Here the statement must also have only one table.
    """
    where, sources = tree.args.get("where"), list(tree.find_all(exp.Table))
    test = None if where is None else where.this.unnest()
    if not isinstance(test, exp.Is) or not isinstance(test.expression, exp.Null) or test.args.get("negate"):
        return
    if len(sources) != 1 or not isinstance(test.this, exp.Column):
        return
    table = plan_ctx.catalog.table(sources[0].db or plan_ctx.database, sources[0].name)
    column = None if table is None else table.auto_increment_column
    if column is not None and column.name.lower() == test.this.name.lower():
        last_id = parse_one_mysql("SELECT NULLIF(LAST_INSERT_ID(), 0)").expressions[0]
        test.replace(exp.EQ(this=test.this, expression=last_id))


def _remove_default_escapes(tree: exp.Expression) -> None:
    """Give each LIKE without ESCAPE an empty one, because NO_BACKSLASH_ESCAPES also applies to patterns."""
    for like in list(tree.find_all(exp.Like)):
        if not isinstance(like.parent, exp.Escape):
            escape = exp.Escape(expression=exp.Literal.string(""))
            like.replace(escape)
            escape.set("this", like)


def _mark_literal_charset(tree: exp.Expression, charset: str) -> None:
    """Flag the client's string literals, to distinguish them from those that views and definitions add later."""
    for node in tree.find_all(exp.Literal):
        if node.is_string and PARAM.is_on(node):
            LITERAL_CHARSET.set(node, charset)
