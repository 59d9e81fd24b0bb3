"""Bring the certificate that the manager has issued for the DNS names to the processes that accept clients."""

from __future__ import annotations

import logging
from typing import TypedDict

from aurora_mysql.cluster.state.managed_settings import ManagedSettings, SettingsName
from aurora_mysql.errors import ConfigError
from aurora_mysql.session.server_certificate import ServerCertificate
from aurora_mysql.session.settings import IssuedCertificate

log = logging.getLogger(__name__)


class CertificateSettings(TypedDict):
    """The fields of IssuedCertificate."""

    key: str
    certificate: str


#: These managed settings exist only with a zone.
SETTINGS_NAME = SettingsName[CertificateSettings]("certificate")


def follow_issued_certificate(managed: ManagedSettings, certificate: ServerCertificate) -> None:
    """Present the issued certificate from now on, if there is one, and follow its changes."""
    try:
        certificate.load_issued(_parse(managed.read(SETTINGS_NAME)))
        managed.watch(SETTINGS_NAME, lambda settings: certificate.change_issued(_parse(settings)))
    except (ConfigError, ValueError, OSError) as error:  # clients that don't verify a name can still connect
        log.error("the certificate lacks the DNS names until the manager and then this process restart: %s", error)


def _parse(settings: CertificateSettings | None) -> IssuedCertificate | None:
    if settings is None:
        return None
    return IssuedCertificate(settings["key"], settings["certificate"])
