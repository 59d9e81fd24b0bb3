"""TLS and RSA key material, and a TLS channel that works on in-memory buffers.

asyncio's start_tls is not usable here: a client sends its ClientHello right after the TLS request, often in the same
segment, and bytes that the unencrypted protocol has received cannot be pushed back into a transport.

A connection uses rustls where possible, because the core's threads can use that without the GIL. OpenSSL serves the
remaining keys, settings and clients.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime
import fcntl
import ipaddress
import logging
import os
import socket
import ssl
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
from cryptography.x509.oid import NameOID

from aurora_mysql.core import _native
from aurora_mysql.errors import ConfigError
from aurora_mysql.session.client_hello import measure_first_record, requests_small_records
from aurora_mysql.session.settings import IssuedCertificate, ServerOptions
from aurora_mysql.sql.context.variables.tls_policy import TLS_1_2, TLS_1_3, TlsPolicy
from aurora_mysql.util.durable_files import write_durably
from aurora_mysql.util.memory_files import create_memory_file

log = logging.getLogger(__name__)

#: The generated private key with its certificate, and the certificate alone for distribution to clients.
CERTIFICATE_FILE = "server.pem"
PUBLIC_CERTIFICATE_FILE = "server-cert.pem"
LOGIN_KEY_FILE = "login-key.pem"
_VALIDITY = datetime.timedelta(days=3650)
_READ_BYTES = 256 * 1024


@dataclass(frozen=True, slots=True)
class TlsContext:
    """Holds the same configuration for both TLS libraries. `native` is None if rustls doesn't support it."""

    openssl: ssl.SSLContext
    native: _native.TlsConfig | None
    #: OpenSSL's name, protocol version and key size for each cipher suite, by IANA number.
    ciphers: dict[int, tuple[str, str, int]]
    #: Returns `native` for a list of cipher suites.
    build_native: Callable[[Sequence[int]], _native.TlsConfig] | None = field(default=None, repr=False)
    policy: TlsPolicy = field(default_factory=TlsPolicy)

    def restrict(self, policy: TlsPolicy) -> TlsContext:
        """Return the context for another policy, without reading a file. It takes over `openssl`, and changes it."""
        if policy == self.policy:
            return self
        names = [name for name, version, _ in self.ciphers.values() if version != TLS_1_3]
        names = [name for name in policy.ciphers or names if name in names and policy.allows(TLS_1_2, name)]
        suites = [
            number
            for number, (name, version, _) in self.ciphers.items()
            if version == TLS_1_3 and policy.allows(version, name)
        ]
        self.openssl.minimum_version = ssl.TLSVersion.TLSv1_2 if names else ssl.TLSVersion.TLSv1_3
        self.openssl.maximum_version = ssl.TLSVersion.TLSv1_3 if suites else ssl.TLSVersion.TLSv1_2
        if names:
            self.openssl.set_ciphers(":".join(names))
        native = self.build_native(suites) if suites and self.build_native is not None else None
        return replace(self, native=native, policy=policy)


