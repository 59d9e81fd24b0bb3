"""Run DO blocks, and the statements that functions, procedures and triggers pass back to their session.

The mirror interprets the code, and waits meanwhile. A statement's result goes back as a query of literals.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.code.announcements import list_calls
from aurora_mysql.postgresql.code.clock_keywords import pin_clock
from aurora_mysql.postgresql.code.embedded_sql import QUERY_KEYWORDS, WRITE_KEYWORDS, Names, needs_session
from aurora_mysql.postgresql.code.loop_rows import list_operators, write_repetition
from aurora_mysql.postgresql.code.plpgsql import rewrite_block
from aurora_mysql.postgresql.code.requests import REPEAT_MARK, VARIABLE, Options
from aurora_mysql.postgresql.code.routines import read_dollar_string, read_routine
from aurora_mysql.postgresql.code.setting_names import find_setting
from aurora_mysql.postgresql.demand import Demand
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import (
    quote_literal,
    quote_name,
    read_keyword,
    split_statements,
    split_tokens,
    tokenize,
)
from aurora_mysql.postgresql.mirror.builtins import load_builtins
from aurora_mysql.postgresql.mirror.routine_access import RoutineAccess
from aurora_mysql.postgresql.rows.results import decode_texts, open_batches
from aurora_mysql.postgresql.session.code_cursors import (
    open_cursor,
    read_cursor,
    run_at_first_fetch,
    write_cursor_query,
)
from aurora_mysql.postgresql.session.code_variables import (
    Template,
    Variable,
    bind_parameters,
    inline_variables,
    resolve_variables,
)
from aurora_mysql.postgresql.session.relay import relay
from aurora_mysql.postgresql.session.settings import ChangedSetting
from aurora_mysql.postgresql.session.state import CommandSession
from aurora_mysql.postgresql.session.statement_views import CodePosition
from aurora_mysql.postgresql.statement import Outcome, Statement, change_write_context
from aurora_mysql.postgresql.translate.call_counts import is_counted
from aurora_mysql.postgresql.tree import SELECT, get_type
from aurora_mysql.postgresql.write.with_writes import add_transition_tables, find_query
from aurora_mysql.sql.access.privileges import accounts_of
from aurora_mysql.sql.access.visibility import Visibility

#: The mirror needs about twenty times as much memory to read a result.
MAX_RESULT_BYTES = 64 << 20
_OTHER_STATEMENTS = (
    *("CREATE", "ALTER", "DROP", "COMMENT", "TRUNCATE", "REFRESH", "GRANT", "REVOKE", "LOCK", "ANALYZE", "ANALYSE"),
    *("NOTIFY", "LISTEN", "UNLISTEN", "DO", "CALL", "EXPLAIN", "REINDEX", "CLUSTER"),
)
_TYPES_WITHOUT_INPUT = ("pg_node_tree", "anyarray", "aclitem", "aclitem[]")
_BLOCK_PRIVILEGES = ("CREATE", "ALTER")
#: These built-in functions change the session's state, or read what a loop's body may change.
_SESSION_FUNCTION = re.compile(r"(next|curr|last|set)val|set_config|setseed|pg_notify|pg_(try_)?advisory_.*")


class _Result(NamedTuple):
    statement: Statement
    rows: list[list[str | None]]
    row_count: int
    #: The name of the cursor that has the rows instead.
    cursor: str = ""


async def run_block(session: CommandSession, statement: Statement) -> Outcome:
    # A block could try the names of roles, and so learn who has recently connected.
    if Visibility(session.catalog, session.ctx).privileges_on(session.ctx.database, "").isdisjoint(_BLOCK_PRIVILEGES):
        raise PgError("42501", "permission denied for DO", hint="It needs CREATE or ALTER on the database.")
    sql = statement.sql
    tokens = statement.tokens
    for at, token in enumerate(tokens):
        if token.kind == "string" and tokens[at - 1].keyword != "LANGUAGE":
            body = rewrite_block(
                await _read_string(session, token.text),
                Names(),
                Options(read_ahead="atomic"),
                session.database.session_names,
            )
            sql = f"{sql[: token.start]} {quote_literal(pin_clock(body))} {sql[token.end :]}"
            break
    await relay(session, session.mirror, replace(statement, sql=sql), (), ())
    return Outcome("DO")


async def _read_string(session: CommandSession, literal: str) -> str:
    if literal.startswith("$"):
        return read_dollar_string(literal)
    return str((await session.mirror.query(f"SELECT {literal}")).decode_rows()[0][0])


async def run_for_code(
    session: CommandSession,
    encoded_options: str,
    sql: str | None,
    settings: str,
    position: CodePosition,
    values: Sequence[str | None],
) -> str:
    """Answer a call of mirror_run(). The code can make up a request, which may then do only what EXECUTE could."""
    try:
        options = Options(*json.loads(encoded_options))
        variables = [Variable(*json.loads(str(value))) for value in values]
        inherited = dict(json.loads(settings))
    except (ValueError, TypeError):
        raise PgError("22023", "the arguments of mirror_run() are invalid") from None
    definer = None
    if options.definer_function:
        sql, definer = _prepare_definer_call(session, options.definer_function)
        options = Options(options.use, result_types=options.result_types, is_dynamic=True)
    elif sql is None:
        raise PgError("22004", "query string argument of EXECUTE is null")
    owner = session.mirror
    if options.use in ("loop", "cursor") and variables:
        await session.portals.close_code_cursors(owner, (variables.pop().text or "").split())
    statements = [text for _, text in split_statements(sql)] if options.is_dynamic else [sql]
    if options.may_stay and await _can_stay(session, statements):
        if options.use == "loop" and len(statements) == 1 and not _reads_ahead(session, options):
            sql = await _repeat_rows(session, sql)
        return json.dumps([pin_clock(sql), _register_settings(statements, inherited)])
    if any(position):
        await session.transaction.enter_engine()
    if options.use == "more":
        with session.code_views.protect():
            async with session.mirrors.enter_code(inherited, definer):
                reply = await read_cursor(session, sql, options.max_rows)
                return json.dumps([reply, session.mirrors.take_changed_settings()], ensure_ascii=False)
    async with session.code_views.enter(session, position) as view, session.mirrors.enter_code(inherited, definer):
        result, is_bound, before = None, definer is not None, session.catalog
        with change_write_context(session, view=view):
            for text in statements:
                result = await _run_statement(session, owner, options, text, variables, is_bound=is_bound)
        reply = "SELECT WHERE false" if result is None else await _write_reply(session, options, result)
        replaced = [] if session.ctx.draft is None else _list_replaced(before, session.catalog, session.ctx.database)
        return json.dumps([reply, session.mirrors.take_changed_settings(), replaced], ensure_ascii=False)


async def _can_stay(session: CommandSession, statements: Sequence[str]) -> bool:
    """Return True if the code can run the texts of EXECUTE by itself. Only the session gives a text one read view."""
    for tokens in (list(tokenize(sql)) for sql in statements):
        if needs_session(tokens, session.database.session_names):
            return False
        if len(names := {one.name for one in list_calls(tokens)}) > 1:
            functions = (await session.database.refresh(session.ctx)).added.functions.values()
            called = [one for one in functions if one.may_use_tables and one.name.partition(".")[2] in names]
            if len({one.is_volatile for one in called}) > 1:
                return False
    return True


def _reads_ahead(session: CommandSession, options: Options) -> bool:
    return session.write_context.is_atomic if options.read_ahead == "atomic" else options.read_ahead == "always"


async def _repeat_rows(session: CommandSession, sql: str) -> str:
    """Return the text of EXECUTE for a loop that must not call functions with effects ahead of its body."""
    tokens = next(filter(None, split_tokens(list(tokenize(sql)), ";")))
    added = (await session.database.refresh(session.ctx)).added
    counted = {one.name.partition(".")[2] for one in added.functions.values() if is_counted(one)}
    has_call = any(one.name in counted or _SESSION_FUNCTION.fullmatch(one.name) for one in list_calls(tokens))
    operators = " ".join(list_operators(tokens)) if counted else ""
    has_operator = any(name.rpartition(".")[2] in operators for name in added.operators.values())
    if tokens[0].keyword not in QUERY_KEYWORDS or not (has_call or has_operator):
        return sql
    before, after = write_repetition("true")
    return before + sql[tokens[0].start : tokens[-1].end] + after + REPEAT_MARK


def _list_replaced(before: Catalog, after: Catalog, database: str | None) -> list[str]:
    """Return the identities of the routines whose bodies differ."""
    if before.objects is after.objects:
        return []
    return [
        old.identity
        for key, old in before.objects.items()
        if key[:2] in ((database, "FUNCTION"), (database, "PROCEDURE"))
        and (new := after.objects.get(key, old)).statements[0] != old.statements[0]
        and read_routine(new.statements[0]).body != read_routine(old.statements[0]).body
    ]


def _register_settings(statements: Sequence[str], inherited: Mapping[str, str | None]) -> dict[str, ChangedSetting]:
    """Return the changes that announce the settings which the code is about to change with EXECUTE."""
    commands = [list(tokenize(sql)) for sql in statements if read_keyword(sql) == "SET"]
    changed: dict[str, ChangedSetting] = {}
    for tokens in commands:
        if len(tokens) > 1 and (name := find_setting(tokens)):
            for key in ("endpoint.settings", "endpoint.lasting")[: 1 if tokens[1].keyword == "LOCAL" else 2]:
                known = changed[key].value if key in changed else str(inherited.get(key) or "")
                names = dict.fromkeys(filter(None, [*known.split(","), name]))
                changed[key] = ChangedSetting(",".join(names), is_lasting=key == "endpoint.settings")
    return changed


def _prepare_definer_call(session: CommandSession, identity: str) -> tuple[str, tuple[str, str]]:
    database = session.ctx.database
    found = (session.catalog.objects.get((database, kind, identity)) for kind in ("FUNCTION", "PROCEDURE"))
    stored = next(filter(None, found), None)
    if stored is None or stored.definer is None:
        raise PgError("42883", f"function {identity} does not exist")
    # The mirror has checked this too, unless the code has forged its request.
    ctx, catalog = session.ctx, session.catalog
    if not RoutineAccess(catalog, database, (ctx.user.user, ctx.user.host), accounts_of(catalog, ctx)).may_call(stored):
        raise PgError("42501", f"permission denied for {stored.kind.lower()} {stored.name}")
    return read_routine(stored.statements[0]).write_call(), stored.definer


async def _run_statement(
    session: CommandSession, owner: object, options: Options, sql: str, variables: Sequence[Variable], *, is_bound: bool
) -> _Result:
    try:
        template = Template(sql, range(len(variables))) if is_bound else await _bind(session, options, sql, variables)
        text, params = add_transition_tables(session, template.sql, [variables[at].text for at in template.numbers])
        entry = await session.analyser.look_up(text, ())
        statement = entry.statement
        if len(statement.param_types) != len(params):
            raise PgError("42P02", f"there is no parameter ${len(params) + 1}")
        if options.is_read_only and not (entry.only_reads and statement.tree and not statement.tree["rowMarks"]):
            raise PgError("0A000", f"{statement.keyword} is not allowed in a non-volatile function")
        # INTO must then see whether there is a second row.
        is_checked = options.use == "first" and not options.is_dynamic and _find_row_check(session) is not None
        options = options._replace(max_rows=2) if is_checked else options
        demand = Demand(statement.sql, options.max_rows, is_stepwise=options.use in ("loop", "cursor"))
        if is_write := options.use == "cursor" and not entry.only_reads and statement.fields is not None:
            outcome, demand.is_deferred = Outcome("SELECT", run_at_first_fetch(session, entry, params)), True
        else:
            with change_write_context(session, demand=demand):
                outcome = await session.run_in_code(entry, params)
        if demand.is_deferred:
            name = await open_cursor(session, owner, statement, outcome, demand, is_write=is_write)
            return _Result(statement, [], 0, name)
        return await _read_result(options, statement, outcome)
    except PgError as error:
        error.fields.pop("P", None)
        context = f'SQL statement "{VARIABLE.sub(lambda match: match[2], sql)}"'
        error.fields["W"] = "\n".join(filter(None, [error.fields.get("W"), "" if is_bound else context]))
        raise


def _find_row_check(session: CommandSession) -> str | None:
    """Return "errors" or "warnings" if PL/pgSQL's check too_many_rows is on."""
    for level in ("errors", "warnings"):
        if re.search(r"\b(all|too_many_rows)\b", session.settings.get(f"plpgsql.extra_{level}", "").lower()):
            return level
    return None


