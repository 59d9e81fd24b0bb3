"""A client that finds endpoints through a manager's DNS server, and verifies their certificates against their names."""

from __future__ import annotations

import socket
import ssl

import dns.message
import dns.query
import dns.rcode
import pymysql

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import ManagerDir
from tests.support.manager import MASTER_PASSWORD, MASTER_USER

ZONE = "db.test"
#: Lines for the section [manager].
DNS_SETTINGS = f'dns_zone = "{ZONE}"\ndns_port = 0\n'


class NameClient:
    """Asks only the manager of `data_dir`, and keeps trusting the CA file that this manager has now.

    For a machine in a network namespace, call the methods inside that namespace.
    """

    def __init__(self, data_dir, server="127.0.0.1"):
        self._directory, self._server = ManagerDir(DataDir(data_dir)), server
        self.ca_file = self._directory.authority_path
        self.tls = ssl.create_default_context(cafile=self.ca_file)
        self.tls.verify_flags |= ssl.VERIFY_X509_STRICT

    @property
    def port(self):
        return self._directory.read_address()["dns_port"]

    def ask(self, name, kind="A", send=dns.query.udp):
        return send(dns.message.make_query(name, kind), self._server, port=self.port, timeout=30)

    def resolve(self, name):
        """Return the address of a name, or None if the name doesn't exist."""
        response = self.ask(name)
        if response.rcode() == dns.rcode.NXDOMAIN:
            return None
        assert response.answer, response
        return response.answer[0][0].address

    def connect(self, name, port, *, address=None, **options):
        """Connect as VERIFY_IDENTITY does, by default as the master user. `address` replaces the lookup.

        Raises:
            pymysql.OperationalError: as for any client, also if the name doesn't exist or fails verification.
        """
        if (address := address or self.resolve(name)) is None:
            raise pymysql.OperationalError(2005, f"Unknown MySQL server host {name!r}")
        try:
            sock = socket.create_connection((address, port), timeout=30)
        except OSError as error:
            raise pymysql.OperationalError(2003, f"Can't connect to {name!r} at {address} ({error})") from error
        defaults = {"user": MASTER_USER, "password": MASTER_PASSWORD, "autocommit": True, "read_timeout": 30}
        connection = pymysql.connect(
            host=name, port=port, defer_connect=True, **{**defaults, "ssl": self.tls, **options}
        )
        connection.connect(sock)
        return connection

    def query(self, name, port, sql, **options):
        with self.connect(name, port, **options) as connection, connection.cursor() as cursor:
            cursor.execute(sql)
            return list(cursor.fetchall())