def server_context(settings: ServerOptions, issued: IssuedCertificate | None = None) -> TlsContext | None:
    """Return the TLS context with the configured, else the issued, else the generated certificate, or None without TLS.

    Raises:
        ConfigError: the files cannot be used.
    """
    if not settings.tls:
        return None
    if settings.tls_cert is not None:
        return _load_context(settings, settings.tls_cert, None)
    if issued is None:
        generated = _ensure_certificate(settings.data_dir, settings.secrets_key, settings.tls_addresses)
        return _load_context(settings, generated, settings.secrets_key)
    try:
        # Python's ssl module reads keys only from files, and a container may have no directory for temporary ones.
        key = serialization.load_pem_private_key(issued.key.encode(), None)
        with os.fdopen(create_memory_file("issued-certificate"), "wb", buffering=0) as file:
            file.write(encode_private_key(key, None) + issued.certificate.encode())
            return _load_context(settings, Path(f"/proc/self/fd/{file.fileno()}"), None)
    except (OSError, ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise ConfigError(f"the TLS certificate from the manager can't be used: {error}") from error


def _load_context(settings: ServerOptions, certificate: Path, password: bytes | None) -> TlsContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.set_alpn_protocols([])
    try:
        context.load_cert_chain(certificate, settings.tls_key, password)
        if settings.tls_ca is not None:
            context.load_verify_locations(settings.tls_ca)
            context.verify_mode = ssl.CERT_OPTIONAL
    except (OSError, ssl.SSLError) as exc:
        raise ConfigError(f"TLS certificate or key can't be used ({certificate}): {exc}") from exc
    ciphers = {c["id"] & 0xFFFF: (c["name"], c["protocol"], c["strength_bits"]) for c in context.get_ciphers()}
    if settings.tls_ca is not None:
        # A client's certificate arrives too late to change the library, and rustls rejects some, such as X.509 v1.
        log.info("TLS connections use OpenSSL, which is slower, because client certificates are verified")
        return TlsContext(context, None, ciphers)
    return _add_native(TlsContext(context, None, ciphers), certificate, settings.tls_key or certificate, password)


def _add_native(context: TlsContext, certificate_file: Path, key_file: Path, password: bytes | None) -> TlsContext:
    der = serialization.Encoding.DER
    try:
        chain = x509.load_pem_x509_certificates(certificate_file.read_bytes())
        key = serialization.load_pem_private_key(key_file.read_bytes(), password)
        build = partial(
            _native.TlsConfig,
            [certificate.public_bytes(der) for certificate in chain],
            key.private_bytes(der, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()),
        )
        return replace(context, native=build(list(context.ciphers)), build_native=build)
    except (OSError, ValueError, TypeError, UnsupportedAlgorithm, x509.InvalidVersion, _native.TlsError) as error:
        log.info("TLS connections use OpenSSL, which is slower, for the certificate %s: %s", certificate_file, error)
        return context


def _ensure_certificate(data_dir: Path, password: bytes | None, addresses: Sequence[str]) -> Path:
    """Return the file of the generated key and certificate, after creating it or replacing it if it has expired.

    It is not replaced earlier, because clients that trust it would reject its successor.
    """
    path = ensure_secret_file(data_dir / CERTIFICATE_FILE, lambda: _generate_self_signed(password, addresses))
    try:
        with path.open("rb") as lock:
            # The instances share the file. One that waited for the lock reads the new file through the path.
            fcntl.flock(lock, fcntl.LOCK_EX)
            certificate = x509.load_pem_x509_certificate(path.read_bytes())
            if certificate.not_valid_after_utc <= datetime.datetime.now(datetime.UTC):
                renewed = _generate_self_signed(password, addresses)
                write_durably(path, renewed, mode=0o600)
                certificate = x509.load_pem_x509_certificate(renewed)
                log.warning("renewed the expired TLS certificate: give clients the new %s", PUBLIC_CERTIFICATE_FILE)
            public, content = data_dir / PUBLIC_CERTIFICATE_FILE, certificate.public_bytes(serialization.Encoding.PEM)
            if not public.is_file() or public.read_bytes() != content:
                write_durably(public, content, mode=0o644)
    except (OSError, ValueError) as error:
        # A full disk must not stop the instance. If the file is unusable, loading it reports that.
        log.warning("cannot renew or export the TLS certificate %s: %s", path, error)
    return path


def ensure_secret_file(path: Path, make: Callable[[], bytes]) -> Path:
    """Create `path` with mode 0600 if it is missing, and return it. Instances that race end up with the same file.

    Raises:
        ConfigError: the directory is not writable.
    """
    if path.exists():
        return path
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with _lock_directory(path.parent):
            if not path.exists():
                with contextlib.suppress(FileExistsError):  # another instance won the race; use its file
                    write_durably(path, make(), mode=0o600, replace=False)
    except OSError as exc:
        raise ConfigError(f"key file can't be written: {path}: {exc}") from exc
    return path


@contextlib.contextmanager
def _lock_directory(directory: Path) -> Iterator[None]:
    """Let only one instance of a new cluster generate a key, because generating an RSA key is slow."""
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        with contextlib.suppress(OSError):  # NFS can't lock a directory, and the lock only saves time
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def encode_private_key(key: PrivateKeyTypes, password: bytes | None) -> bytes:
    protection: serialization.KeySerializationEncryption = serialization.NoEncryption()
    if password is not None:
        protection = serialization.BestAvailableEncryption(password)
    return key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, protection)