async def _bind(session: CommandSession, options: Options, sql: str, variables: Sequence[Variable]) -> Template:
    keyword = read_keyword(sql)
    type_names = tuple(one.type_name for one in variables)
    if keyword in (*QUERY_KEYWORDS, *WRITE_KEYWORDS):
        if options.is_dynamic:
            return bind_parameters(sql, type_names)
        return await _resolve(session, sql, type_names, options)
    words = [token.keyword for token in tokenize(sql)]
    if keyword not in _OTHER_STATEMENTS and words[:2] != ["SET", "CONSTRAINTS"]:
        raise unsupported(f"{keyword} in a function, a procedure or a DO block")
    if keyword == "CREATE" and "TABLE" in words[:4] and variables:
        if options.is_dynamic:
            raise unsupported("CREATE TABLE with parameters", "Use format().")
        head, *query = split_tokens(list(tokenize(sql)), "AS")
        if query:
            start = sql.upper().index("AS", head[-1].end) + len("AS")
            sql = await inline_variables(session, sql, sql[start:], variables, options.conflict)
    elif keyword in ("CALL", "EXPLAIN") and options.is_dynamic:
        return bind_parameters(sql, type_names)
    elif keyword == "EXPLAIN" and (at := find_query(tokens := list(tokenize(sql)))):
        template = await _resolve(session, sql[tokens[at].start :], type_names, options)
        return template._replace(sql=sql[: tokens[at].start] + template.sql)
    return Template(VARIABLE.sub(lambda match: match[2], sql), ())


