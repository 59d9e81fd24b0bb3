"""The manager's TLS certificate, which is loaded again when its files change."""

from __future__ import annotations

import logging
import ssl
from pathlib import Path

from cryptography import x509

from aurora_mysql.errors import ConfigError
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.util.certificate_files import CertificateFiles

log = logging.getLogger(__name__)


class ManagerCertificate:
    """The certificate that new connections get. The constructor raises ConfigError if its files can't be used.

    Attributes:
        context: the context for the current certificate, or None without TLS. A listener can keep the first one.
        dns_names, addresses: the hosts that the certificate names. The names are in lower case.
    """

    def __init__(self, manager: Manager) -> None:
        self._paths = manager.config.manager_tls_cert, manager.config.manager_tls_key
        self.context: ssl.SSLContext | None = None
        self.dns_names: list[str] = []
        self.addresses: list[object] = []
        self._files = CertificateFiles(map(Path, self._paths))
        if manager.config.manager_tls_cert:
            self._load_if_changed()

    def _load_if_changed(self) -> None:
        try:
            if (digest := self._files.find_change()) is None:
                return
            context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
            # OpenSSL would ask the terminal for an encrypted key's password, which only a start can wait for.
            context.load_cert_chain(*self._paths, password=None if self.context is None else "")
            extensions = x509.load_pem_x509_certificates(Path(self._paths[0]).read_bytes())[0].extensions
        except (OSError, ValueError, x509.InvalidVersion, x509.DuplicateExtension) as error:
            raise ConfigError(f"[manager] tls_cert and tls_key can't be used: {error}") from None
        if self.context is not None:
            log.info("loaded the changed TLS certificate %s", self._paths[0])
        context.sni_callback = self._choose_context
        lists = [item.value for item in extensions if isinstance(item.value, x509.SubjectAlternativeName)]
        self.dns_names = [name.lower() for names in lists for name in names.get_values_for_type(x509.DNSName)]
        self.addresses = [address for names in lists for address in names.get_values_for_type(x509.IPAddress)]
        self.context = context
        self._files.note_loaded(digest)

    def _choose_context(self, connection: ssl.SSLSocket | ssl.SSLObject, _name: str | None, _first: object) -> None:
        """Give a connection the current certificate. OpenSSL calls this in every handshake, even without SNI."""
        try:
            self._load_if_changed()
        except ConfigError as error:
            self._files.warn_once(error)
        assert self.context is not None
        connection.context = self.context
