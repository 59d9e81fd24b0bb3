"""The receiver process reads and decodes the source's log, which keeps that work off the writer's event loop."""

from __future__ import annotations

import gc
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial

import pymysql
from pymysql.constants import CR

from aurora_mysql.binlog.decoder import EventDecoder
from aurora_mysql.binlog.wire import BinlogError
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.replication.replica.assembler import Assembler, UntilReachedError
from aurora_mysql.replication.replica.messages import Ended, Request
from aurora_mysql.replication.replica.progress import describe_failure
from aurora_mysql.replication.replica.source_connection import SourceConnection
from aurora_mysql.replication.worker_process import ParentPipe
from aurora_mysql.sql.context.replica_control import Failure

#: After catching up, the receiver lets transactions accumulate for this long, so that they share a commit.
_GROUPING_S = 0.02
#: A batch has fewer objects than this, so it is freed before the garbage collector would scan it.
_GC_THRESHOLD = 50_000


def main() -> None:
    gc.set_threshold(_GC_THRESHOLD)
    pipe = ParentPipe()
    while True:
        request: Request = pipe.receive()
        assembler = Assembler(request, pipe)
        ended = _follow(request, assembler, pipe)
        assembler.flush()
        pipe.send(ended)


def _follow(request: Request, assembler: Assembler, pipe: ParentPipe) -> Ended:
    try:
        with closing(SourceConnection(request)) as source:
            connected = source.identify()
            assembler.system_zone = source.find_system_zone()
            assembler.add_earlier_gtids(source.find_mariadb_gtids())
            source.request_log()
            return _stream(source, assembler, partial(pipe.send, connected))
    except MySQLError as error:
        return _describe_connection_error(error.errno, error.message, is_temporary=False)
    except (pymysql.Error, OSError) as error:
        has_number = isinstance(error, pymysql.Error) and len(error.args) == 2 and error.args[0]
        errno, reason = error.args if has_number else (CR.CR_SERVER_LOST, error)
        if errno == ER.SOURCE_FATAL_ERROR_READING_BINLOG:
            return _describe_connection_error(
                ER.SERVER_SOURCE_FATAL_ERROR_READING_BINLOG,
                mysql_error(ER.SERVER_SOURCE_FATAL_ERROR_READING_BINLOG, errno, reason).message,
                is_temporary=False,
            )
        settings = request.state.source
        message = f"Error connecting to source '{settings.user}@{settings.host}:{settings.port}': {reason}"
        return _describe_connection_error(errno, message, is_temporary=True)


def _describe_connection_error(errno: int, message: str, *, is_temporary: bool) -> Ended:
    return Ended(Failure(errno, message, time.time(), is_io=True), is_temporary)


def _stream(source: SourceConnection, assembler: Assembler, report_connected: Callable[[], None]) -> Ended:
    decoder, is_accepted = EventDecoder(), False
    try:
        while True:
            for data in source.read_events():
                if not is_accepted:  # Before its first event, the source may still refuse the request.
                    is_accepted = True
                    report_connected()
                for event in decoder.decode(data):
                    assembler.add(event)
            if not source.has_data() and assembler.open_part is None:
                assembler.flush(is_caught_up=True)
                time.sleep(_GROUPING_S)
            elif not source.has_data():
                assembler.flush()
    except UntilReachedError:
        return Ended()
    except BinlogError as error:
        return Ended(
            describe_failure(MySQLError(ER.REPLICA_RELAY_LOG_READ_FAILURE, "HY000", str(error)), assembler.open_part)
        )
    except MySQLError as error:
        return Ended(describe_failure(error, assembler.open_part))


if __name__ == "__main__":
    main()