async def _resolve(session: CommandSession, sql: str, type_names: tuple[str, ...], options: Options) -> Template:
    templates = session.analyser.get_templates(await session.database.refresh(session.ctx))
    key = sql, type_names, options.conflict, session.settings.cache_key
    if (template := templates.get(key)) is None:
        template = await resolve_variables(session, sql, type_names, options.conflict)
        templates.add(key, template, len(sql))
    return template


async def _read_result(options: Options, statement: Statement, outcome: Outcome) -> _Result:
    rows: list[list[str | None]] = []
    row_count = size_bytes = 0
    is_query = statement.tree is not None and statement.tree["commandType"] == SELECT
    async with open_batches(outcome) as batches:
        async for batch in batches:
            row_count += batch.row_count
            if options.use in ("all", "cast", "loop", "cursor") or (options.use != "discard" and len(rows) < 2):
                size_bytes += len(batch.data)
                if size_bytes > MAX_RESULT_BYTES:
                    message = f"the result of a statement in a function exceeds {MAX_RESULT_BYTES >> 20} MiB"
                    raise PgError("54000", message, hint="Read it in parts.")
                rows += decode_texts(batch)
            if is_query and 0 < options.max_rows <= len(rows):
                del rows[options.max_rows :]
                break
    count = outcome.tag.rpartition(" ")[2]
    return _Result(statement, rows, int(count) if statement.fields is None and count.isdigit() else row_count)


