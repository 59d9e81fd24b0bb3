"""The TLS versions and ciphers that `tls_version`, `ssl_cipher` and `tls_ciphersuites` allow for clients."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from aurora_mysql.catalog.model import VariableValue

TLS_1_2, TLS_1_3 = "TLSv1.2", "TLSv1.3"
#: By variable, the names that the server can offer.
OFFERED = {
    "tls_version": (TLS_1_2, TLS_1_3),
    "ssl_cipher": tuple(
        f"ECDHE-{key}-{cipher}"
        for key in ("ECDSA", "RSA")
        for cipher in ("AES256-GCM-SHA384", "AES128-GCM-SHA256", "CHACHA20-POLY1305", "AES256-SHA384", "AES128-SHA256")
    ),
    "tls_ciphersuites": ("TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256", "TLS_AES_128_GCM_SHA256"),
}
#: A list may also allow weaker or rarer choices, which stay off. OpenSSL's operators, such as ``!``, are not names.
_NEVER_OFFERED = {
    "tls_version": re.compile(r"TLSV1(\.1)?"),
    "ssl_cipher": re.compile(r"[A-Z0-9]+(-[A-Z0-9]+)*-(SHA|SHA256|SHA384|POLY1305|CCM|CCM8|MD5)"),
    "tls_ciphersuites": re.compile(r"TLS_AES_128_CCM(_8)?_SHA256"),
}


def _split_names(value: str) -> tuple[str, ...]:
    return tuple(re.findall(r"[^,:\s]+", value))


def try_normalize_tls_list(variable: str, value: str) -> str | None:
    """Return the listed names that the server can offer, or None if there is none or one is unknown."""
    if variable == "ssl_cipher" and not value:
        return value
    offered, names = {name.upper(): name for name in OFFERED[variable]}, dict.fromkeys(_split_names(value.upper()))
    if not all(name in offered or _NEVER_OFFERED[variable].fullmatch(name) for name in names):
        return None
    return ("," if variable == "tls_version" else ":").join(offered[name] for name in names if name in offered) or None


@dataclass(frozen=True, slots=True)
class TlsPolicy:
    """`ciphers` are for TLS 1.2, and `suites` for TLS 1.3. An empty list leaves the choice to the TLS library."""

    versions: tuple[str, ...] = ()
    ciphers: tuple[str, ...] = ()
    suites: tuple[str, ...] = ()

    @classmethod
    def from_parameters(cls, values: Mapping[str, VariableValue]) -> TlsPolicy:
        """Return the policy for the validated values of a parameter group."""
        return cls(*(_split_names(str(values.get(variable, ""))) for variable in OFFERED))

    def allows(self, version: str, cipher: str) -> bool:
        ciphers = self.suites if version == TLS_1_3 else self.ciphers
        return (not self.versions or version in self.versions) and (not ciphers or cipher in ciphers)
