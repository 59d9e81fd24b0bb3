"""Notice when a server's TLS certificate, key or authorities have been replaced."""

from __future__ import annotations

import hashlib
import logging
from collections.abc import Iterable
from pathlib import Path

from aurora_mysql.errors import ConfigError

log = logging.getLogger(__name__)


class CertificateFiles:
    """Compares the files with those that were last loaded.

    It compares their content, because a copy may keep a file's time, and Kubernetes only replaces a link in the path.
    """

    def __init__(self, paths: Iterable[Path]) -> None:
        self._paths = tuple(paths)
        self._loaded_digest = b""
        self._error = ""

    def read_digest(self) -> bytes:
        """Return a digest of the files. Call this before loading them, so that no change is missed. Raises OSError."""
        return b"".join(hashlib.sha256(path.read_bytes()).digest() for path in self._paths)

    def find_change(self) -> bytes | None:
        """Return the digest of the files, or None if they are the loaded ones. Raises OSError."""
        digest = self.read_digest()
        if digest != self._loaded_digest:
            return digest
        self._error = ""
        return None

    def note_loaded(self, digest: bytes) -> None:
        self._loaded_digest = digest
        self._error = ""

    def warn_once(self, error: ConfigError) -> None:
        """Log why the files can't be loaded, unless the last attempt had the same reason.

        This is usual for a moment, if the certificate and the key are replaced one after the other.
        """
        if str(error) != self._error:
            log.warning("%s; the previous certificate stays in use", error)
        self._error = str(error)