async def _write_reply(session: CommandSession, options: Options, result: _Result) -> str | None:
    statement, rows, row_count, cursor = result
    fields = statement.fields
    if options.use == "none" and fields is not None:
        raise PgError("42601", "query has no destination for result data")
    if options.use in ("none", "discard"):
        return f"SELECT FROM pg_catalog.generate_series(1, {row_count})"
    if fields is None:
        raise PgError("42601", f"{statement.keyword} returns no rows, but the function expects some")
    if options.use in ("value", "single"):
        if len(fields) != 1:
            raise PgError("42601", f"query returned {len(fields)} columns")
        if len(rows) > 1:
            raise PgError("21000", "query returned more than one row")
        if options.use == "value":
            return rows[0][0] if rows else None
    is_write = statement.tree is not None and statement.tree["commandType"] != SELECT
    if options.use == "first" and not options.is_dynamic and len(rows) > 1:
        if is_write or (level := _find_row_check(session)) == "errors":
            raise PgError("P0003", "query returned more than one row")
        if level == "warnings":
            session.transaction.warn("P0003", "query returned more than one row")
    values = [f"(r->>{at})::{name}" for at, name in enumerate(await _name_types(session, statement))]
    if options.use == "cast":
        items = await _cast_result(session, statement, values, options.result_types)
    else:
        names = ["value"] if options.use == "single" else [field.name for field in fields]
        items = [f"{value} AS {quote_name(name)}" for value, name in zip(values, names, strict=True)]
    if cursor:
        reads_ahead = _reads_ahead(session, options)
        return write_cursor_query(cursor, items, is_loop=options.use == "loop", reads_ahead=reads_ahead)
    data = quote_literal(json.dumps(rows[:2] if options.use == "first" else rows, ensure_ascii=False))
    return f"SELECT {', '.join(items)} FROM pg_catalog.jsonb_array_elements({data}) r"


