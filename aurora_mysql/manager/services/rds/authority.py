"""The certificate authority of a manager's state, and the certificates that it issues to clusters.

All clusters get the same wildcard names from the same authority. A client therefore verifies whichever cluster has a
name now, on any machine, with one CA file.
"""

from __future__ import annotations

import asyncio
import datetime as dt
import functools
import ipaddress
import logging
import secrets
import socket
import string
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from aurora_mysql.cluster.process.server_options import list_certificate_addresses
from aurora_mysql.cluster.state.config_checks import DNS_ID_CHARS
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.services.rds.dns_names import IDENTITY, Naming, find_naming, list_endpoints
from aurora_mysql.session.settings import IssuedCertificate
from aurora_mysql.session.tls import encode_private_key
from aurora_mysql.util.durable_files import write_durably

log = logging.getLogger(__name__)

#: As for RDS's own authorities, because replacing one means changing every client.
_AUTHORITY_VALIDITY = dt.timedelta(days=40 * 365)
#: Each start of a manager issues new certificates, but a cluster must also work for long without a manager.
_CLUSTER_VALIDITY = dt.timedelta(days=3650)
_CLOCK_TOLERANCE = dt.timedelta(days=1)
#: More than a manager has clusters. A certificate that drops out of the cache is issued again.
_CACHED_CERTIFICATES = 256


async def create_identity(manager: Manager) -> None:
    """Choose the id in the names and create the authority, at the first start with a zone."""
    if not manager.config.dns_zone:
        return
    async with manager.store.change() as document:
        if not document[IDENTITY]:
            # AWS's drivers expect only letters and digits.
            characters = (secrets.choice(string.ascii_lowercase + string.digits) for _ in range(DNS_ID_CHARS - 1))
            identifier, key = "c" + "".join(characters), ec.generate_private_key(ec.SECP256R1())
            subject = _build_subject(f"aurora-mysql authority {identifier}")
            builder = _begin_certificate(subject, subject, key, _AUTHORITY_VALIDITY, is_authority=True)
            document[IDENTITY] = {
                "id": identifier,
                "key": encode_private_key(key, None).decode(),
                "certificate": _sign(builder, key),
            }


def issue_certificate(manager: Manager, cluster: ClusterRef, naming: Naming) -> IssuedCertificate:
    """Return a cluster's certificate, which stays the same until its addresses change or the manager restarts.

    It also names the hosts that a generated certificate does, for the clients that connect by address.
    """
    endpoints = list_endpoints(manager.config, manager.document)
    addresses = {"127.0.0.1", "::1", *(one.address for one in endpoints if one.cluster == cluster.identifier)}
    if cluster.is_home:
        addresses.update(list_certificate_addresses(manager.config))
    names = [*naming.list_wildcards(), "localhost"]
    if (hostname := socket.gethostname()) and hostname.isascii() and hostname not in names:
        names.append(hostname)
    identity = manager.document[IDENTITY]
    return _issue(identity["key"], identity["certificate"], cluster.resource_id, tuple(names), frozenset(addresses))


@functools.lru_cache(maxsize=_CACHED_CERTIFICATES)
def _issue(
    authority_key: str, authority: str, resource_id: str, names: tuple[str, ...], addresses: frozenset[str]
) -> IssuedCertificate:
    signer = serialization.load_pem_private_key(authority_key.encode(), None)
    assert isinstance(signer, ec.EllipticCurvePrivateKey)
    key, issuer = ec.generate_private_key(ec.SECP256R1()), x509.load_pem_x509_certificate(authority.encode()).subject
    hosts = [*map(x509.DNSName, names), *(x509.IPAddress(ipaddress.ip_address(one)) for one in sorted(addresses))]
    builder = (
        _begin_certificate(_build_subject(resource_id), issuer, key, _CLUSTER_VALIDITY, is_authority=False)
        .add_extension(x509.SubjectAlternativeName(hosts), critical=False)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False)
    )
    return IssuedCertificate(encode_private_key(key, None).decode(), _sign(builder, signer))


def _build_subject(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _begin_certificate(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePrivateKey,
    validity: dt.timedelta,
    *,
    is_authority: bool,
) -> x509.CertificateBuilder:
    now = dt.datetime.now(dt.UTC)
    usage = x509.KeyUsage(
        digital_signature=True,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=is_authority,
        crl_sign=is_authority,
        encipher_only=False,
        decipher_only=False,
    )
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _CLOCK_TOLERANCE)
        .not_valid_after(now + validity)
        .add_extension(x509.BasicConstraints(is_authority, 0 if is_authority else None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def _sign(builder: x509.CertificateBuilder, key: ec.EllipticCurvePrivateKey) -> str:
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


class AuthorityExport:
    """Writes the CA file for clients on this machine, once the state has an authority."""

    def __init__(self, manager: Manager) -> None:
        self._manager = manager
        self._written = ""

    async def update(self) -> None:
        """Call this at the start and after each change of the state. A failed write is repeated by the next call."""
        manager = self._manager
        if (naming := find_naming(manager)) is None:
            return
        certificate, path = manager.document[IDENTITY]["certificate"], manager.directory.authority_path
        if certificate == self._written:
            return
        self._written = certificate
        try:
            await asyncio.to_thread(write_durably, path, certificate.encode(), mode=0o644)
        except OSError as error:
            self._written = ""
            log.error("the CA file %s can't be written: %s", path, error)
        if manager.config.tls_cert:
            await asyncio.to_thread(_warn_of_missing_names, Path(manager.config.tls_cert), naming)


def _warn_of_missing_names(path: Path, naming: Naming) -> None:
    """Tell the operator which names the configured certificate needs, since they have an id that we chose."""
    try:
        extensions = x509.load_pem_x509_certificate(path.read_bytes()).extensions
    except (OSError, ValueError, x509.InvalidVersion, x509.DuplicateExtension) as error:
        log.warning("the names in the certificate %s can't be read: %s", path, error)
        return
    lists = [item.value for item in extensions if isinstance(item.value, x509.SubjectAlternativeName)]
    present = {name.lower() for names in lists for name in names.get_values_for_type(x509.DNSName)}
    if missing := [name for name in naming.list_wildcards() if name not in present]:
        log.warning("[tls] cert lacks names that clients need to verify endpoints: %s", ", ".join(missing))