def _generate_self_signed(password: bytes | None, addresses: Sequence[str] = ()) -> bytes:
    """Return a new key and certificate as PEM. An EC handshake costs the event loop a tenth of an RSA one."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "aurora-mysql auto-generated certificate")])
    now = datetime.datetime.now(datetime.UTC)
    alternatives: list[x509.GeneralName] = [
        x509.DNSName("localhost"),
        *(x509.IPAddress(ipaddress.ip_address(host)) for host in dict.fromkeys(("127.0.0.1", "::1", *addresses))),
    ]
    hostname = socket.gethostname()
    if hostname and hostname.isascii() and hostname != "localhost":
        alternatives.append(x509.DNSName(hostname))
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + _VALIDITY)
        .add_extension(x509.SubjectAlternativeName(alternatives), critical=False)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(key, hashes.SHA256())
    )
    return encode_private_key(key, password) + certificate.public_bytes(serialization.Encoding.PEM)


_PADDING = padding.OAEP(padding.MGF1(hashes.SHA1()), hashes.SHA1(), None)


class LoginKey:
    """The RSA key with which clients without TLS encrypt their password for caching_sha2_password."""

    def __init__(self, data_dir: Path, password: bytes | None = None) -> None:
        path = ensure_secret_file(
            data_dir / LOGIN_KEY_FILE,
            lambda: encode_private_key(rsa.generate_private_key(public_exponent=65537, key_size=2048), password),
        )
        try:
            # OpenSSL's test of the primes is slow, and `_passes_round_trip` finds a damaged key too.
            key = serialization.load_pem_private_key(path.read_bytes(), password, unsafe_skip_rsa_key_validation=True)
        except (OSError, ValueError, TypeError, UnsupportedAlgorithm) as exc:
            raise ConfigError(f"login key can't be read: {path}: {exc}") from exc
        if not isinstance(key, rsa.RSAPrivateKey):
            raise ConfigError(f"login key is not an RSA key: {path}")
        self._key = key
        if not self._passes_round_trip():
            raise ConfigError(f"login key is damaged: {path}")
        self.public_pem = key.public_key().public_bytes(
            serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
        )

    def _passes_round_trip(self) -> bool:
        """Return whether the key decrypts what it has encrypted."""
        try:
            return self.decrypt(self.encrypt(b"trial")) == b"trial"
        except ValueError:  # OpenSSL refuses the public numbers
            return False

    def encrypt(self, data: bytes) -> bytes:
        """Encrypt `data` with the public key, as a client does."""
        return self._key.public_key().encrypt(data, _PADDING)

    def decrypt(self, data: bytes) -> bytes | None:
        """Return the plaintext, or None if `data` was not encrypted for this key."""
        try:
            return self._key.decrypt(data, _PADDING)
        except ValueError:
            return None


def _build_error(reason: str) -> ssl.SSLError:
    error = ssl.SSLError(ssl.SSL_ERROR_SSL, reason)
    error.reason = reason
    return error


class _OpenSslSession:
    """Adapts OpenSSL to the interface of `_native.TlsSession`."""

    __slots__ = ("_incoming", "_object", "_outgoing", "is_established")

    def __init__(self, context: ssl.SSLContext) -> None:
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._object = context.wrap_bio(self._incoming, self._outgoing, server_side=True)
        self.is_established = False

    def decrypt(self, ciphertext: bytes) -> bytes:
        self._incoming.write(ciphertext)
        plaintext: list[bytes] = []
        with contextlib.suppress(ssl.SSLWantReadError):  # all complete records have been read
            if not self.is_established:
                self._object.do_handshake()
                self.is_established = True
            while chunk := self._object.read(_READ_BYTES):
                plaintext.append(chunk)
        return b"".join(plaintext)

    def encrypt(self, plaintext: bytes) -> bytes:
        if plaintext:
            self._object.write(plaintext)
        return self._outgoing.read()

    def close(self) -> None:
        with contextlib.suppress(ssl.SSLError, ValueError):  # the client's own alert is not awaited
            self._object.unwrap()

    @property
    def cipher(self) -> tuple[str, str, int] | None:
        return self._object.cipher()

    @property
    def version(self) -> str | None:
        return self._object.version()


class TlsChannel:
    """Holds the TLS state of one connection, without socket I/O. The client's first record selects the library."""

    __slots__ = ("__weakref__", "_context", "_hello", "_session", "established", "native", "waiting")

    def __init__(self, context: TlsContext) -> None:
        self._context = context
        self._hello = b""
        self._session: _native.TlsSession | _OpenSslSession | None = None
        #: The session, if the core's threads can use it too.
        self.native: _native.TlsSession | None = None
        self.established = False
        #: Number of received chunks queued in :class:`HandshakeLimiter`.
        self.waiting = 0

    def feed(self, data: bytes) -> bytes:
        """Decrypt bytes from the socket. Afterwards :meth:`pending` may have bytes to send.

        Raises:
            ssl.SSLError: the client violated the protocol or the policy, or ended the TLS session.
        """
        if self._session is None:
            self._hello += data
            size = measure_first_record(self._hello)
            if size is None:
                return b""
            self.native = self._accept_natively(self._hello[:size])
            self._session = self.native or _OpenSslSession(self._context.openssl)
            data = self._hello if self.native is None else self._hello[size:]
            self._hello = b""
        try:
            plaintext = self._session.decrypt(data)
        except _native.TlsError as error:
            raise _build_error(str(error)) from error
        if not self.established and self._session.is_established:
            # Python can't limit OpenSSL's suites for TLS 1.3, and a resumed session keeps its old cipher.
            version, cipher = self.version or "", self.cipher[0] if self.cipher else ""
            if not self._context.policy.allows(version, cipher):
                self._session.close()
                raise _build_error(f"the parameter group doesn't allow {version} with {cipher}")
            self.established = True
        return plaintext

    def _accept_natively(self, record: bytes) -> _native.TlsSession | None:
        # rustls would ignore a request for small records, and overflow the client's buffer.
        if self._context.native is None or requests_small_records(record):
            return None
        try:
            return self._context.native.accept(record)
        except _native.TlsError as error:
            log.debug("a TLS connection uses OpenSSL: %s", error)
            return None

    def encrypt(self, data: bytes | bytearray) -> bytes:
        assert self._session is not None, "data is sent only after the handshake"
        return self._session.encrypt(bytes(data))

    def pending(self) -> bytes:
        """Return the handshake and alert bytes that are waiting to be sent."""
        return b"" if self._session is None else self._session.encrypt(b"")

    def close_notify(self) -> bytes:
        """Return the close_notify alert, if one can be produced."""
        if self._session is not None:
            self._session.close()
        return self.pending()

    @property
    def cipher(self) -> tuple[str, str, int] | None:
        if isinstance(self._session, _native.TlsSession):
            return self._context.ciphers[self._session.cipher_suite]
        return None if self._session is None else self._session.cipher

    @property
    def version(self) -> str | None:
        return None if self._session is None else self._session.version


class HandshakeLimiter:
    """Allows one TLS handshake step per event loop iteration. A step takes up to a few milliseconds. After a failover,
    hundreds of reconnecting clients would stall all sessions."""

    def __init__(self) -> None:
        self._deferred: deque[tuple[TlsChannel, bytes, Callable[[bytes], None]]] = deque()
        self._slot_taken = False
        self._current: TlsChannel | None = None

    def defer(self, channel: TlsChannel, data: bytes, receive: Callable[[bytes], None]) -> bool:
        """Return True if this iteration's slot is taken. `receive` is then called with `data` in a later iteration."""
        if channel is self._current:
            return False
        if self._slot_taken:
            channel.waiting += 1
            self._deferred.append((channel, data, receive))
            return True
        self._slot_taken = True
        asyncio.get_running_loop().call_soon(self._next)
        return False

    def _next(self) -> None:
        if not self._deferred:
            self._slot_taken = False
            return
        asyncio.get_running_loop().call_soon(self._next)
        self._current, data, receive = self._deferred.popleft()
        self._current.waiting -= 1
        try:
            receive(data)
        finally:
            self._current = None
