"""Builds everything that a client's first executions of a listed shape would build, without running the statement."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Coroutine, Sequence
from functools import partial
from typing import NamedTuple

from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.session.mysql.native_lookup import PARAMETERS_OFFSET, NativeLookup
from aurora_mysql.session.mysql.protocol.binary_encoding import read_parameters
from aurora_mysql.session.mysql.protocol.charsets import choose_result_collation, codec_of
from aurora_mysql.session.mysql.protocol.prepare_cache import PreparedText
from aurora_mysql.session.mysql.protocol.wire import Reader
from aurora_mysql.session.mysql.session_states import ClientResultFormat
from aurora_mysql.session.mysql.shape_redaction import make_command, redact_shape
from aurora_mysql.session.mysql.statement_state import Statement
from aurora_mysql.sql.caches.text_cache import cut_in_mode
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.quarantine import encode_text, identify, refuse_if_quarantined, run_as
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.session_parts import ClientInfo
from aurora_mysql.sql.context.shape_list import Sample, SessionKind, Shape
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.native.folded_statements import ClientCommand
from aurora_mysql.sql.native.native_statements import NativeStatements
from aurora_mysql.sql.parse.text_patterns import MAX_CACHED_CHARS
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.warm_up.advance_plans import plan_execution, plan_text
from aurora_mysql.sql.warm_up.advance_steps import compile_programs
from aurora_mysql.sql.warm_up.needed_strings import find_needed_strings

log = logging.getLogger(__name__)

_QUERY_COMMAND = b"\x03"
#: These errors say nothing about the shape.
_TEMPORARY_ERRORS = (ER.CANT_CREATE_THREAD, ER.TABLE_DEF_CHANGED)
#: No client can KILL a background plan, which occupies a planning thread and delays all other shapes.
_TIMEOUT_S = 10.0


class _Session(NamedTuple):
    """Stands in for a client. It is not in the process list, and has no statement records."""

    executor: Executor
    ctx: SessionContext
    results: ClientResultFormat

    @property
    def codec(self) -> str:
        return codec_of(self.ctx.variables.get("character_set_client"))

    def find_statements(self) -> NativeStatements | None:
        """Return the compiled statements of such sessions. Ask again after each wait, as the catalog may change."""
        if self.codec != "utf-8":
            return None
        plain, locking = self.executor.find_native_statements(self.ctx, self.results)
        return plain if self.ctx.autocommit else locking

    def find_prepared(self, sql: str) -> PreparedText | None:
        native = self.find_statements()
        return None if native is None else native.find_answer(sql)


class ShapePlanner:
    """Fills the plan cache, the text cache, the core's statements, their stored programs and the answers to PREPARE."""

    def __init__(self, executor: Executor) -> None:
        self._executor = executor

    async def try_plan(self, sample: Sample) -> bool:
        """Build what is missing for a sample. Return False if its account can no longer run it, or at the timeout."""
        try:
            return bool(await self._run(sample, partial(_plan, sample=sample)))
        except MySQLError as error:
            log.debug("a listed shape has failed with error %d", error.errno)
            return error.errno in _TEMPORARY_ERRORS

    async def try_redact(self, shape: Shape) -> Shape | None:
        """Return the shape as it may be stored, or None if it has no plan that shows which strings it needs."""
        try:
            return await self._run(shape.sample, partial(_redact, shape=shape))
        except MySQLError as error:
            log.debug("a shape is not listed, because it has failed with error %d", error.errno)
            return None

    async def _run[T](self, sample: Sample, step: Callable[[_Session], Coroutine[object, None, T]]) -> T | None:
        """Run a step in the sample's session. Raises MySQLError, and returns None after any other failure."""
        try:
            if (session := await self._open_session(sample.session)) is None:
                return None
            # The quarantine keeps a stored sample that aborts the process from doing so at every start.
            identity = identify(session.ctx, _QUERY_COMMAND + encode_text(sample.sql))
            async with asyncio.timeout(_TIMEOUT_S):
                return await run_as(identity, step(session))
        except TimeoutError:
            log.info("a shape leaves the list, because planning it takes more than %g s", _TIMEOUT_S)
        except MySQLError:
            raise
        except Exception as error:
            log.warning("a listed shape can't be planned: %s", type(error).__name__)  # the message may quote literals
        return None

    async def _open_session(self, kind: SessionKind) -> _Session | None:
        services = self._executor.services
        if (user := services.engine.catalog.users.get(kind.account)) is None:
            return None
        ctx = SessionContext(
            0,
            user,
            ClientInfo(*kind.account, is_background=True),
            roles=kind.roles,
            variables=dict(kind.variables),
            get_engine_version=lambda: services.engine_version,
        )
        if kind.database:
            await self._executor.change_database(ctx, kind.database)
        if kind.reads_lock:
            ctx.autocommit = False
            ctx.set_variables({"transaction_isolation": "SERIALIZABLE"})
        get = ctx.variables.get
        collation = choose_result_collation(get("character_set_results"), get("collation_connection"))
        return _Session(self._executor, ctx, ClientResultFormat(collation, kind.deprecates_eof))


