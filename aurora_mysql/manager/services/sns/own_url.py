"""Choose the URL under which a subscriber can reach this manager."""

from __future__ import annotations

import ipaddress
import socket

from aurora_mysql.cluster.state.config import connect_address
from aurora_mysql.manager.core.certificate import ManagerCertificate
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.util.addresses import format_endpoint


class OwnUrl:
    """Knows the manager's addresses. The server sets `port` before any background task runs."""

    def __init__(self, manager: Manager) -> None:
        self.port = manager.config.manager_port
        self._host, self._certificate = manager.config.manager_host, manager.get_component(ManagerCertificate)
        self._scheme = "https" if manager.config.manager_tls_cert else "http"

    def choose(self, subscriber_address: str) -> str:
        """Return the URL with the address that faces the subscriber, or with a name if the certificate needs one.

        Raises:
            OSError: there is no route to the subscriber.
        """
        host = self._find_facing_address(subscriber_address)
        address = ipaddress.ip_address(host)
        if address not in self._certificate.addresses:
            names = (name for name in self._certificate.dns_names if "*" not in name)
            host = next((name for name in names if name != "localhost" or address.is_loopback), host)
        return f"{self._scheme}://{format_endpoint(host, self.port)}"

    def _find_facing_address(self, subscriber_address: str) -> str:
        own = ipaddress.ip_address(self._host)
        if not own.is_unspecified or own.version != ipaddress.ip_address(subscriber_address).version:
            return connect_address(self._host)
        with socket.socket(socket.AF_INET6 if own.version == 6 else socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect((subscriber_address, self.port))  # this only selects a route, and sends nothing
            return str(probe.getsockname()[0])
