"""Write certificates and their keys for TLS tests."""

from __future__ import annotations

import datetime
import ipaddress

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec


def write_certificate(stem, *hosts, issuer=None, is_authority=False, days=1):
    """Write ``stem.pem`` and ``stem.key``, and return their paths. `issuer` is such a pair, or None to self-sign."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.datetime.now(datetime.UTC)
    subject = x509.Name.from_rfc4514_string(f"CN={stem.name}")
    issuer_name = x509.load_pem_x509_certificate(issuer[0].read_bytes()).subject if issuer else subject
    signer = serialization.load_pem_private_key(issuer[1].read_bytes(), None) if issuer else key
    validity = now - datetime.timedelta(days=2), now + datetime.timedelta(days=days)
    builder = x509.CertificateBuilder(issuer_name, subject, key.public_key(), x509.random_serial_number(), *validity)
    builder = builder.add_extension(x509.BasicConstraints(is_authority, None), critical=True)
    if hosts:
        names = [x509.IPAddress(ipaddress.ip_address(h)) if h[0].isdigit() else x509.DNSName(h) for h in hosts]
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    paths, pem = (stem.with_suffix(".pem"), stem.with_suffix(".key")), serialization.Encoding.PEM
    paths[0].write_bytes(builder.sign(signer, hashes.SHA256()).public_bytes(pem))
    paths[1].write_bytes(key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
    return paths
