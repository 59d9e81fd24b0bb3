"""Identify a schema statement, record the privileges it requires, and build its plan."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.errors import ER, MySQLError, mysql_error, unsupported
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.parse.ddl.alter import AlterSpec, parse_algorithm_or_lock, parse_alter_table
from aurora_mysql.sql.parse.ddl.columns import parse_charset_option
from aurora_mysql.sql.parse.ddl.nodes import ForeignKeySpec
from aurora_mysql.sql.parse.ddl.printer import replace_spans
from aurora_mysql.sql.parse.ddl.tables import parse_create_table, parse_index_type, parse_key_parts
from aurora_mysql.sql.parse.portability.extensions import extension
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor, syntax_error, tokenize
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import Ok, Result
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.ddl import databases, tables
from aurora_mysql.sql.statements.ddl.alter import alter_table
from aurora_mysql.sql.statements.ddl.plan import DdlPlan, DdlRun
from aurora_mysql.sql.statements.ddl.programs.routines import plan_routine
from aurora_mysql.sql.statements.ddl.views import drop_views, plan_create_view
from aurora_mysql.sql.statements.transactions.statements import commit

_SCHEMA_OBJECTS = frozenset(("DATABASE", "SCHEMA", "TABLE", "INDEX", "VIEW", "TABLES"))
_OTHER_OBJECTS = frozenset(
    ("USER", "ROLE", "TRIGGER", "PROCEDURE", "FUNCTION", "EVENT", "SERVER", "TABLESPACE", "INSTANCE", "LOGFILE",
     "RESOURCE")
)  # fmt: skip
_PROGRAMS = frozenset(("TRIGGER", "PROCEDURE", "FUNCTION", "EVENT"))
#: Maximum tokens before the object type: OR REPLACE ALGORITHM = x DEFINER = u @h SQL SECURITY x.
_MAX_OPTION_TOKENS = 14
_UNSUPPORTED = ("TRIGGER", "PROCEDURE", "FUNCTION", "EVENT", "SERVER", "TABLESPACE", "LOGFILE", "UNDO", "SPATIAL",
                "RESOURCE", "INSTANCE", "AGGREGATE")  # fmt: skip

#: The only system table that a statement can change.
_DIGEST_TABLE = ("performance_schema", "events_statements_summary_by_digest")
#: Maximum length of a token in a definition. No valid column default is longer in any notation.
_MAX_LITERAL_LENGTH = 1 << 18


def plan_ddl(statement: Statement, plan_ctx: PlanContext) -> Plan:
    """Plan CREATE, ALTER, DROP, TRUNCATE or RENAME of databases, tables, indexes, views and stored programs.

    Raises:
        MySQLError: 1064, 1235, and errors in the definition.
    """
    text, kind = statement.text, _find_object_kind(statement.tokens)
    if statement.type == "TRUNCATE" or kind in _SCHEMA_OBJECTS:
        plan = plan_schema_change(text, plan_ctx)
        if plan.cacheable:  # only for this very text
            plan_ctx.params = [value for _, value in statement.literals.values()]
            plan_ctx.pinned_params.update(range(len(plan_ctx.params)))
        return plan
    if kind in _PROGRAMS:
        return plan_routine(text, statement.written or text, plan_ctx)
    if not kind:
        raise syntax_error(text, len(text) - len(text[len(statement.type) :].lstrip()))
    if kind in ("USER", "ROLE"):
        raise syntax_error(text, 0)  # the valid forms have their own planners
    raise unsupported(" ".join(statement.tokens[:2]).upper())


def _find_object_kind(tokens: list[str]) -> str:
    """Return the object type of a CREATE, ALTER, DROP or RENAME, skipping options such as DEFINER, or '' if unknown."""
    words = map(str.upper, tokens[1:_MAX_OPTION_TOKENS])
    return next((word for word in words if word in _SCHEMA_OBJECTS or word in _OTHER_OBJECTS), "")


def plan_schema_change(text: str, plan_ctx: PlanContext) -> Plan:
    """Plan a statement about databases, tables, indexes or views."""
    cur = TokenCursor.from_sql(text, folds_names=plan_ctx.catalog.lower_case_table_names)
    if any([token.end - token.start > _MAX_LITERAL_LENGTH for token in cur.tokens]):
        raise mysql_error(
            ER.CAPACITY_EXCEEDED, _MAX_LITERAL_LENGTH, "a literal of a definition", "Every instance keeps it in memory."
        )
    if SqlMode.REAL_AS_FLOAT in plan_ctx.settings.sql_mode:
        cur.tokens = [replace(t, text="FLOAT", value="FLOAT") if t.upper == "REAL" else t for t in cur.tokens]
    return _PLANNERS[cur.expect_any(*_PLANNERS)](cur, plan_ctx)


def _require(plan_ctx: PlanContext, database: str, table: str, *privileges: str) -> None:
    """Require `privileges` on a name that never refers to a temporary table."""
    for privilege in privileges:
        plan_ctx.require(privilege, database or plan_ctx.database, table)


def _require_references(plan_ctx: PlanContext, database: str, key: ForeignKeySpec) -> None:
    """Require REFERENCES, because a foreign key reveals the parent's values and can block deletes."""
    _require(plan_ctx, key.ref_database or database, key.ref_table, "REFERENCES")


