"""Run the utility statements that concern the session itself. The mirror has already checked their syntax."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from aurora_mysql.catalog.model import Table
from aurora_mysql.postgresql.code.setting_names import find_setting
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.explain.command import explain, parse_explain
from aurora_mysql.postgresql.lexer import Token, split_tokens, tokenize
from aurora_mysql.postgresql.messages import HEADER, TEXT, Reader
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.rows.results import encode_texts
from aurora_mysql.postgresql.session.relay import relay
from aurora_mysql.postgresql.session.settings import list_instance_parameters, rename_idle_timeouts
from aurora_mysql.postgresql.session.state import CommandSession
from aurora_mysql.postgresql.session.table_locks import lock_explicitly
from aurora_mysql.postgresql.statement import Outcome, RowBatch, Statement
from aurora_mysql.postgresql.tree import walk
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.context.variables.postgresql_parameters import FORCE_SSL, IDLE_TIMEOUTS
from aurora_mysql.util.closing_stream import close

_MAX_CHARS = 256_000
_ANALYZE_OPTIONS = ("verbose", "skip_locked", "buffer_usage_limit")
_MAINTENANCE_OPTIONS = {
    "ANALYZE": _ANALYZE_OPTIONS,
    "REINDEX": ("verbose", "concurrently", "tablespace"),
    "VACUUM": (
        *_ANALYZE_OPTIONS,
        *("full", "freeze", "analyze", "analyse", "disable_page_skipping", "index_cleanup", "truncate", "parallel"),
        *("process_main", "process_toast", "skip_database_stats", "only_database_stats"),
    ),
}
_USE_MYSQL = "Use the MySQL endpoint for this."


@dataclass(frozen=True)
class _Command:
    session: CommandSession
    statement: Statement
    params: Parameters
    formats: Sequence[int]

    @property
    def tokens(self) -> list[Token]:
        return self.statement.tokens

    @cached_property
    def words(self) -> list[str]:
        return [token.keyword for token in self.tokens]

    def split_list(self, start: int, end: int | None = None) -> list[str]:
        """Return the texts between the top-level commas in a range of tokens."""
        items = split_tokens(self.tokens[start:end], ",")
        return [self.statement.sql[item[0].start : item[-1].end] for item in items if item]


async def run_command(
    session: CommandSession, statement: Statement, params: Parameters, formats: Sequence[int]
) -> Outcome:
    keyword = statement.keyword
    if not keyword:
        return Outcome("")
    if keyword not in _HANDLERS:
        raise unsupported(keyword)
    if len(statement.sql) > _MAX_CHARS:
        raise PgError("54001", f"{keyword} may have {_MAX_CHARS} characters at most")
    return await _HANDLERS[keyword](_Command(session, statement, params, formats))


async def _begin(command: _Command) -> Outcome:
    await command.session.transaction.begin()
    if modes := [word for word in command.words[1:] if word not in ("WORK", "TRANSACTION")]:
        await command.session.transaction.change_settings(f"SET TRANSACTION {' '.join(modes)}")
    return Outcome("BEGIN" if command.words[0] == "BEGIN" else "START TRANSACTION")


async def _end(command: _Command) -> Outcome:
    transaction, settings, words = command.session.transaction, command.session.settings, command.words
    if "TO" in words:
        await transaction.roll_back_to(command.tokens[-1].name)
        return Outcome("ROLLBACK")
    if "PREPARED" in words:
        raise unsupported("two-phase commit", _USE_MYSQL)
    tag = "COMMIT" if words[0] in ("COMMIT", "END") and not transaction.is_failed else "ROLLBACK"
    isolation, is_read_only = settings["transaction_isolation"], settings["transaction_read_only"] == "on"
    if is_chained := words[-2:] == ["AND", "CHAIN"]:
        transaction.require_block(f"{tag} AND CHAIN")
    if not transaction.is_block:
        transaction.warn("25P01", "there is no transaction in progress")
    await (transaction.commit() if tag == "COMMIT" else transaction.roll_back())
    if is_chained:
        await transaction.begin()
        access = "READ ONLY" if is_read_only else "READ WRITE"
        await transaction.change_settings(f"SET TRANSACTION ISOLATION LEVEL {isolation}, {access}")
    return Outcome(tag)


async def _add_savepoint(command: _Command) -> Outcome:
    await command.session.transaction.add_savepoint(command.tokens[-1].name)
    return Outcome("SAVEPOINT")


async def _release_savepoint(command: _Command) -> Outcome:
    await command.session.transaction.release_savepoint(command.tokens[-1].name)
    return Outcome("RELEASE")


async def _set(command: _Command) -> Outcome:
    transaction, words = command.session.transaction, command.words[1:]
    while words[0] in ("SESSION", "LOCAL") and len(words) > 1:
        del words[0]
    if words[0] in ("ROLE", "AUTHORIZATION") and words[1:] not in ([], ["NONE"], ["DEFAULT"]):
        raise unsupported("changing the role", "The account's default roles are active.")
    if words[:2] == ["TRANSACTION", "SNAPSHOT"]:
        raise unsupported("importing a snapshot", "Run pg_dump without --jobs.")
    if words[0] == "CONSTRAINTS":
        return await _set_constraints(command)
    if (name := find_setting(command.tokens)) == FORCE_SSL:
        raise PgError("55P02", f'parameter "{name}" cannot be changed now')
    sql = rename_idle_timeouts(command.statement.sql)
    declaration = command.session.settings.write_declaration(name)
    await transaction.change_settings(f"{sql}\n;{declaration}")
    if words[0] == "SEED" and command.words[0] == "SET":
        command.session.mirrors.set_seed(command.tokens[-1].text)
    return Outcome(command.words[0])


async def _set_constraints(command: _Command) -> Outcome:
    session, transaction, is_deferred = command.session, command.session.transaction, command.words[-1] == "DEFERRED"
    _, deferred = transaction.split_keys(transaction.list_pending_keys())
    if command.words[2] == "ALL":
        transaction.deferrals = {None: is_deferred}
    else:
        await session.mirror.query(command.statement.sql)  # the mirror checks the names
        names = [[*tokenize(item)][-1].name for item in command.split_list(2, -1)]
        transaction.deferrals = {**transaction.deferrals, **dict.fromkeys(names, is_deferred)}
    if session.is_only_statement:
        transaction.warn("25P01", "SET CONSTRAINTS can only be used in transaction blocks")
    due, _ = transaction.split_keys(deferred)
    await transaction.fire_deferred(session.check_keys, due)
    await session.check_keys(due)
    if transaction.savepoints or session.mirrors.is_in_code:
        transaction.checked_keys.update((violation.number, violation) for violation in due)
    else:
        checked = {*transaction.checked_keys, *(one.number for one in due)}
        transaction.postponed_keys[:] = [one for one in transaction.postponed_keys if one.number not in checked]
        transaction.checked_keys.clear()
    return Outcome("SET CONSTRAINTS")


async def _show(command: _Command) -> Outcome:
    session, name = command.session, _name_setting(command.tokens[1:])
    # The mirror has its own values for these, because it must neither log statements nor end its idle connections.
    values = list_instance_parameters(session.executor.services.variables)
    rows: list[list[str | None]]
    if name == "all":
        values |= {timeout: session.settings[f"endpoint.{timeout}"] for timeout in IDLE_TIMEOUTS}
        shown = (await session.mirrors.own.query("SHOW ALL")).decode_rows()
        rows = [[key, values.get(str(key), value), description] for key, value, description in shown]
    elif name in values:
        rows = [[values[name]]]
    else:
        statement = replace(command.statement, sql=rename_idle_timeouts(command.statement.sql))
        return await relay(session, session.mirrors.own, statement, (), command.formats)
    return Outcome("SHOW", await encode_texts(session, command.statement.fields or (), rows, command.formats))


def _name_setting(tokens: Sequence[Token]) -> str:
    return "".join(token.text.strip('"') for token in tokens if token.text != ";").lower()


async def _call(command: _Command) -> Outcome:
    outcome = await relay(command.session, command.session.mirror, command.statement, command.params, command.formats)
    return outcome if command.statement.fields is not None else Outcome("CALL")


async def _prepare(command: _Command) -> Outcome:
    if "AS" not in command.words:
        raise unsupported("two-phase commit", _USE_MYSQL)
    session, body = command.session, command.words.index("AS") + 1
    casts = ", ".join(f"NULL::{name}" for name in command.split_list(3, body - 2))
    param_types = tuple(field.type_oid for field in (await session.analyse(f"SELECT {casts}")).fields or ())
    await session.prepare(command.tokens[1].name, command.statement.sql[command.tokens[body].start :], param_types)
    return Outcome("PREPARE")


async def _explain(command: _Command) -> Outcome:
    session, params = command.session, command.params
    options, sql = await parse_explain(session, command.statement)
    statement = await session.analyse(sql, command.statement.param_types)
    if statement.keyword == "EXECUTE":
        statement, params = await _bind_prepared(replace(command, statement=statement))
    await session.transaction.enter_engine()
    rows = [[line] for line in await explain(session, statement, params, options)]
    return Outcome("EXPLAIN", await encode_texts(session, command.statement.fields or (), rows, command.formats))


async def _execute(command: _Command) -> Outcome:
    return await command.session.execute(*await _bind_prepared(command), command.formats)


async def _bind_prepared(command: _Command) -> tuple[Statement, Parameters]:
    session, name, arguments = command.session, command.tokens[1].name, command.split_list(3, -1)
    statement = (await session.analyser.revalidate(session.prepared.get(name))).statement
    if len(arguments) != len(statement.param_types):
        raise PgError("42601", f'wrong number of parameters for prepared statement "{name}"')
    return statement, await _evaluate(session, arguments, statement.param_types)


async def _evaluate(session: CommandSession, arguments: Sequence[str], type_oids: Sequence[int]) -> list[str | None]:
    names = await session.mirror.query(f"SELECT {', '.join(f'format_type({oid}, -1)' for oid in type_oids)}")
    casts = (f"({argument})::{name}" for argument, name in zip(arguments, names.decode_rows()[0], strict=True))
    query = await session.analyse(f"SELECT {', '.join(casts)}")
    rows = (await session.execute(query, (), [TEXT] * len(arguments))).rows
    if not isinstance(rows, RowBatch) or rows.row_count != 1:
        await close(rows)
        raise unsupported("a query as a parameter of EXECUTE", "Pass a value.")
    return [None if value is None else value.decode() for value in Reader(rows.data[HEADER.size :]).read_values()]


async def _deallocate(command: _Command) -> Outcome:
    session, name = command.session, command.tokens[-1].name
    if command.words[-1] == "ALL":
        session.prepared.remove(*session.prepared.by_name)
        return Outcome("DEALLOCATE ALL")
    session.prepared.get(name)
    session.prepared.remove(name)
    return Outcome("DEALLOCATE")


async def _discard(command: _Command) -> Outcome:
    if command.words[1] == "ALL":
        command.session.transaction.refuse_block("DISCARD ALL")
        command.session.prepared.remove(*command.session.prepared.by_name)
        await command.session.transaction.change_settings("RESET ALL")
        await command.session.portals.close_all(-1)
        command.session.transaction.notifications.stop_listening()
        command.session.transaction.advisory_locks.release_session_locks()
    if command.words[1] in ("ALL", "TEMP", "TEMPORARY") and command.session.mirrors.has_temporary_objects:
        if command.session.transaction.is_block or command.session.ctx.transaction is not None:
            raise unsupported("DISCARD TEMP in a transaction", "Use DROP TABLE.")
        await command.session.transaction.drop_temporary_objects()
    if command.words[1] in ("ALL", "SEQUENCES"):
        command.session.sequences.forget()
    return Outcome(f"DISCARD {command.words[1].replace('TEMPORARY', 'TEMP')}")


async def _close(command: _Command) -> Outcome:
    portals, name = command.session.portals, command.tokens[1].name
    if command.words[1] == "ALL":
        await portals.close_all(-1)
        return Outcome("CLOSE CURSOR ALL")
    portals.get(name, "cursor")
    await portals.close(name)
    return Outcome("CLOSE CURSOR")


async def _listen(command: _Command) -> Outcome:
    """Run LISTEN, UNLISTEN or NOTIFY."""
    session, keyword, payload = command.session, command.words[0], ""
    if keyword != "UNLISTEN":
        session.transaction.require_writer(keyword)
    if len(command.tokens) > 3:
        response = await session.mirror.query(f"SELECT {command.split_list(3)[0]}")
        payload = str(response.decode_rows()[0][0])
    session.transaction.notifications.add(keyword, "" if command.words[1] == "*" else command.tokens[1].name, payload)
    return Outcome(keyword)


async def _lock(command: _Command) -> Outcome:
    """Run LOCK TABLE. It takes no snapshot, so the transaction sees the writers that it has waited for."""
    session, words = command.session, command.words
    if not session.mirrors.is_in_code:
        session.transaction.require_block("LOCK TABLE")
    is_nowait = words[-1] == "NOWAIT" and len(words) > 2
    end = words.index("IN") if "IN" in words else len(words) - is_nowait
    mode = " ".join(words[end + 1 : len(words) - 1 - is_nowait])
    privilege = "SELECT" if mode == "ACCESS SHARE" else "UPDATE"
    transaction = await session.transaction.enter_engine(takes_snapshot=session.mirrors.is_in_code)
    for name in command.split_list(2 if words[1] == "TABLE" else 1, end):
        query = await session.analyse(f"TABLE {name}")
        assert query.tree is not None
        # The analysis has replaced a view by its query, whose tables PostgreSQL locks too.
        relations = query.schema.relations
        oids = dict.fromkeys(node["relid"] for node in walk(query.tree) if node.get("relid") in relations)
        for source in (relations[oid].source for oid in oids):
            privileges.check(session.catalog, session.ctx, [(privilege, source.database, source.name)])
            if isinstance(source, Table):
                await lock_explicitly(transaction, session.transaction.advisory_locks, source, mode, nowait=is_nowait)
            elif mode != "ACCESS SHARE":
                raise unsupported("locking a view of the MySQL endpoint", "Lock its tables.")
    return Outcome("LOCK TABLE")


def _skip_options(command: _Command, keyword: str) -> int:
    """Check the names of the options in parentheses, and return the position of the next token."""
    if command.words[1:2] != ["("]:
        return 1
    end = command.words.index(")")
    for name, *_ in split_tokens(command.tokens[2:end], ","):
        if name.name not in _MAINTENANCE_OPTIONS[keyword]:
            raise PgError("42601", f'unrecognized {keyword} option "{name.name}"')
    return end + 1


async def _maintain(command: _Command) -> Outcome:
    """Check the names in VACUUM or ANALYZE. The engine reclaims space and keeps its statistics by itself."""
    words = command.words
    if words[0] == "VACUUM":
        command.session.transaction.refuse_block("VACUUM")
    start = _skip_options(command, "VACUUM" if words[0] == "VACUUM" else "ANALYZE")
    while start < len(words) and words[start] in ("FULL", "FREEZE", "VERBOSE", "ANALYZE", "ANALYSE"):
        start += 1
    for item in command.split_list(start):
        end = next((token.start for token in tokenize(item) if token.text == "("), len(item))
        await command.session.analyse(f"SELECT {item[end:]} FROM {item[:end]}")
    return Outcome("VACUUM" if words[0] == "VACUUM" else "ANALYZE")


async def _reindex(command: _Command) -> Outcome:
    """Check the name in REINDEX. The engine's indexes never need to be rebuilt."""
    start = _skip_options(command, "REINDEX")
    kind = command.words[start]
    if kind in ("TABLE", "INDEX", "SCHEMA"):
        name = command.split_list(start + 1 + (command.words[start + 1] == "CONCURRENTLY"))[0]
        await command.session.mirror.query(f"SELECT $1::{'regnamespace' if kind == 'SCHEMA' else 'regclass'}", [name])
    return Outcome("REINDEX")


_HANDLERS: dict[str, Callable[[_Command], Awaitable[Outcome]]] = {
    **dict.fromkeys(("BEGIN", "START"), _begin),
    **dict.fromkeys(("COMMIT", "END", "ROLLBACK", "ABORT"), _end),
    **dict.fromkeys(("SET", "RESET"), _set),
    **dict.fromkeys(("VACUUM", "ANALYZE", "ANALYSE"), _maintain),
    "SAVEPOINT": _add_savepoint,
    "RELEASE": _release_savepoint,
    "SHOW": _show,
    "CALL": _call,
    "PREPARE": _prepare,
    "EXECUTE": _execute,
    "EXPLAIN": _explain,
    "DEALLOCATE": _deallocate,
    "DISCARD": _discard,
    "CLOSE": _close,
    **dict.fromkeys(("LISTEN", "UNLISTEN", "NOTIFY"), _listen),
    "LOCK": _lock,
    "REINDEX": _reindex,
}
