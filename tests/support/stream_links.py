"""A reader's connection of the redo stream, with a plain socket as its writer."""

import socket
from contextlib import closing, contextmanager

from aurora_mysql.core._native import Core, Counters, LagMeter, RedoReceiver
from replicas.stream_link import StreamLink


@contextmanager
def open_link(core=None, *, lag=None, next_lsn=1, timeout_s=30.0):
    """Yield a link, and the socket that sends to it."""
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()) as own:
        native = RedoReceiver(core or Core(Counters(), 1), lag or LagMeter(), own, next_lsn, timeout_s)
        with closing(StreamLink(native)) as link, listener.accept()[0] as sender:
            yield link, sender
