"""A logged-in client: its connection, its session, and the options that it has negotiated."""

from __future__ import annotations

from aurora_mysql.session.mysql.channel import Channel
from aurora_mysql.session.mysql.command_runner import CommandRunner
from aurora_mysql.session.mysql.protocol import constants
from aurora_mysql.session.mysql.protocol.charsets import (
    choose_result_collation,
    codec_of,
    detect_codec,
    hex_encode_binary_literals,
)
from aurora_mysql.session.mysql.protocol.session_tracking import SessionTracker
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.variables.variable_definitions import VARIABLES
from aurora_mysql.sql.context.variables.variable_values import validate_value


class Client:
    """The parts that run a client's commands share this object, so that they all follow a COM_CHANGE_USER."""

    def __init__(
        self,
        connection: Channel,
        ctx: SessionContext,
        capabilities: int,
        collation_id: int,
        *,
        password_expired: bool = False,
    ) -> None:
        self.connection = connection
        self.server = connection.server
        self.executor = connection.server.executor
        self.ctx = ctx
        self.capabilities = capabilities
        self.collation_id = collation_id
        self.password_expired = password_expired
        self.deprecate_eof = bool(capabilities & constants.CLIENT_DEPRECATE_EOF)
        self.tracker = SessionTracker(ctx) if capabilities & constants.CLIENT_SESSION_TRACK else None
        self.runner = CommandRunner(connection)

    def apply_limits(self) -> None:
        """Apply the client's options, and the packet limit from the session's variables, at login and after a reset."""
        if self.capabilities & constants.CLIENT_INTERACTIVE:
            timeout_s = self.executor.session_variable(self.ctx, "interactive_timeout")
            self.ctx.set_variables({"wait_timeout": timeout_s})
        if self.capabilities & constants.CLIENT_IGNORE_SPACE:
            modes = f"{self.executor.session_variable(self.ctx, 'sql_mode')},IGNORE_SPACE".lstrip(",")
            self.ctx.set_variables(
                {"sql_mode": validate_value("sql_mode", VARIABLES["sql_mode"], modes, self.ctx.warn)}
            )
        self.connection.max_packet_bytes = int(self.executor.session_variable(self.ctx, "max_allowed_packet"))

    def decode(self, data: bytes) -> str:
        """Decode text from the client. Invalid bytes become surrogates (see ExecutorLike)."""
        if data.isascii():
            return data.decode()
        codec = detect_codec(data, self.ctx.variables.get("character_set_client"))
        return hex_encode_binary_literals(data, codec).decode(codec, "surrogateescape")

    def results_collation(self) -> str:
        get = self.ctx.variables.get
        return choose_result_collation(get("character_set_results"), get("collation_connection"))

    def results_codec(self) -> str:
        return codec_of(self.ctx.variables.get("character_set_results"))

    def wait_timeout_s(self) -> float:
        return float(self.executor.session_variable(self.ctx, "wait_timeout"))
