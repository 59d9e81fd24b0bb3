"""Verify the certificates of servers in the same way on every Python version."""

from __future__ import annotations

import ssl


def create_client_context(ca_file: str | None = None) -> ssl.SSLContext:
    """Return a context that trusts the authorities in `ca_file`, or else those of the system."""
    context = ssl.create_default_context(cafile=ca_file)
    # From Python 3.13, the default flags refuse an authority without a key usage extension, as `openssl req` makes it.
    context.verify_flags = ssl.VERIFY_X509_TRUSTED_FIRST | ssl.VERIFY_X509_PARTIAL_CHAIN
    return context
