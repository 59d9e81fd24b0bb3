"""CREATE, ALTER and DROP of procedures, functions, triggers and events."""

from __future__ import annotations

import dataclasses

from aurora_mysql.catalog.accounts import Grant, routine_level
from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.catalog.stored_programs import Routine, Trigger
from aurora_mysql.catalog.trigger_names import find_trigger
from aurora_mysql.errors import ER, MySQLError, StalePlanError, mysql_error, unsupported
from aurora_mysql.sql.access.grant_rules import PrivilegeList, check_system_definer
from aurora_mysql.sql.access.privileges import ROUTINE_PRIVILEGES, has_privilege
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.statement_values import statement_time
from aurora_mysql.sql.functions.lookup import is_builtin
from aurora_mysql.sql.parse.ddl.columns import parse_type
from aurora_mysql.sql.parse.ddl.printer import type_text
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result import Ok, Result
from aurora_mysql.sql.routines.call import missing_routine_error
from aurora_mysql.sql.routines.program import remaining_body, routine_program, trigger_program
from aurora_mysql.sql.routines.rds_schema import find_rds_procedure
from aurora_mysql.sql.routines.triggers import check_row_references
from aurora_mysql.sql.routines.written_text import WrittenText
from aurora_mysql.sql.statements.admin.grants import merge_grant
from aurora_mysql.sql.statements.ddl.plan import SYSTEM_SCHEMAS, DdlPlan, DdlRun, capture_creation
from aurora_mysql.sql.statements.ddl.programs.body_warnings import warn_about_program
from aurora_mysql.sql.statements.ddl.programs.events import drop_event, plan_event
from aurora_mysql.sql.statements.ddl.table_builder import check_identifier
from aurora_mysql.sql.statements.ddl.views import get_current_definer, parse_definer

_ACCESS = (("CONTAINS", "SQL"), ("NO", "SQL"), ("READS", "SQL", "DATA"), ("MODIFIES", "SQL", "DATA"))


def plan_routine(text: str, written: str, plan_ctx: PlanContext) -> Plan:
    """Plan CREATE, ALTER or DROP of a procedure, function, trigger or event. `written` is the text that SHOW prints.

    Raises:
        MySQLError: 1064, and errors in the body.
    """
    cur = TokenCursor.from_sql(
        text, backslash_escapes=plan_ctx.settings.backslash_escapes, folds_names=plan_ctx.catalog.lower_case_table_names
    )
    operation = cur.next().upper
    definer = get_current_definer(plan_ctx)
    if operation in ("CREATE", "ALTER") and cur.accept_word("DEFINER"):
        cur.expect_op("=")
        definer = parse_definer(cur, plan_ctx)
    kind = cur.accept_any("PROCEDURE", "FUNCTION", "TRIGGER", "EVENT")
    if kind is None:
        raise unsupported("loadable functions") if cur.peek_word("AGGREGATE") else cur.syntax_error()
    if operation == "DROP":
        return _plan_drop(cur, plan_ctx, kind)
    if kind == "EVENT":
        return plan_event(cur, plan_ctx, operation, definer)
    if operation != "CREATE":
        if kind == "TRIGGER":
            raise cur.syntax_error()
        return _plan_alter(cur, plan_ctx, kind)
    source = WrittenText(cur, written, plan_ctx.settings.sql_mode)
    if kind == "TRIGGER":
        return _plan_create_trigger(cur, source, plan_ctx, definer)
    return _plan_create_routine(cur, source, plan_ctx, kind, definer)


def _read_clock_us(run: DdlRun) -> int:
    """Return the statement's time, which SET timestamp can fix. Only clients read it, unlike that of an event."""
    return round(statement_time(run.ctx).timestamp() * 1_000_000)


def _parse_characteristics(cur: TokenCursor) -> dict[str, object]:
    options: dict[str, object] = {}
    while True:
        if cur.accept_word("COMMENT"):
            options["comment"] = cur.expect_string()
        elif cur.accept_word("LANGUAGE"):
            cur.expect_word("SQL")
        elif cur.accept_word("NOT"):
            cur.expect_word("DETERMINISTIC")
            options["deterministic"] = False
        elif cur.accept_word("DETERMINISTIC"):
            options["deterministic"] = True
        elif cur.accept_word("SQL", "SECURITY"):
            options["security"] = cur.expect_any("DEFINER", "INVOKER")
        elif access := next((words for words in _ACCESS if cur.accept_word(*words)), None):
            options["access"] = " ".join(access)
        else:
            return options