def _plan_truncate(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.accept_word("TABLE")
    database, name = cur.expect_name()
    cur.expect_end()
    plan_ctx.require_on_table("DROP", database or plan_ctx.database, name)
    key = ((database or plan_ctx.database).lower(), name.lower())
    if key == _DIGEST_TABLE:
        return DdlPlan(plan_ctx, _clear_digests, writes=False)
    if key == ("performance_schema", "host_cache"):
        return ActionPlan(commit)  # This replaces FLUSH HOSTS in MySQL 8.4. The table is always empty here.
    return DdlPlan(plan_ctx, lambda run: tables.truncate_table(run, (database, name)))


async def _clear_digests(run: DdlRun) -> Result:
    run.services.flush_digests().clear()
    return Ok()


def _plan_rename(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.expect_any("TABLE", "TABLES")
    pairs: list[tuple[tables.Name, tables.Name]] = []
    while not pairs or cur.accept_op(","):
        old = cur.expect_name()
        cur.expect_word("TO")
        new = cur.expect_name()
        pairs.append((old, new))
        _require(plan_ctx, *old, "ALTER", "DROP")
        _require(plan_ctx, *new, "CREATE", "INSERT")
    cur.expect_end()
    return DdlPlan(plan_ctx, lambda run: tables.rename_tables(run, pairs))


def _plan_create_table(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    is_temporary = cur.accept_word("TEMPORARY")
    cur.expect_word("TABLE")
    spec = parse_create_table(cur)
    if not plan_ctx.settings.backslash_escapes:
        # The statement's backslashes have been escaped, but its query is split again according to the sql_mode.
        spans = [(token.start, token.end) for token in tokenize(spec.select) if token.kind == "string"]
        edits = [(start, end, spec.select[start:end].replace("\\\\", "\\")) for start, end in spans]
        spec.select = replace_spans(spec.select, edits)
    if is_temporary:
        plan_ctx.require("CREATE TEMPORARY TABLES", spec.database or plan_ctx.database)
    else:
        for privilege in ("CREATE", "INSERT") if spec.select else ("CREATE",):
            _require(plan_ctx, spec.database, spec.name, privilege)
        for key in spec.foreign_keys:
            _require_references(plan_ctx, spec.database, key)
    if spec.like is not None:
        plan_ctx.require_on_table("SELECT", spec.like[0] or plan_ctx.database, spec.like[1])
    exists = (spec.database or plan_ctx.database, spec.name) in plan_ctx.engine.catalog.tables
    if exists and spec.if_not_exists and not (is_temporary or spec.select) and plan_ctx.ctx.draft is None:
        plan = DdlPlan(plan_ctx, lambda run: tables.skip_existing_table(run, spec))
        plan.cacheable = True  # some applications send this with every request
        return plan
    create = tables.create_temporary if is_temporary else tables.create_table
    return DdlPlan(plan_ctx, lambda run: create(run, spec), commits=not is_temporary)


def _plan_create(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    if cur.peek_word("OR", "REPLACE") or cur.peek_any("ALGORITHM", "DEFINER", "SQL", "VIEW"):
        return plan_create_view(cur, plan_ctx)
    if cur.accept_any("DATABASE", "SCHEMA"):
        if_not_exists = cur.accept_word("IF", "NOT", "EXISTS")
        name = cur.expect_database()
        options = _parse_database_options(cur)
        plan_ctx.require("CREATE", name)
        return DdlPlan(plan_ctx, lambda run: databases.create_database(run, name, if_not_exists, options))
    if cur.peek_any("TEMPORARY", "TABLE"):
        return _plan_create_table(cur, plan_ctx)
    kind = cur.accept_any("UNIQUE", "FULLTEXT", "SPATIAL")
    if kind is not None or cur.peek_word("INDEX"):
        cur.expect_word("INDEX")
        name = cur.expect_ident()
        using = parse_index_type(cur)
        cur.expect_word("ON")
        alter = AlterSpec(*cur.expect_name())
        alter.add("add key", key=parse_key_parts(cur, kind or "KEY", name, using))
        return _plan_index_change(cur, plan_ctx, alter)
    raise _unknown_object_error(cur, "CREATE")


def _unknown_object_error(cur: TokenCursor, verb: str) -> MySQLError:
    return unsupported(f"{verb} {cur.next().upper}") if cur.peek_any(*_UNSUPPORTED) else cur.syntax_error()


def _plan_index_change(cur: TokenCursor, plan_ctx: PlanContext, alter: AlterSpec) -> Plan:
    """Parse the options that end CREATE INDEX or DROP INDEX, and plan the equivalent ALTER TABLE."""
    while cur.peek_any("ALGORITHM", "LOCK"):
        parse_algorithm_or_lock(cur, alter)
    cur.expect_end()
    plan_ctx.require_on_table("INDEX", alter.database or plan_ctx.database, alter.name)
    return DdlPlan(plan_ctx, lambda run: alter_table(run, alter))


def _parse_database_options(cur: TokenCursor) -> dict[str, str]:
    options: dict[str, str] = {}
    while not cur.at_end:
        cur.accept_word("DEFAULT")
        if cur.accept_word("ENCRYPTION"):
            cur.accept_op("=")
            cur.expect_string()
        elif cur.accept_word("READ", "ONLY"):
            cur.accept_op("=")
            if cur.next().upper not in ("DEFAULT", "0"):
                raise unsupported("read only databases")
        elif not parse_charset_option(cur, options):
            cur.expect_end()
    return options


def _plan_alter(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    if cur.accept_any("DATABASE", "SCHEMA"):
        is_unnamed = cur.peek_any("DEFAULT", "CHARACTER", "CHARSET", "COLLATE", "ENCRYPTION", "READ")
        name = "" if is_unnamed else cur.expect_database()
        options = _parse_database_options(cur)
        plan_ctx.require("ALTER", name or plan_ctx.database)
        return DdlPlan(plan_ctx, lambda run: databases.alter_database(run, name, options))
    if cur.accept_word("TABLE"):
        spec = parse_alter_table(cur)
        plan_ctx.require_on_table("ALTER", spec.database or plan_ctx.database, spec.name)
        if spec.partitions is not None and spec.partitions.kind in ("DROP", "TRUNCATE"):
            _require(plan_ctx, spec.database, spec.name, "DROP")  # deletes rows
        if spec.partitions is not None and spec.partitions.kind == "EXCHANGE":
            for database, name in ((spec.database, spec.name), spec.partitions.other):
                _require(plan_ctx, database, name, "ALTER", "CREATE", "INSERT", "DROP")
        for action in spec.actions:
            if action.kind == "rename table":
                plan_ctx.require_on_table("DROP", spec.database or plan_ctx.database, spec.name)
                if not (action.target[0] or plan_ctx.database):
                    plan_ctx.ctx.warn("Warning", *extension(ER.NO_DB_ERROR, "A new name without a database"))
                action.target = (action.target[0] or plan_ctx.database or spec.database, action.target[1])
                _require(plan_ctx, *action.target, "CREATE", "INSERT")
            if action.foreign_key is not None:
                _require_references(plan_ctx, spec.database, action.foreign_key)
        return DdlPlan(plan_ctx, lambda run: alter_table(run, spec))
    if cur.peek_any("ALGORITHM", "DEFINER", "SQL", "VIEW"):
        return plan_create_view(cur, plan_ctx, alter=True)
    raise _unknown_object_error(cur, "ALTER")


def _plan_drop(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    if cur.accept_any("DATABASE", "SCHEMA"):
        if_exists = cur.accept_word("IF", "EXISTS")
        name = cur.expect_database()
        cur.expect_end()
        plan_ctx.require("DROP", name)
        return DdlPlan(plan_ctx, lambda run: databases.drop_database(run, name, if_exists))
    temporary = cur.accept_word("TEMPORARY")
    if kind := cur.accept_any("TABLE", "TABLES", "VIEW"):
        if_exists = cur.accept_word("IF", "EXISTS")
        names = cur.parse_list(cur.expect_name)
        cur.accept_any("RESTRICT", "CASCADE")
        cur.expect_end()
        if kind == "VIEW":
            for database, view in names:
                _require(plan_ctx, database, view, "DROP")
            return DdlPlan(plan_ctx, lambda run: drop_views(run, names, if_exists))
        if temporary:
            return DdlPlan(plan_ctx, lambda run: tables.drop_temporary(run, names, if_exists), commits=False)
        for database, table in names:
            plan_ctx.require_on_table("DROP", database or plan_ctx.database, table)
        return DdlPlan(plan_ctx, lambda run: tables.drop_tables(run, names, if_exists))
    if cur.accept_word("INDEX"):
        name = cur.expect_ident()
        cur.expect_word("ON")
        alter = AlterSpec(*cur.expect_name())
        alter.add("drop key", name=name)
        return _plan_index_change(cur, plan_ctx, alter)
    raise _unknown_object_error(cur, "DROP")


_PLANNERS = {
    "CREATE": _plan_create,
    "ALTER": _plan_alter,
    "DROP": _plan_drop,
    "TRUNCATE": _plan_truncate,
    "RENAME": _plan_rename,
}