async def _redact(session: _Session, shape: Shape) -> Shape:
    refuse_if_quarantined()
    planning, ctx = session.executor.planning, session.ctx
    mode = ctx.settings.sql_mode
    statement = await planning.read_statement(ctx, shape.sample.sql, mode)
    statement = await planning.bind_any(ctx, statement, _read_values(session, shape.sample))
    needed = await find_needed_strings(planning, ctx, statement)
    return await asyncio.to_thread(redact_shape, shape, needed, mode, ctx.get_engine_version(), session.codec)


def _read_values(session: _Session, sample: Sample) -> Sequence[Value]:
    if not sample.types:
        return []
    reader = Reader(sample.execution, PARAMETERS_OFFSET)
    return read_parameters(reader, len(sample.types), sample.types, {}, session.codec)[0]


async def _plan(session: _Session, sample: Sample) -> bool:
    refuse_if_quarantined()
    executor, ctx = session.executor, session.ctx
    deadline_s = time.monotonic() + _TIMEOUT_S / 2  # a shape with long programs stays in the list
    with executor.programs.collecting_uses(ctx) as uses:
        await (_plan_prepared(session, sample) if sample.execution else _plan_query(session, sample))
        await compile_programs(executor, executor.planning.memory, ctx, uses, deadline_s)
    return True


async def _plan_query(session: _Session, sample: Sample) -> None:
    sql = sample.sql
    encoded = sql.encode(errors="surrogateescape")
    normalized = cut_in_mode(sql, session.ctx.settings)
    lookup = NativeLookup(session)

    def try_compile() -> bool:
        if (native := session.find_statements()) is None:
            return False
        reason = lookup.find_text(native, _QUERY_COMMAND + encoded, sql, normalized)
        return lookup.has_exact_entry and reason is not PythonReason.ERROR_OR_WARNING

    if not (await _try_fold(session, make_command(sample)) if sample.is_folded else try_compile()):
        await plan_text(session.executor, session.ctx, sql)
        try_compile()


async def _plan_prepared(session: _Session, sample: Sample) -> None:
    prepared = (session.find_prepared(sample.sql) or await _prepare(session, sample.sql)).prepared
    types = sample.types
    lookup = NativeLookup(session)

    def try_compile() -> bool:
        if (native := session.find_statements()) is None:
            return False
        found = lookup.find_prepared(native, sample.execution, Statement(prepared, sample.sql, len(types)), types)
        return lookup.has_exact_entry and found is not PythonReason.ERROR_OR_WARNING

    if not (await _try_fold(session, make_command(sample)) if sample.is_folded else try_compile()):
        await plan_execution(session.executor, session.ctx, prepared, _read_values(session, sample))
    try_compile()  # this also gives the core its answer to PREPARE


async def _prepare(session: _Session, sql: str) -> PreparedText:
    native = session.find_statements()
    prepared = await session.executor.prepare(session.ctx, session.ctx.make_source(sql))
    text = PreparedText(prepared, session.results.collation, deprecate_eof=session.results.deprecates_eof)
    if prepared.shared and len(sql) <= MAX_CACHED_CHARS and native is not None and native.is_current:
        native.add_answer(text)
    return text


async def _try_fold(session: _Session, command: ClientCommand) -> bool:
    """Compile the command's folded statement if it is missing. Return True if the core then has it."""
    native = session.find_statements()
    if native is None or (folded := command.fold(native.cache)) is None:
        return False
    # A short statement is refused at its first sighting.
    if not folded.is_compiled and any(native.folded.find_obstacle(command, folded) is None for _ in range(2)):
        await native.folded.compile(session.ctx, command, folded)
        folded = command.fold(native.cache)
    return folded is not None and folded.is_compiled
