"""A session's transaction, which consists of one in the engine and one in the mirror.

The mirror's transaction supplies now(), SET LOCAL and the rollback of SET. The engine's begins with the first statement
that needs it. Outside a block, both end at Sync or at the end of a simple query.
"""

from __future__ import annotations

from aurora_mysql.engine.transaction.read_view import start_snapshot
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.postgresql import messages
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.mirror.connection import MirrorConnection
from aurora_mysql.postgresql.session.portals import Portals
from aurora_mysql.postgresql.session.settings import Settings
from aurora_mysql.postgresql.statement import Client
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.transactions import statements as engine_control

MAX_SAVEPOINTS = 10_000


class SessionTransaction:
    def __init__(
        self,
        services: InstanceServices,
        ctx: SessionContext,
        client: Client,
        mirror: MirrorConnection,
        settings: Settings,
        portals: Portals,
    ) -> None:
        self._services, self._ctx, self._client, self._mirror = services, ctx, client, mirror
        self._settings, self._portals = settings, portals
        self.is_block = self.is_failed = self._uses_engine = False
        #: The client's names, which may repeat. The engine and the mirror know a savepoint by its index.
        self.savepoints: list[str] = []
        #: The number of savepoints that precede the last schema change, or None if there was no such change.
        self._ddl_depth: int | None = None

    @property
    def status(self) -> bytes:
        return b"E" if self.is_failed else b"T" if self.is_block else b"I"

    @property
    def keeps_snapshot(self) -> bool:
        return self._settings["transaction_isolation"] in ("repeatable read", "serializable")

    @property
    def _is_read_only(self) -> bool:
        return self._settings["transaction_read_only"] == "on" or engine_control.read_only_of(self._services, self._ctx)

    async def enter_engine(self) -> Transaction:
        """Begin the engine's transaction, unless it is open."""
        ctx = self._ctx
        if ctx.transaction is None:
            isolation = "REPEATABLE-READ" if self.keeps_snapshot else "READ-COMMITTED"
            transaction = ctx.transaction = self._services.engine.begin(ctx, isolation=isolation)
            self._uses_engine = True
            await start_snapshot(transaction)
            for index in range(len(self.savepoints)):
                transaction.savepoint(f"s{index}")
        ctx.transaction.read_only = self._is_read_only
        return ctx.transaction

    async def leave_engine(self, keyword: str) -> None:
        """End the engine's transaction before a schema change, which commits by itself."""
        if self._is_read_only:
            raise PgError("25006", f"cannot execute {keyword} in a read-only transaction")
        if self._ctx.transaction is not None and self._ctx.transaction.has_writes:
            hint = "Schema changes can't be rolled back. Commit the rows first."
            raise unsupported("a schema change after a write in the same transaction", hint)
        await engine_control.commit(self._ctx)
        self._uses_engine = False

    def note_schema_change(self) -> None:
        self._ddl_depth = len(self.savepoints)

    async def begin(self) -> None:
        if self.is_block:
            self.warn("25001", "there is already a transaction in progress")
        self.is_block = True
        await self._enter_mirror()

    async def change_settings(self, sql: str) -> None:
        """Run SET or RESET in the mirror. A savepoint around the statement would break SET TRANSACTION."""
        await self._enter_mirror()
        await self._mirror.run_script(sql)
        await self.reload_settings()

    async def reload_settings(self) -> None:
        kept_snapshot = self.keeps_snapshot
        await self._settings.reload()
        if self._uses_engine and self.keeps_snapshot != kept_snapshot:
            raise PgError("25001", "SET TRANSACTION ISOLATION LEVEL must be called before any query")

    async def commit(self) -> None:
        self.is_block = False  # a failed commit also ends the block
        await self._portals.close_all()
        await engine_control.commit(self._ctx)
        await self._end("COMMIT")

    async def roll_back(self) -> None:
        await self._portals.close_all()
        await engine_control.rollback(self._ctx)
        self._warn_about_schema_changes(0)
        await self._end("ROLLBACK")

    async def fail(self) -> None:
        """Abort the transaction, or its innermost savepoint, after an error."""
        if not self.is_block:
            await self.roll_back()
            return
        self.is_failed = True
        await self._portals.close_all(len(self.savepoints))
        if not self.savepoints:
            await engine_control.rollback(self._ctx)

    async def add_savepoint(self, name: str) -> None:
        self.require_block("SAVEPOINT")
        index = len(self.savepoints)
        if index >= MAX_SAVEPOINTS:
            raise PgError("54000", f"a transaction may have {MAX_SAVEPOINTS} savepoints at most")
        if self._ctx.transaction is not None:
            self._ctx.transaction.savepoint(f"s{index}")
        await self._mirror.post(f"SAVEPOINT s{index}")
        self.savepoints.append(name)

    async def release_savepoint(self, name: str) -> None:
        index = self._find_savepoint(name, "RELEASE SAVEPOINT")
        if self._ctx.transaction is not None:
            self._ctx.transaction.release_savepoint(f"s{index}")
        await self._mirror.post(f"RELEASE s{index}")
        del self.savepoints[index:]
        self._portals.release_savepoints(index)
        if self._ddl_depth is not None:
            self._ddl_depth = min(self._ddl_depth, index)

    async def roll_back_to(self, name: str) -> None:
        index = self._find_savepoint(name, "ROLLBACK TO SAVEPOINT")
        await self._portals.close_all(index + 1)
        await self._portals.buffer_streams()
        if self._ctx.transaction is not None:
            await self._ctx.transaction.rollback_to_savepoint(f"s{index}")
        elif self._uses_engine:
            raise PgError("40P01", "a deadlock has rolled back the whole transaction", hint="Run ROLLBACK.")
        await self._mirror.post(f"ROLLBACK TO s{index}")
        if self._settings.is_provisional:
            await self._settings.reload()
        del self.savepoints[index + 1 :]
        self._warn_about_schema_changes(index + 1)
        self.is_failed = False

    def require_block(self, command: str) -> None:
        if not self.is_block:
            raise PgError("25P01", f"{command} can only be used in transaction blocks")

    def refuse_block(self, command: str) -> None:
        if self.is_block:
            raise PgError("25001", f"{command} cannot run inside a transaction block")

    def warn(self, sqlstate: str, message: str) -> None:
        self._client.send(messages.encode_notice(b"N", {"S": "WARNING", "V": "WARNING", "C": sqlstate, "M": message}))

    def _find_savepoint(self, name: str, command: str) -> int:
        self.require_block(command)
        if name not in self.savepoints:
            raise PgError("3B001", f'savepoint "{name}" does not exist')
        return len(self.savepoints) - 1 - self.savepoints[::-1].index(name)

    def _warn_about_schema_changes(self, depth: int) -> None:
        if self._ddl_depth is not None and self._ddl_depth >= depth:
            self.warn("01000", "the schema changes of this transaction were not rolled back")

    async def _enter_mirror(self) -> None:
        if not self._mirror.in_transaction:
            self._mirror.in_transaction = True
            await self._mirror.post("BEGIN")

    async def _end(self, command: str) -> None:
        self.is_block = self.is_failed = self._uses_engine = False
        self._ddl_depth = None
        self.savepoints.clear()
        if self._mirror.in_transaction:
            await self._mirror.end_transaction(command)
        if self._settings.is_provisional:
            await self._settings.reload()
