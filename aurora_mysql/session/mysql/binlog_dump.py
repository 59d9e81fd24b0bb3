"""The commands with which a replica registers and reads the binary log."""

from __future__ import annotations

from contextlib import aclosing

from aurora_mysql.binlog.commands import COM_BINLOG_DUMP, COM_BINLOG_DUMP_GTID, Registration
from aurora_mysql.binlog.wire import BinlogError
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.session.mysql.client import Client
from aurora_mysql.session.mysql.protocol.wire import frames
from aurora_mysql.session.mysql.responses import ResponseWriter
from aurora_mysql.sql.access import privileges

#: The name of each dump command in the process list.
DUMP_COMMANDS = {COM_BINLOG_DUMP: "Binlog Dump", COM_BINLOG_DUMP_GTID: "Binlog Dump GTID"}


def _check_access(client: Client) -> None:
    if client.password_expired:
        raise mysql_error(ER.MUST_CHANGE_PASSWORD)
    privileges.check(client.server.services.engine.catalog, client.ctx, [("REPLICATION SLAVE", "", "")])


def register_replica(responses: ResponseWriter, payload: bytes) -> None:
    client = responses.client
    _check_access(client)
    try:
        replica = Registration.decode(payload[1:])
    except BinlogError:
        raise mysql_error(ER.MALFORMED_PACKET) from None
    client.ctx.client.registered_replica = replica.server_id, replica.host, replica.port
    responses.send_ok()


def start_dump(responses: ResponseWriter, payload: bytes) -> None:
    """Send events until the client leaves, or to the end of the log if it asked not to wait."""
    client = responses.client
    _check_access(client)
    connection, ctx, binlog = client.connection, client.ctx, client.server.services.binlog
    if connection.is_link:
        raise unsupported("reading the binary log through a routed connection; use the cluster endpoint")
    if binlog is None:
        raise mysql_error(ER.NO_BINARY_LOGGING)
    ctx.activity.command, ctx.activity.state = DUMP_COMMANDS[payload[0]], "Sending binlog events to the replica"

    async def send() -> None:
        async with aclosing(binlog.dump(ctx, payload)) as batches:
            async for events in batches:
                packets = []
                for event in events:
                    packet, connection.sequence = frames(b"\0" + event, connection.sequence)
                    packets.append(packet)
                connection.write(b"".join(packets))
                await connection.drain()
        responses.send_eof()

    client.runner.start(send())