def _plan_create_routine(cur: TokenCursor, source: WrittenText, plan_ctx: PlanContext, kind: str, definer: str) -> Plan:
    if_not_exists = cur.accept_word("IF", "NOT", "EXISTS")
    database, name = cur.expect_program_name()
    if kind == "FUNCTION" and cur.peek_word("RETURNS"):
        raise unsupported("loadable functions")
    parameters = source.read_parameters()
    returns = ""
    if kind == "FUNCTION":
        cur.expect_word("RETURNS")
        owner = plan_ctx.catalog.databases.get(database or plan_ctx.database)
        column_type = parse_type(cur, owner.collation if owner else None)
        returns = type_text(column_type)
        if column_type.charset is not None:
            returns += f" CHARSET {column_type.charset}"
        if column_type.collation is not None:
            returns += f" COLLATE {column_type.collation}"
    options = _parse_characteristics(cur)
    body = source.keep_body(remaining_body(cur))
    plan_ctx.require("CREATE ROUTINE", database or plan_ctx.database)

    async def create(run: DdlRun) -> Result:
        built_in = find_rds_procedure(run.resolve_schema(database), kind, name)
        if built_in is not None and built_in.body == body:
            # A dump of all databases includes these procedures, and must be restorable.
            return run.note(ER.SP_ALREADY_EXISTS, kind, name)
        async with run.lock_schema(database):
            schema = run.get_writable_schema(database).name
            key = (schema, kind, check_identifier(name, ER.SP_WRONG_NAME).lower())
            if key in run.engine.catalog.routines:
                return run.raise_or_note(ER.SP_ALREADY_EXISTS, kind, name, lenient=if_not_exists)
            creation = capture_creation(run, definer, schema, _read_clock_us(run))
            routine = Routine(schema, name, kind, parameters, body, returns, **options, creation=creation)  # type: ignore[arg-type]
            try:
                warn_about_program(run, routine_program(routine, is_new=True), kind)
            except MySQLError as error:
                raise mysql_error(ER.SP_NORETURN, name) if error.errno == ER.SP_NORETURN else error from None
            grants = _build_creator_grants(run, schema, kind, name)
            await run.commit(CatalogDelta(routines={key: routine}, grants=grants))
        if kind == "FUNCTION" and is_builtin(name):
            # The function can be called only by its qualified name.
            return run.note(ER.NATIVE_FCT_NAME_COLLISION, name)
        return Ok()

    return DdlPlan(plan_ctx, create)


def _build_creator_grants(
    run: DdlRun, schema: str, kind: str, name: str
) -> dict[tuple[str, str, str, str], Grant | None]:
    """Return the grants that let a routine's creator execute, alter and drop it (automatic_sp_privileges)."""
    catalog, user = run.engine.catalog, run.ctx.user
    level = routine_level(kind, name)
    accounts = frozenset(((user.user, user.host),))
    missing = [p for p in sorted(ROUTINE_PRIVILEGES) if not has_privilege(catalog, accounts, p, schema, level)]
    if not missing or run.ctx.origin_server_id or not run.services.variables.get("automatic_sp_privileges", run.ctx):
        return {}
    key = (user.user, user.host, schema, level)
    return {key: merge_grant(catalog, key[:2], key[2:], PrivilegeList(frozenset(missing), frozenset(), False))}


def _plan_alter(cur: TokenCursor, plan_ctx: PlanContext, kind: str) -> Plan:
    database, name = cur.expect_program_name()
    options = _parse_characteristics(cur)
    cur.expect_end()
    plan_ctx.require("ALTER ROUTINE", database or plan_ctx.database, routine_level(kind, name))

    async def alter(run: DdlRun) -> Result:
        async with run.lock_schema():
            schema = run.get_writable_schema(database).name
            routine = run.engine.catalog.routine(schema, kind, name)
            if routine is None:
                raise missing_routine_error(kind, schema, name)
            check_system_definer(run.engine.catalog, run.ctx, routine.creation.definer)
            creation = dataclasses.replace(routine.creation, changed_us=_read_clock_us(run))
            changed = dataclasses.replace(routine, **options, creation=creation)  # type: ignore[arg-type]
            await run.commit(CatalogDelta(routines={(schema, kind, name.lower()): changed}))
        return Ok()

    return DdlPlan(plan_ctx, alter)


