"""Let a benchmark's user choose the server that it measures against."""

from __future__ import annotations

import argparse

from tests.support.mariadb import MariaDb, MariaDbWithoutBinlog
from tests.support.mysql_server import MySqlServer, TunedMySqlServer
from tests.support.peer_server import PeerServer

PEERS: dict[str, type[PeerServer]] = {
    "mysql": MySqlServer,
    "mysql-tuned": TunedMySqlServer,
    "mariadb": MariaDb,
    "mariadb-no-binlog": MariaDbWithoutBinlog,
}


def add_peer_option(parser: argparse.ArgumentParser) -> None:
    """Add ``--against``, whose value is a key of :data:`PEERS`."""
    parser.add_argument("--against", choices=PEERS, default="mysql", help="the peer (default: MySQL 8.0)")