def _list_result_types(statement: Statement) -> list[int]:
    """Return the types of the result. Its description has only the base types of domains."""
    described = [field.type_oid for field in statement.fields or ()]
    if statement.tree is None:
        return described
    entries = statement.tree["returningList"] or statement.tree["targetList"] or ()
    declared = [get_type(entry["expr"]) for entry in entries if not entry["resjunk"]]
    return [own or other for own, other in zip(declared, described, strict=True)]


async def _name_types(session: CommandSession, statement: Statement) -> Sequence[str]:
    if statement.type_names is None:
        fields = statement.fields or ()
        if any(field.type_oid in (types.RECORD, types.RECORD_ARRAY) for field in fields):
            raise unsupported("a record without a named type in the result of a function's query", "Cast it to a type.")
        pairs = zip(_list_result_types(statement), fields, strict=True)
        calls = [f"pg_catalog.format_type({oid}, {one.typmod if oid == one.type_oid else -1})" for oid, one in pairs]
        (names,) = (await session.mirror.query(f"SELECT {', '.join(calls)}")).decode_rows()
        statement.type_names = ["text" if name in _TYPES_WITHOUT_INPUT else str(name) for name in names]
    return statement.type_names


async def _cast_result(
    session: CommandSession, statement: Statement, values: Sequence[str], type_names: Sequence[str]
) -> list[str]:
    """Return the columns of a function in SQL. A function with a composite type may list that type's fields."""
    if len(type_names) == 1:
        builtins = await load_builtins(session.mirror, statement.schema.added)
        ((oid,),) = (await session.mirror.query("SELECT $1::pg_catalog.regtype::oid", type_names)).decode_rows()
        wanted = builtins.types.get(int(str(oid)))
        if (wanted is None or wanted.fields is not None) and _list_result_types(statement) != [int(str(oid))]:
            return [f"ROW({', '.join(values)})::{type_names[0]}"]
    if len(values) != len(type_names):
        raise PgError("42P13", "return type mismatch in function")
    return [f"{value}::{name}" for value, name in zip(values, type_names, strict=True)]