def _plan_create_trigger(cur: TokenCursor, source: WrittenText, plan_ctx: PlanContext, definer: str) -> Plan:
    if_not_exists = cur.accept_word("IF", "NOT", "EXISTS")
    database, name = cur.expect_program_name()
    timing = cur.accept_any("BEFORE", "AFTER")
    event = cur.accept_any("INSERT", "UPDATE", "DELETE")
    if timing is None or event is None:
        raise cur.syntax_error()
    cur.expect_word("ON")
    table_database, table_name = cur.expect_name()
    cur.expect_word("FOR", "EACH", "ROW")
    order = cur.accept_any("FOLLOWS", "PRECEDES")
    other = cur.expect_program_name()[1] if order is not None else ""
    body = source.keep_body(remaining_body(cur))
    plan_ctx.require("TRIGGER", table_database or database or plan_ctx.database, table_name)

    async def create(run: DdlRun) -> Result:
        schema = run.get_writable_schema(database or table_database).name
        if table_database and table_database != schema:
            raise mysql_error(ER.TRG_IN_WRONG_SCHEMA)
        if not database and schema != run.database:
            run.warn_about_extension(ER.TRG_IN_WRONG_SCHEMA, "A trigger's name without the database of its table")
        if (schema, table_name) in run.engine.catalog.views:
            raise mysql_error(ER.WRONG_OBJECT, schema, table_name, "BASE TABLE")
        if (schema, table_name) in run.ctx.temporary.tables:
            raise mysql_error(ER.TRG_ON_VIEW_OR_TEMP_TABLE, table_name)
        async with run.lock_schema(schema, tables=[(schema, table_name)]):
            return await create_locked(run, schema)

    async def create_locked(run: DdlRun, schema: str) -> Result:
        catalog = run.engine.catalog
        table = run.get_table(schema, table_name)
        key = (schema, check_identifier(name))
        if key in catalog.triggers:
            return run.raise_or_note(ER.TRG_ALREADY_EXISTS, lenient=if_not_exists)
        same = [t for t in catalog.triggers_of.get((schema, table.name), ()) if (t.timing, t.event) == (timing, event)]
        names = [t.name for t in same]
        if other and other not in names:
            raise mysql_error(ER.REFERENCED_TRG_DOES_NOT_EXIST, other)
        index = len(same) if not other else names.index(other) + (order == "FOLLOWS")
        creation = capture_creation(run, definer, schema, _read_clock_us(run))
        trigger = Trigger(schema, name, table.name, timing, event, body, 1, creation)
        warn_about_program(run, trigger_program(trigger, is_new=True), timing)
        check_row_references(trigger, table)
        ordered = [*same[:index], trigger, *same[index:]]
        delta = {(t.database, t.name): dataclasses.replace(t, position=n) for n, t in enumerate(ordered, start=1)}
        # The table's cached plans must be rebuilt, because writes now fire this trigger.
        await run.commit(CatalogDelta(triggers=delta), lock=[table])
        return Ok()

    return DdlPlan(plan_ctx, create)


def _plan_drop(cur: TokenCursor, plan_ctx: PlanContext, kind: str) -> Plan:
    if_exists = cur.accept_word("IF", "EXISTS")
    database, name = cur.expect_program_name()
    cur.expect_end()
    if kind == "EVENT":
        plan_ctx.require("EVENT", database or plan_ctx.database)
        return DdlPlan(plan_ctx, lambda run: drop_event(run, database, name, if_exists))
    if kind == "TRIGGER":
        return _plan_drop_trigger(plan_ctx, database, name, if_exists)
    plan_ctx.require("ALTER ROUTINE", database or plan_ctx.database, routine_level(kind, name))

    async def drop(run: DdlRun) -> Result:
        schema = run.resolve_schema(database)
        key = (schema, kind, name.lower())
        if find_rds_procedure(*key) is not None:
            return run.raise_or_note(ER.NO_SYSTEM_SCHEMA_ACCESS, "mysql", lenient=if_exists)
        async with run.lock_schema():
            catalog = run.engine.catalog
            if key not in catalog.routines:
                if not if_exists:
                    raise missing_routine_error(kind, schema, name)
                return run.note(ER.SP_DOES_NOT_EXIST, kind, f"{schema}.{name}")
            check_system_definer(catalog, run.ctx, catalog.routines[key].creation.definer)
            level = (schema, routine_level(kind, name))
            revoked = {k: None for k in catalog.grants if k[2:] == level}
            await run.commit(CatalogDelta(routines={key: None}, grants=revoked))
        return Ok()

    return DdlPlan(plan_ctx, drop)


def _plan_drop_trigger(plan_ctx: PlanContext, database: str, name: str, if_exists: bool) -> Plan:
    planned = find_trigger(plan_ctx.catalog.triggers, database or plan_ctx.database, name)
    if planned is not None:
        plan_ctx.require("TRIGGER", planned.database, planned.table)
    tables = [] if planned is None else [(planned.database, planned.table)]

    async def drop(run: DdlRun) -> Result:
        key = (run.resolve_schema(database), name)
        async with run.lock_schema(tables=tables):
            trigger = find_trigger(run.engine.catalog.triggers, *key)
            if trigger is None and not if_exists and key[0] not in {*run.catalog.databases, *SYSTEM_SCHEMAS}:
                raise mysql_error(ER.BAD_DB_ERROR, key[0])
            if trigger is None:
                return run.raise_or_note(ER.TRG_DOES_NOT_EXIST, lenient=if_exists)
            if (trigger.database, trigger.table) not in tables:
                raise StalePlanError("the trigger needs the lock and the privilege of another table")
            await run.commit(CatalogDelta(triggers={(trigger.database, trigger.name): None}))
        return Ok()

    return DdlPlan(plan_ctx, drop)
