"""A certificate of an operator's own, for tests whose clients verify the server's identity."""

from __future__ import annotations

import subprocess
from collections.abc import Iterable
from pathlib import Path


def write_certificate(directory: Path, addresses: Iterable[str]) -> tuple[Path, Path]:
    """Write a self-signed certificate for the IP addresses, and return its file and its key's."""
    certificate, key = directory / "own.pem", directory / "own.key"
    names = "subjectAltName=" + ",".join(f"IP:{address}" for address in addresses)
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    command += ["-subj", "/CN=databases", "-addext", names, "-out", str(certificate), "-keyout", str(key)]
    subprocess.run(command, check=True, capture_output=True)
    return certificate, key
