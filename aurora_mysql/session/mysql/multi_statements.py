"""Runs the statements of one COM_QUERY like separate commands, so that each finds its cached plan and reaches the core.

Their responses form one, whose packets are numbered consecutively. While a worker has the socket, the core does the
same (`core/native/src/session/connection.rs`). The executor splits whatever is left, such as a CREATE PROCEDURE.
"""

from __future__ import annotations

from dataclasses import dataclass

from aurora_mysql.core._native import split_command
from aurora_mysql.session.mysql.commands import CommandHandler
from aurora_mysql.session.mysql.protocol.charsets import codec_of
from aurora_mysql.sql.parse.text_patterns import MAX_NATIVE_BYTES


@dataclass(slots=True)
class Continuation:
    """The progress of a command with several statements. The payloads are those of a COM_QUERY.

    Attributes:
        current: has the running statement and all later ones.
        rest: has those that are still to begin, and is empty if there are none.
    """

    current: bytes
    rest: bytes
    is_scheduled: bool = False


def split_first(handler: CommandHandler, payload: bytes) -> tuple[bytes, bytes]:
    """Return a command with only the first statement and one with the others, or else `payload` and nothing."""
    ctx = handler.client.ctx
    if not ctx.client.multi_statements or len(payload) > MAX_NATIVE_BYTES:
        return payload, b""
    if handler.native.is_in_core and b"\\" in payload:
        handler.native.refresh_activity()  # the core may have changed the sql_mode
    # In some character sets, the second byte of a character can look like a backslash or a backtick.
    is_readable = payload.isascii() or codec_of(ctx.variables.get("character_set_client")) == "utf-8"
    found = split_command(payload, ctx.settings.backslash_escapes, ctx.settings.ansi_quotes) if is_readable else None
    return (payload, b"") if found is None else (payload[: found[0]], payload[:1] + payload[found[1] :])
