"""Convert between a live session and its serialized state, one changed part at a time."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, MutableMapping, Sequence
from enum import Enum, auto
from typing import Any, Final, TypedDict

import msgpack

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.values import pack_value, unpack_value
from aurora_mysql.session.mysql.channel import Channel
from aurora_mysql.session.mysql.client import Client
from aurora_mysql.session.mysql.commands import CommandHandler
from aurora_mysql.session.routing.link_protocol import Changes, Counters
from aurora_mysql.session.routing.shared_state import BINARY_ORIGIN, IDENTITY, LIMITS, ORIGIN, PREPARED_SQL, STATEMENT
from aurora_mysql.sql.context.prepared_statement import StatementSource
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.session_parts import ClientInfo, Warning_
from aurora_mysql.sql.result import CollatedText, Value, add_collation

_SETTINGS: Final = "settings"
_WARNINGS: Final = "warnings"
_LAST_STATEMENT_ID: Final = "last_statement_id"
#: The prefix of the keys of user variables.
_VARIABLE: Final = "variable:"

#: The msgpack extension for an integer of more than 64 bits.
_BIG_INTEGER = 64


class _Missing(Enum):
    MISSING = auto()


#: Stands for an entry that was removed.
_MISSING: Final = _Missing.MISSING


class _Identity(TypedDict):
    """The value of IDENTITY."""

    id: int
    account: tuple[str, str]
    capabilities: int
    collation_id: int
    login_user: str
    login_host: str
    found_rows_flag: bool
    local_infile: bool
    tls: bool
    program_name: str
    client_library: str
    connected_at_s: float
    status: dict[str, Value]


class _Settings(TypedDict):
    """The value of `_SETTINGS`."""

    variables: Mapping[str, Value]
    database: str
    autocommit: bool
    next_isolation: str | None
    next_read_only: bool | None
    multi_statements: bool
    roles: tuple[tuple[str, str], ...]
    #: This is empty. Release 0.6 expects the key, but doesn't use its value.
    mandatory_roles: tuple[()]
    password_expired: bool


class StateTracker:
    """Reports the changes of one session, and applies the changes that its copies on other instances have made.

    A statement that was prepared elsewhere is prepared here only when it is used; see :meth:`find_unprepared`.
    """

    def __init__(self, handler: CommandHandler) -> None:
        self._handler = handler
        self._ctx: SessionContext | None = None
        self._settings: _Settings | None = None
        self._warnings: list[Warning_] = []
        self._user_variables: dict[str, Value] = {}
        #: The user variables for which the shared state may have a collation.
        self._collated: set[str] = set()
        self._prepared_sql: dict[str, StatementSource] = {}
        self._last_statement_id = 0
        #: The source and parameter types of every prepared statement, including those that are not prepared here.
        self._statements: dict[int, tuple[StatementSource, Sequence[int] | None]] = {}

    @property
    def counters(self) -> Counters:
        ctx = self._handler.client.ctx
        return ctx.row_count, ctx.found_rows, ctx.last_insert_id

    def collect(self, payload: bytes = b"") -> Changes | None:
        """Return what has changed since the last call. `payload` is the only command that has run since then."""
        handler, changes = self._handler, Changes()
        ctx = handler.client.ctx
        is_new = ctx is not self._ctx
        if is_new:
            self._ctx = ctx
            changes[IDENTITY] = _pack(_describe_identity(handler))
        if (settings := _describe_settings(handler.client)) != self._settings:
            self._settings = settings
            changes[_SETTINGS] = self.pack_settings(autocommit=ctx.autocommit)
            changes[LIMITS] = _pack([handler.client.wait_timeout_s(), handler.client.connection.max_packet_bytes])
        if ctx.warnings != self._warnings:
            self._warnings = list(ctx.warnings)
            changes[_WARNINGS] = _pack([(one.level, one.errno, one.message) for one in ctx.warnings])
        if ctx.user_variables or self._user_variables:
            for name, value in _find_changes(ctx.user_variables, self._user_variables):
                changes[_VARIABLE + name] = None if value is _MISSING else _pack(value)
                if isinstance(value, CollatedText):
                    changes[ORIGIN + _VARIABLE + name] = _pack(value.collation)
                    self._collated.add(name)
                elif name in self._collated:
                    changes[ORIGIN + _VARIABLE + name] = None
                    self._collated.remove(name)
        if ctx.prepared_sql or self._prepared_sql:
            for name, source in _find_changes(ctx.prepared_sql, self._prepared_sql):
                changes[PREPARED_SQL + name] = None if source is _MISSING else _pack(source.sql)
                changes[ORIGIN + PREPARED_SQL + name] = None if source is _MISSING else _pack_origin(source)
                is_binary = source is not _MISSING and source.is_binary
                changes[BINARY_ORIGIN + PREPARED_SQL + name] = _pack(True) if is_binary else None
        if is_new or payload[:1] != b"\x03":
            self._collect_statements(payload, changes, is_new=is_new)
        return changes or None

    def pack_settings(self, *, autocommit: bool) -> bytes:
        """Serialize the settings that were last collected, with this value of autocommit."""
        assert self._settings is not None
        return _pack({**self._settings, "autocommit": autocommit})

    def skip_native_changes(self) -> None:
        """Accept the settings as they are, because the core has reported its changes."""
        self._settings = _describe_settings(self._handler.client)

    def _collect_statements(self, payload: bytes, changes: Changes, *, is_new: bool) -> None:
        statements, code = self._handler.statements, payload[:1]
        if is_new or code == b"\x1f":  # a login or COM_RESET_CONNECTION, which may affect every statement
            ids = [*self._statements, *statements.ids]
        elif code == b"\x16":
            ids = [statements.last_id] if statements.last_id != self._last_statement_id else []
        elif code == b"\x19" or (code == b"\x17" and statements.find(read_statement_id(payload)) is not None):
            ids = [read_statement_id(payload)]
        else:
            ids = []
        for statement_id in ids:
            statement, key = statements.find(statement_id), f"{STATEMENT}{statement_id}"
            if statement is None:
                if self._statements.pop(statement_id, None) is not None:
                    changes[key] = changes[ORIGIN + key] = None
            elif (entry := (statement.prepared.source, statement.types)) != self._statements.get(statement_id):
                self._statements[statement_id] = entry
                changes[key] = _pack((statement.sql, statement.types, entry[0].is_binary))
                changes[ORIGIN + key] = _pack_origin(entry[0])
        if statements.last_id != self._last_statement_id:
            self._last_statement_id = statements.last_id
            changes[_LAST_STATEMENT_ID] = _pack(statements.last_id)

    def apply(self, changes: Changes | None, counters: Counters) -> None:
        """Apply the changes of another copy of the session."""
        handler = self._handler
        ctx = self._ctx = handler.client.ctx
        ctx.row_count, ctx.found_rows, ctx.last_insert_id = counters
        if not changes:
            return
        if (settings := changes.get(_SETTINGS)) is not None:
            self._apply_settings(_unpack(settings))
        for key, data in changes.items():
            if key == _SETTINGS:
                continue
            value: Any = None if data is None else _unpack(data)
            kind, _, name = key.partition(":")
            if key == _WARNINGS:
                self._warnings = [Warning_(*fields) for fields in value]
                ctx.warnings[:] = self._warnings
            elif key == _LAST_STATEMENT_ID:
                self._last_statement_id = value
                handler.statements.set_last_id(value)
            elif key == LIMITS:
                handler.client.connection.max_packet_bytes = value[1]
            elif f"{kind}:" == STATEMENT:
                self._apply_statement(int(name), value, changes.get(ORIGIN + key))
            elif f"{kind}:" == _VARIABLE:
                if (collation := changes.get(ORIGIN + key)) is not None:
                    value = add_collation(value, _unpack(collation))
                    self._collated.add(name)
                _assign(name, _MISSING if data is None else value, ctx.user_variables, self._user_variables)
            elif f"{kind}:" == PREPARED_SQL:
                is_binary = changes.get(BINARY_ORIGIN + key) is not None
                source = _MISSING if data is None else _unpack_source(value, changes[ORIGIN + key], is_binary)
                _assign(name, source, ctx.prepared_sql, self._prepared_sql)
        if handler.client.tracker is not None:
            handler.client.tracker.changes()  # the instance that made the changes has reported them to the client

    def _apply_settings(self, settings: _Settings) -> None:
        handler = self._handler
        ctx = handler.client.ctx
        ctx.replace_variables(settings["variables"])
        handler.client.password_expired = settings["password_expired"]
        ctx.database = settings["database"]
        ctx.autocommit = settings["autocommit"]
        ctx.next_isolation = settings["next_isolation"]
        ctx.next_read_only = settings["next_read_only"]
        ctx.client.multi_statements = settings["multi_statements"]
        ctx.roles = settings["roles"]
        self._settings = _describe_settings(handler.client)
        handler.shared.forget()

    def _apply_statement(self, statement_id: int, entry: Sequence[Any] | None, origin: bytes | None) -> None:
        statements = self._handler.statements
        if entry is None:
            self._statements.pop(statement_id, None)
            statements.remove(statement_id)
            return
        self._statements[statement_id] = _unpack_source(entry[0], origin, any(entry[2:])), entry[1]
        if (statement := statements.find(statement_id)) is not None:
            statement.types = entry[1]

    def find_source(self, payload: bytes) -> StatementSource | None:
        """Return the source of the prepared statement that the command names, or None if there is none."""
        entry = self._statements.get(read_statement_id(payload))
        return None if entry is None else entry[0]

    def find_sql(self, payload: bytes) -> str | None:
        source = self.find_source(payload)
        return None if source is None else source.sql

    @property
    def has_unprepared(self) -> bool:
        return len(self._statements) > len(self._handler.statements)

    def find_unprepared(self, payload: bytes) -> int | None:
        """Return the id of the statement that the command uses, if it must be prepared here first."""
        if payload[:1] not in (b"\x17", b"\x18", b"\x1a", b"\x1c"):
            return None
        statement_id = read_statement_id(payload)
        is_missing = statement_id in self._statements and self._handler.statements.find(statement_id) is None
        return statement_id if is_missing else None

    async def prepare(self, statement_id: int) -> None:
        """Prepare a statement that another copy has prepared. Raises MySQLError, for example if its table is gone."""
        await self._handler.statements.restore(statement_id, *self._statements[statement_id])


def read_statement_id(payload: bytes) -> int:
    return int.from_bytes(payload[1:5], "little")


def create_copy(connection: Channel, identity: bytes, *, keeps_id: bool) -> CommandHandler:
    """Create a session with the serialized `identity` on `connection`. With `keeps_id` it has the original's id.

    Raises:
        MySQLError: 1045 if the account is gone, 1040 at max_connections, 1053 if the id is still in use here.
    """
    server = connection.server
    fields: _Identity = _unpack(identity)
    user = server.services.engine.catalog.users.get(fields["account"])
    if user is None:
        raise mysql_error(ER.ACCESS_DENIED_ERROR, *fields["account"], "NO")
    if not server.connections.admits(user):
        raise mysql_error(ER.CON_COUNT_ERROR)
    if keeps_id:
        if server.services.processes.get(fields["id"]) is not None:
            raise mysql_error(ER.SERVER_SHUTDOWN)
        connection.connection_id = fields["id"]
    info = ClientInfo(
        login_user=fields["login_user"],
        login_host=fields["login_host"],
        found_rows_flag=fields["found_rows_flag"],
        local_infile=fields["local_infile"],
        tls=fields["tls"],
        program_name=fields["program_name"],
        client_library=fields["client_library"],
        connected_at_s=fields["connected_at_s"],
    )
    ctx = SessionContext(
        connection.connection_id,
        user,
        info,
        status=fields["status"],
    )
    return CommandHandler(Client(connection, ctx, fields["capabilities"], fields["collation_id"]))


def _describe_identity(handler: CommandHandler) -> _Identity:
    ctx = handler.client.ctx
    return {
        "id": ctx.connection_id,
        "account": (ctx.user.user, ctx.user.host),
        "capabilities": handler.client.capabilities,
        "collation_id": handler.client.collation_id,
        "login_user": ctx.client.login_user,
        "login_host": ctx.client.login_host,
        "found_rows_flag": ctx.client.found_rows_flag,
        "local_infile": ctx.client.local_infile,
        "tls": ctx.client.tls,
        "program_name": ctx.client.program_name,
        "client_library": ctx.client.client_library,
        "connected_at_s": ctx.client.connected_at_s,
        "status": ctx.status,
    }


def _describe_settings(client: Client) -> _Settings:
    ctx = client.ctx
    return {
        "variables": ctx.variables,
        "database": ctx.database,
        "autocommit": ctx.autocommit,
        "next_isolation": ctx.next_isolation,
        "next_read_only": ctx.next_read_only,
        "multi_statements": ctx.client.multi_statements,
        "roles": ctx.roles,
        "mandatory_roles": (),
        "password_expired": client.password_expired,
    }


def _find_changes[T](current: Mapping[str, T], known: dict[str, T]) -> Iterator[tuple[str, T | _Missing]]:
    """Yield the entries of `current` that differ from `known`, with `_MISSING` for removed ones, and update `known`."""
    for name, value in current.items():
        if known.get(name, _MISSING) is not value:  # 1 and 1.0 are equal, but they are different values
            known[name] = value
            yield name, value
    if len(known) > len(current):
        for name in known.keys() - current.keys():
            del known[name]
            yield name, _MISSING


def _assign[T](name: str, value: T | _Missing, *mappings: MutableMapping[str, T]) -> None:
    for mapping in mappings:
        if value is _MISSING:
            mapping.pop(name, None)
        else:
            mapping[name] = value


def _unpack_source(sql: str, origin: bytes | None, is_binary: bool) -> StatementSource:
    assert origin is not None, "a statement travels with its origin"
    database, sql_mode = _unpack(origin)
    return StatementSource(sql, database, sql_mode, is_binary)


def _pack_origin(source: StatementSource) -> bytes:
    return _pack((source.database, source.sql_mode))


def _pack(value: object) -> bytes:
    data: bytes = msgpack.packb(value, default=_pack_extension, unicode_errors="surrogateescape", buf_size=1024)
    return data


def _pack_extension(value: object) -> object:
    if isinstance(value, int):
        return msgpack.ExtType(_BIG_INTEGER, str(value).encode())
    return sorted(value) if isinstance(value, frozenset) else pack_value(value)


def _unpack(data: bytes) -> Any:
    return msgpack.unpackb(data, use_list=False, ext_hook=_unpack_extension, unicode_errors="surrogateescape")


def _unpack_extension(code: int, data: bytes) -> object:
    return int(data) if code == _BIG_INTEGER else unpack_value(code, data)
