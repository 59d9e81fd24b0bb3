"""Machine folders with certificates, for tests of the connections between machines on loopback."""

from __future__ import annotations

from pathlib import Path

from aurora_mysql.network import certificates
from aurora_mysql.network.node_directory import NodeDirectory


def create_identities(root: Path, *names: str) -> list[NodeDirectory]:
    """Create a folder under `root` for each machine, with a certificate from one new authority and no roster."""
    authority_key = certificates.new_key()
    authority = certificates.new_authority(authority_key, root.name)
    nodes = [NodeDirectory(root / name) for name in names]
    for name, node in zip(names, nodes, strict=True):
        key = certificates.new_key()
        public_key = certificates.public_key_pem(key)
        own = certificates.issue_certificate(authority, authority_key, public_key, name, "127.0.0.1")
        node.directory.mkdir(parents=True, exist_ok=True)
        node.write_files({"authority.pem": authority, "own.pem": own, "own.key": key})
    return nodes
