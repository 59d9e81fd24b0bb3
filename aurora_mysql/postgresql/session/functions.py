"""Run the functions that the mirror passes back to its session: statements, sequences, locks and pg_notify()."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import MySQLError
from aurora_mysql.postgresql.code.replaced_calls import may_call_again
from aurora_mysql.postgresql.code.routines import read_routine
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.messages import encode_notice
from aurora_mysql.postgresql.mirror.callbacks import Undo, list_frames
from aurora_mysql.postgresql.sequences import AnySequence, get_counters, get_name
from aurora_mysql.postgresql.session.code_cursors import refuse_effect_ahead
from aurora_mysql.postgresql.session.code_statements import run_for_code
from aurora_mysql.postgresql.session.recording import convert_exception
from aurora_mysql.postgresql.session.state import CommandSession
from aurora_mysql.postgresql.session.statement_views import CodePosition
from aurora_mysql.sql.access.visibility import Visibility

_ADVISORY = re.compile(r"pg_(?P<try>try_)?advisory_(?P<xact>xact_)?(?P<verb>lock|unlock)(?P<shared>_shared)?")
_INTEGER = re.compile(r"-?[0-9]{1,19}")
#: Any of these privileges on the sequence's table, or else on the database, allows the function.
_PRIVILEGES = {
    "nextval": ("INSERT", "UPDATE"),
    "currval": ("SELECT", "INSERT", "UPDATE"),
    "setval": ("UPDATE", "ALTER"),
}


class SessionCaller:
    """Implements the mirror's `Caller`."""

    def __init__(self, session: CommandSession) -> None:
        self._session = session

    async def answer(self, name: str, arguments: Sequence[str | None]) -> str:
        try:
            return await _answer_call(self._session, name, arguments)
        except (PgError, ConnectionError):
            raise
        except Exception as error:
            raise convert_exception(error) from error

    async def mark(self) -> Undo:
        try:
            return await self._session.transaction.mark()
        except MySQLError as error:
            raise convert_exception(error) from error

    def send_notice(self, notice: Mapping[str, str]) -> None:
        self._session.client.send(encode_notice(b"N", notice))


async def _answer_call(session: CommandSession, name: str, arguments: Sequence[str | None]) -> str:
    """Return the text of a function's result. A user's function can make up a call, so nothing is taken for granted."""
    transaction = session.transaction
    if name in ("pg_notify", "setval", "nextval") or "advisory" in name:
        refuse_effect_ahead(session)
        session.effect_count += name != "nextval"
    match name, *arguments:
        case "pg_notify", channel, payload:
            transaction.require_writer("NOTIFY")
            transaction.notifications.add("NOTIFY", channel or "", payload or "")
            return ""
        case "run", str(options), sql, str(settings), str(call_stack), held_views, *values:
            return await run_for_code(
                session, options, sql, settings, CodePosition(call_stack, held_views or ""), values
            )
        case "replaced", str(function), str(sql), str(call_stack):
            if may_call_again(function, sql, list_frames(call_stack), _list_bodies(session)):
                feature = "replacing a function in SQL that the running statement may call afterwards"
                raise unsupported(feature, "Call it in a later statement.")
            return ""
        case ("is_atomic",):
            return str(session.write_context.is_atomic)
        case "refuse", str(feature):
            raise unsupported(feature)
        case ("pg_advisory_unlock_all",):
            transaction.advisory_locks.release_session_locks()
            return ""
        case ("pg_trigger_depth",):
            return str(session.write_context.trigger_depth)
        case "setseed", str(seed):
            session.mirrors.set_seed(seed)
            return ""
        case ("lastval",):
            return str(session.sequences.get_last())
        case "nextval" | "currval" | "setval", str(oid), *rest if _INTEGER.fullmatch(oid):
            return str(await _call_on_sequence(session, name, _find_sequence(session, name, int(oid)), rest))
    if (parts := _ADVISORY.fullmatch(name)) and 0 < len(arguments) <= 2 and all(map(_is_integer, arguments)):
        return await _call_on_lock(session, parts, arguments)
    raise PgError("42883", f"function {name} does not exist")


def _list_bodies(session: CommandSession) -> list[tuple[str, str]]:
    """Return the name and the body of each routine in the session's database."""
    kinds = (session.ctx.database, "FUNCTION"), (session.ctx.database, "PROCEDURE")
    routines = (read_routine(one.statements[0]) for key, one in session.catalog.objects.items() if key[:2] in kinds)
    return [(one.name, one.body or one.header) for one in routines]


def _is_integer(text: str | None) -> bool:
    return _INTEGER.fullmatch(text or "") is not None


async def _call_on_lock(session: CommandSession, name: re.Match[str], key: Sequence[str | None]) -> str:
    locks, is_shared = session.transaction.advisory_locks, bool(name["shared"])
    if name["verb"] == "lock":
        timeout_s = None if name["try"] else session.settings.lock_timeout_s
        return str(
            await locks.acquire(key, is_shared=is_shared, for_transaction=bool(name["xact"]), timeout_s=timeout_s)
        )
    if not (is_held := locks.release(key, is_shared=is_shared)):
        session.transaction.warn("01000", f"you don't own a lock of type {'Share' if is_shared else 'Exclusive'}Lock")
    return str(is_held)


def _find_sequence(session: CommandSession, function: str, oid: int) -> AnySequence:
    if (sequence := session.database.sequences.get(oid)) is None:
        raise PgError("42809", f"the relation with OID {oid} is not a sequence")
    table_name = sequence.name if isinstance(sequence, Table) else ""
    held = Visibility(session.catalog, session.ctx).privileges_on(sequence.database, table_name)
    if held.isdisjoint(_PRIVILEGES[function]):
        raise PgError("42501", f"permission denied for sequence {get_name(sequence)}")
    return sequence


async def _call_on_sequence(
    session: CommandSession, name: str, sequence: AnySequence, arguments: Sequence[str | None]
) -> int:
    if name == "currval":
        return session.sequences.get_current(sequence)
    session.transaction.refuse_read_only(f"{name}()")
    session.executor.engine.check_write(session.ctx)
    if name == "nextval":
        (value,) = await session.sequences.take(sequence, 1)
        if isinstance(sequence, Table):
            await get_counters(session.executor.engine).log_counter(sequence)
        return value
    if not arguments or not _is_integer(arguments[0]):
        raise PgError("22023", "setval() needs an integer")
    await session.sequences.move(sequence, value := int(str(arguments[0])), is_called=arguments[1:] != ["false"])
    return value
