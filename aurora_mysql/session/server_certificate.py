"""Keep the certificate that an instance shows to clients: reload it when its files change, and watch its expiry."""

from __future__ import annotations

import asyncio
import datetime as dt
import logging
from concurrent.futures import Executor

from cryptography import x509

from aurora_mysql.engine.time_slice import ensure_task
from aurora_mysql.errors import ConfigError
from aurora_mysql.session.settings import IssuedCertificate, ServerOptions
from aurora_mysql.session.tls import CERTIFICATE_FILE, TlsContext, server_context
from aurora_mysql.sql.context.variables.tls_policy import TlsPolicy
from aurora_mysql.util.certificate_files import CertificateFiles

log = logging.getLogger(__name__)

_WARNING_PERIOD = dt.timedelta(days=30)
_CHECK_INTERVAL = dt.timedelta(days=1)


def _now() -> dt.datetime:
    return dt.datetime.now(dt.UTC)


class ServerCertificate:
    """The TLS context for new connections, and the validity period of its certificate.

    `context` is None when TLS is off. The constructor raises ConfigError if the files cannot be used. Later reads of
    the files run on `pool`.
    """

    def __init__(self, settings: ServerOptions, pool: Executor) -> None:
        self._settings, self._pool = settings, pool
        self._path = settings.tls_cert or settings.data_dir / CERTIFICATE_FILE
        self._renewal: asyncio.Task[None] | None = None
        self._issued: IssuedCertificate | None = None
        self._changes: set[asyncio.Task[None]] = set()
        self._reload_lock = asyncio.Lock()
        self._files = CertificateFiles(path for path in (self._path, settings.tls_key, settings.tls_ca) if path)
        self._file_check: asyncio.Task[None] | None = None
        digest = self._try_read_digest()
        self.context, self.validity = self._load(None)
        self._files.note_loaded(digest or self._try_read_digest())  # the first load generates a missing file
        self._next_check = self._warn_of_expiry()

    def restrict(self, policy: TlsPolicy) -> None:
        """Apply a policy to new connections. It stays when the certificate is reloaded."""
        if self.context is None or policy == self.context.policy:
            return
        self.context = self.context.restrict(policy)
        if self._settings.tls_cert is None and policy.ciphers and not any("ECDSA" in name for name in policy.ciphers):
            log.warning("TLS 1.2 clients can't connect: the generated certificate needs an ECDSA cipher in ssl_cipher")

    def load_issued(self, issued: IssuedCertificate | None) -> None:
        """Present `issued` unless one is configured. This blocks, so it is for the start. Raises ConfigError."""
        if self._needs_change(issued):
            self._install(*self._load(issued))
            self._issued = issued

    def change_issued(self, issued: IssuedCertificate | None) -> None:
        """Begin to replace the issued certificate. None brings the generated one back."""
        if self._needs_change(issued):
            self._issued = issued
            task = asyncio.create_task(self._renew())
            self._changes.add(task)
            task.add_done_callback(self._changes.discard)

    def _needs_change(self, issued: IssuedCertificate | None) -> bool:
        return self.context is not None and self._settings.tls_cert is None and issued != self._issued

    async def reload(self) -> None:
        """Read the files again. Open connections keep their TLS sessions.

        Raises:
            ConfigError: the files cannot be used; the previous certificate stays in use.
        """
        await ensure_task()
        async with self._reload_lock:  # otherwise an older certificate could be the last to load
            loop = asyncio.get_running_loop()
            digest = await loop.run_in_executor(self._pool, self._try_read_digest)
            self._install(*await loop.run_in_executor(self._pool, self._load, self._issued))
            self._files.note_loaded(digest)
        log.info("reloaded the TLS certificate %s", self._path if self._issued is None else "from the manager")

    def _install(self, context: TlsContext | None, validity: tuple[dt.datetime, dt.datetime] | None) -> None:
        if context is not None and self.context is not None:
            self.context = context.restrict(self.context.policy)
        self.validity = validity
        self._next_check = self._warn_of_expiry()

    def check_files(self) -> None:
        """Begin to reload the files if they have changed. Call this regularly."""
        if self.context is not None and (self._file_check is None or self._file_check.done()):
            self._file_check = asyncio.create_task(self._reload_if_changed(), name="certificate-files")

    def cancel_file_check(self) -> None:
        if self._file_check is not None:
            self._file_check.cancel()

    async def _reload_if_changed(self) -> None:
        try:
            if await asyncio.get_running_loop().run_in_executor(self._pool, self._files.find_change) is not None:
                await self.reload()
        except OSError as error:  # a reload would replace a generated certificate that is missing only for a moment
            self._files.warn_once(ConfigError(f"a TLS file can't be read: {error}"))
        except ConfigError as error:
            self._files.warn_once(error)

    def _try_read_digest(self) -> bytes:
        try:
            return self._files.read_digest()
        except OSError:  # loading reports the problem
            return b""

    def check_expiry(self) -> None:
        """Warn once a day of an expiry, and renew the generated certificate when it expires. Call this regularly."""
        if self.validity is None or _now() < self._next_check:
            return
        self._next_check = self._warn_of_expiry()
        if self._settings.tls_cert is None and self.validity[1] <= _now():
            self._renewal = asyncio.create_task(self._renew())

    async def _renew(self) -> None:
        try:
            await self.reload()
        except ConfigError as error:
            log.error("the TLS certificate was not renewed: %s", error)

    def _load(
        self, issued: IssuedCertificate | None
    ) -> tuple[TlsContext | None, tuple[dt.datetime, dt.datetime] | None]:
        context = server_context(self._settings, issued)
        if context is None:
            return None, None
        try:
            content = self._path.read_bytes() if issued is None else issued.certificate.encode()
            certificate = x509.load_pem_x509_certificate(content)
        except (OSError, ValueError) as error:
            # OpenSSL has accepted the file, and it reads more formats than this parser does.
            log.warning("cannot read the expiry date of the TLS certificate %s: %s", self._path, error)
            return context, None
        return context, (certificate.not_valid_before_utc, certificate.not_valid_after_utc)

    def _warn_of_expiry(self) -> dt.datetime:
        """Log a warning if the certificate has expired or will soon. Return the time of the next check."""
        now = _now()
        if self.validity is None:
            return now + _CHECK_INTERVAL
        not_after = self.validity[1]
        if not_after <= now:
            log.warning("the TLS certificate %s expired on %s: clients that verify it fail", self._path, not_after)
            return now + _CHECK_INTERVAL
        if not_after - now < _WARNING_PERIOD:
            log.warning("the TLS certificate %s expires on %s", self._path, not_after)
        return min(now + _CHECK_INTERVAL, not_after)
