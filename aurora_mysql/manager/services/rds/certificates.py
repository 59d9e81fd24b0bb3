"""Decide which TLS certificate a cluster presents, and list the certificates that clients must trust.

A cluster has the one in `[tls]` if it takes that section. Otherwise it has one from the manager's authority if there is
a DNS zone and `dns_certificates` is on, and else one that it has generated.
"""

from __future__ import annotations

import asyncio
import dataclasses
import logging
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes

from aurora_mysql.cluster.process.issued_certificate import SETTINGS_NAME
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import paginate
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.addresses import is_open
from aurora_mysql.manager.services.rds.authority import issue_certificate
from aurora_mysql.manager.services.rds.dns_names import find_naming
from aurora_mysql.manager.services.rds.names import format_arn
from aurora_mysql.session.tls import PUBLIC_CERTIFICATE_FILE

log = logging.getLogger(__name__)

SERVICE = Service("rds")

_CONFIGURED, _AUTHORITY = "configured", "manager-ca"


def _name_certificate(manager: Manager, cluster: ClusterRef) -> str:
    if manager.config.tls_cert and (cluster.is_home or is_open(cluster.attributes)):
        return _CONFIGURED
    if manager.config.dns_certificates and find_naming(manager) is not None:
        return _AUTHORITY
    return f"generated-{cluster.resource_id.lower()}"


def _derive_issued_certificate(manager: Manager, cluster: ClusterRef) -> dict[str, str] | None:
    if (naming := find_naming(manager)) is None or _name_certificate(manager, cluster) != _AUTHORITY:
        return None
    return dataclasses.asdict(issue_certificate(manager, cluster, naming))


def _describe_all(manager: Manager, paths: dict[str, Path]) -> list[Params]:
    certificates = []
    for name, path in paths.items():
        try:
            certificate = x509.load_pem_x509_certificate(path.read_bytes())
        except FileNotFoundError:  # the cluster has had no instance on this machine
            continue
        except (OSError, ValueError) as error:
            log.warning("the certificate %s can't be read: %s", path, error)
            continue
        certificates.append(
            {
                "CertificateIdentifier": name,
                "CertificateArn": format_arn(manager, "cert", name),
                "CertificateType": "CA",
                "Thumbprint": certificate.fingerprint(hashes.SHA1()).hex(),
                "ValidFrom": certificate.not_valid_before_utc,
                "ValidTill": certificate.not_valid_after_utc,
                "CustomerOverride": False,
            }
        )
    return certificates


@SERVICE.action("DescribeCertificates", "CertificateIdentifier MaxRecords Marker")
async def describe_certificates(call: Call) -> Params:
    manager = call.manager
    paths = {
        _name_certificate(manager, one): one.directory.root / PUBLIC_CERTIFICATE_FILE
        for one in manager.clusters.values()
    }
    default = None
    if find_naming(manager) is not None:
        paths[_AUTHORITY] = manager.directory.authority_path
        default = _AUTHORITY if manager.config.dns_certificates else None
    if manager.config.tls_cert:
        default, paths[_CONFIGURED] = _CONFIGURED, Path(manager.config.tls_cert)
    found = await asyncio.to_thread(_describe_all, manager, paths)
    if wanted := call.params.get("CertificateIdentifier"):
        found = [certificate for certificate in found if certificate["CertificateIdentifier"] == wanted]
        if not found:
            raise ApiError("CertificateNotFound", f"Certificate {wanted[:200]} not found.", status=404)
    page = paginate(call.params, "Certificates", found, lambda certificate: (certificate["CertificateIdentifier"],))
    return page | ({"DefaultCertificateForNewLaunches": default} if default else {})


async def _add_certificate(manager: Manager, cluster: ClusterRef, view: Params) -> None:
    view["CertificateDetails"] = {"CAIdentifier": _name_certificate(manager, cluster)}


SERVICE.settings[SETTINGS_NAME] = _derive_issued_certificate
hooks.INSTANCE_VIEWS.append(_add_certificate)
