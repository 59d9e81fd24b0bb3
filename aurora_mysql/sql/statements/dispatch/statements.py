"""Parse a query or a write, also one under EXPLAIN, and pass its tree to its planner."""

from __future__ import annotations

import re
from dataclasses import replace

from sqlglot import exp

from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.access.privileges import check_explain
from aurora_mysql.sql.bind.hex_literals import restore_hex_literals
from aurora_mysql.sql.bind.index_hints import unknown_key
from aurora_mysql.sql.bind.optimizer_hints import resolve_hints
from aurora_mysql.sql.bind.output import EXACT, RETURNED
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.parse.fingerprint import Fingerprint, parameterize
from aurora_mysql.sql.parse.folded_names import fold_names
from aurora_mysql.sql.parse.into_targets import mark_program_targets
from aurora_mysql.sql.parse.meta_keys import IGNORES
from aurora_mysql.sql.parse.parentheses import unwrap
from aurora_mysql.sql.parse.parser import parse_fingerprint
from aurora_mysql.sql.parse.rollup_calls import restore_rollup_calls
from aurora_mysql.sql.parse.statement_kinds import QUERY_TYPES
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.parse.tokens.statement import (
    STORED_VALUE,
    Statement,
    join_with_hints,
    split,
)
from aurora_mysql.sql.statements.admin.server_statements import resolve_database
from aurora_mysql.sql.statements.dispatch.session_rewrites import (
    NO_LIMIT,
    apply_auto_is_null,
    apply_select_limit,
    remove_default_escapes,
)
from aurora_mysql.sql.statements.dml.delete import plan_delete
from aurora_mysql.sql.statements.dml.files.outfile import is_export, plan_export
from aurora_mysql.sql.statements.dml.insert import plan_insert
from aurora_mysql.sql.statements.dml.literal_bytes import mark_literal_charset, set_insert_codecs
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
from aurora_mysql.sql.statements.select.explain.options import try_parse_options
from aurora_mysql.sql.statements.select.explain.plan import plan_explain, plan_explain_write
from aurora_mysql.sql.statements.select.locked_page import try_plan_locked_page
from aurora_mysql.sql.statements.select.materialized_subqueries import MaterializingPlan, plan_materialized_subqueries
from aurora_mysql.sql.statements.select.planner import plan_select
from aurora_mysql.sql.statements.show.statements import plan_describe

#: A statement that doesn't match has no subquery that assigns variables or locks rows.
_ASSIGNS_OR_LOCKS = re.compile(" (?::=|FOR|LOCK) ", re.IGNORECASE)
_HINTS = re.compile(" (?:USE|FORCE|IGNORE) ", re.IGNORECASE)


def plan_parameterized(shape: Fingerprint, statement: Statement, plan_ctx: PlanContext) -> Plan:
    """Plan a parameterized statement. Afterwards `plan_ctx.pinned_params` lists the literals it depends on."""
    if statement.type in QUERY_TYPES and is_export(statement):
        return plan_export(statement, plan_ctx)
    tree = _parse(shape, statement.text, plan_ctx)
    if statement.into:
        mark_program_targets(tree, statement.into)
    if plan_ctx.has_non_utf8_literals:
        mark_literal_charset(tree, plan_ctx.settings.character_set_connection)
    if plan_ctx.settings.sql_auto_is_null:
        apply_auto_is_null(tree, plan_ctx)
    if not plan_ctx.settings.backslash_escapes:
        remove_default_escapes(tree)
    plan_ctx.rewrites_literals = shape.rewrites_literals
    plan_ctx.stores_values = statement.tokens[-1] == STORED_VALUE
    if IGNORES.get(tree):
        for query in tree.find_all(exp.Query):
            IGNORES.set(query, True)
    hint_error = unknown_key(tree, plan_ctx) if _HINTS.search(shape.key) else None
    returns_all_rows = not plan_ctx.ctx.call_stack.programs and plan_ctx.settings.sql_select_limit >= NO_LIMIT
    if returns_all_rows and hint_error is None and (page := try_plan_locked_page(tree, plan_ctx)) is not None:
        return page
    tables = plan_materialized_subqueries(tree, plan_ctx, plan_select) if _ASSIGNS_OR_LOCKS.search(shape.key) else []
    plan = _plan_tree(tree, statement, plan_ctx)
    if hint_error is not None:
        raise hint_error  # raised last, so that a missing privilege on the table takes precedence
    return MaterializingPlan(tables, plan) if tables else plan


def _parse(shape: Fingerprint, text: str, plan_ctx: PlanContext) -> exp.Expression:
    tree, pinned = parse_fingerprint(shape, text)
    fold_names(tree, plan_ctx.catalog)
    restore_rollup_calls(tree, plan_ctx.catalog, plan_ctx.database)
    plan_ctx.pinned_params |= pinned
    plan_ctx.placeholders = shape.placeholders
    if "/*+" in shape.key:
        resolve_hints(tree, plan_ctx)
    if shape.hex_params:
        restore_hex_literals(tree, shape.hex_params, plan_ctx)
    return plan_ctx.track_temporary(tree)


def _plan_tree(tree: exp.Expression, statement: Statement, plan_ctx: PlanContext) -> Plan:
    name = tree.key

    if name in ("insert", "update", "delete"):
        record_write_privileges(tree, plan_ctx)
        if name == "insert":
            unqualify_inserted_columns(tree, plan_ctx)
        else:
            check_deleted_names(tree, plan_ctx)
            make_aliases_distinct(tree, plan_ctx)
            refuse_read_target(tree, plan_ctx)
        views = rewrite_view_write(tree, plan_ctx)
        if name != "insert" and plan_ctx.settings.sql_safe_updates:
            check_safe_update(tree, plan_ctx)
        planner = {"insert": plan_insert, "update": plan_update, "delete": plan_delete}[name]
        plan = planner(tree, plan_ctx)
        add_view_checks(plan, views, plan_ctx)
        if plan_ctx.has_non_utf8_literals:
            set_insert_codecs(plan, plan_ctx.settings.character_set_connection)
        return plan
    if statement.type not in QUERY_TYPES:
        raise mysql_error(ER.PARSE_ERROR, statement.text[:80], 1)
    apply_select_limit(tree, plan_ctx)
    RETURNED.set(unwrap(tree), not plan_ctx.stores_values)
    if statement.into and not unwrap(tree).args.get("distinct"):
        EXACT.set(unwrap(tree), True)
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
