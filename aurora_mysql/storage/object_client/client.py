"""Configure obstore for one bucket, and again whenever its credentials file or its certificates change."""

from __future__ import annotations

import logging
import os
import re
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from types import ModuleType
from urllib.parse import urlsplit

from aurora_mysql.errors import ConfigError
from aurora_mysql.storage.object_client import tls_relay
from aurora_mysql.storage.object_client.credentials import parse_credentials
from aurora_mysql.storage.object_client.exact_listing import StoredObject, list_pages
from aurora_mysql.storage.object_client.failures import BucketError, is_failure, summarise, translating

log = logging.getLogger(__name__)

#: A request is retried this often after transient failures, which takes about a second.
RETRIES = 5
RETRY_TIMEOUT = timedelta(seconds=30)
#: With these settings, only `RETRY_TIMEOUT` ends the retries.
_LONG_RETRIES = {
    "max_retries": 1000,
    "backoff": {"init_backoff": timedelta(milliseconds=200), "max_backoff": timedelta(seconds=5), "base": 3},
}
_uses_long_retries = threading.Event()
_SMALL_REQUEST_RELOAD_S = 1.0

_SYNONYMS = {"endpoint_url": "endpoint", "token": "session_token"}
_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")
#: The configured buckets, by endpoint and name, that have demanded a checksum from this process.
_need_checksums: set[tuple[str, str]] = set()


@contextmanager
def use_long_retries() -> Iterator[None]:
    """Make the clients that this process creates in the block retry each request for all of `RETRY_TIMEOUT`.

    This is for a process with one long job, which a failed request would end. A cluster's processes must notice an
    outage quickly, and repeat their work themselves.
    """
    _uses_long_retries.set()
    try:
        yield
    finally:
        _uses_long_retries.clear()


@dataclass(frozen=True, slots=True)
class _Inputs:
    """The settings and the trusted certificates, as the files had them at one time."""

    settings: Mapping[str, str]
    ca_path: str
    pem: bytes


class BucketClient:
    """The obstore stores for the bucket of `url`. It is thread-safe, and makes no request by itself.

    Args:
        url: scheme and bucket, as obstore's ``from_url`` takes them. A path is ignored.
        settings: obstore's settings, which override the environment. Empty ones are left out.
        allow_http: allows an endpoint without TLS.
        credentials_file: a file with further settings.
        ca: a PEM file with certificates to trust beside the system's; for S3, the default is ``AWS_CA_BUNDLE``.
        label: what errors call the bucket.

    Raises:
        ConfigError: obstore is not installed, a file is unusable, or obstore rejects the URL or a setting.
    """

    def __init__(
        self,
        url: str,
        settings: Mapping[str, str],
        *,
        allow_http: bool,
        credentials_file: str = "",
        ca: str = "",
        label: str = "bucket",
    ) -> None:
        try:
            import obstore  # noqa: PLC0415
            import obstore.exceptions  # noqa: PLC0415
            import obstore.store  # noqa: PLC0415
        except ImportError:
            raise ConfigError(f"{url} needs the package obstore: install aurora-mysql[objects]") from None
        self.obstore: ModuleType = obstore
        parts = urlsplit(url)
        self._scheme, self._name, self._label = parts.scheme, parts.netloc, f"{label} {url}"
        self.is_s3 = parts.scheme in ("s3", "s3a")
        self._settings, self._allow_http, self._credentials_file, self._ca = settings, allow_http, credentials_file, ca
        self._identity = settings.get("endpoint", ""), parts.netloc
        self._retries = _LONG_RETRIES if _uses_long_retries.is_set() else {"max_retries": RETRIES}
        self._lock = threading.Lock()
        self._inputs, self._read_at_s = self._read_inputs(), time.monotonic()
        #: By whether they send checksums.
        self._stores = {False: self._open_store(self._inputs, has_checksums=False)}
        self._reload_error = ""

    @contextmanager
    def request(self, action: str, *, has_checksums: bool = False, is_small: bool = False) -> Iterator[object]:
        """Yield the current store for a call of obstore, and raise BucketError if that call fails.

        A request that `is_small` costs less than reading the files, so it notices their changes only after a second.
        """
        is_recent = is_small and time.monotonic() < self._read_at_s + _SMALL_REQUEST_RELOAD_S
        try:
            with translating(action):
                yield self._stores[False] if is_recent else self._find_store(has_checksums)
        except BucketError as error:
            if self._reload_error and not error.is_missing_object:
                error.strerror = f"{error.strerror}; {self._reload_error}"
            raise

    @property
    def needs_checksums(self) -> bool:
        """Whether writes carry a checksum. Object Lock demands one, but some compatible services refuse it."""
        return self._identity in _need_checksums

    def may_need_checksums(self, error: BucketError) -> bool:
        """Return True if a write without a checksum should be repeated with one. Services word this error freely."""
        return self.is_s3 and error.status == 400

    def keep_sending_checksums(self) -> None:
        _need_checksums.add(self._identity)

    def list_exactly(self, prefix: str, after: str, action: str) -> Iterator[list[StoredObject]]:
        """Yield pages of an S3 bucket's objects, including those that obstore can't list. Raises BucketError."""
        inputs = self._inputs
        return list_pages(self._name, _merge_environment(inputs.settings), inputs.pem, prefix, after, action)

    def _find_store(self, has_checksums: bool) -> object:
        with self._lock:
            self._read_at_s = time.monotonic()
            try:
                if (inputs := self._read_inputs()) != self._inputs:
                    self._stores, self._inputs = {False: self._open_store(inputs, has_checksums=False)}, inputs
                    log.info("%s: the credentials or certificates have changed", self._label)
                self._reload_error = ""
            except ConfigError as error:  # the file may be half written, and its last content still valid
                if str(error) != self._reload_error:
                    log.warning("%s; the previous content stays in use", error)
                self._reload_error = str(error)
            if has_checksums not in self._stores:
                self._stores[has_checksums] = self._open_store(self._inputs, has_checksums=has_checksums)
            return self._stores[has_checksums]

    def _read_inputs(self) -> _Inputs:
        """Read the files. Unlike a file's time, that reveals every change."""
        settings = dict(self._settings)
        if path := self._credentials_file:
            stored = parse_credentials(_read_file(path, "credentials file"), path)
            # obstore refuses a setting that is given under two of its names.
            replaced = {_shorten_name(name) for name, value in stored.items() if value}
            settings = {name: value for name, value in settings.items() if _shorten_name(name) not in replaced} | stored
        settings = {name: value for name, value in settings.items() if value}
        if ca_path := self._ca or settings.get("aws_ca_bundle", ""):
            pem = _read_certificates(ca_path)
        elif self.is_s3 and (ca_path := os.environ.get("AWS_CA_BUNDLE", "")):
            try:
                pem = _read_certificates(ca_path)
            except ConfigError as error:  # the variable may be meant for other programs, and the bucket not need it
                log.debug("AWS_CA_BUNDLE is ignored: %s", error)
                pem = b""
        else:
            pem = b""
        settings.pop("aws_ca_bundle", None)
        return _Inputs(settings, ca_path, pem)

    def _open_store(self, inputs: _Inputs, *, has_checksums: bool) -> object:
        config = dict(inputs.settings)
        options: dict[str, str | bool | bytes] = {"allow_http": self._allow_http}
        if inputs.pem:
            options["root_certificate"] = inputs.pem
        try:
            if self.is_s3:
                self._add_s3_settings(inputs, config, options, has_checksums)
            return self.obstore.store.from_url(
                f"{self._scheme}://{self._name}",
                config=config or None,
                client_options=options,
                retry_config={**self._retries, "retry_timeout": RETRY_TIMEOUT},
            )
        except BaseException as error:
            if not is_failure(error):
                raise
            raise ConfigError(f"{self._label}: {summarise(error)}") from None

    def _add_s3_settings(
        self, inputs: _Inputs, config: dict[str, str], options: dict[str, str | bool | bytes], has_checksums: bool
    ) -> None:
        effective = _merge_environment(inputs.settings)
        # By default obstore uses bulk delete requests, which some services lack.
        overrides = {"disable_bulk_delete": "true"}
        if has_checksums and "checksum_algorithm" not in effective:
            overrides["checksum_algorithm"] = "sha256"
        setting = "endpoint_url_s3" if "endpoint_url_s3" in effective else "endpoint"
        endpoint = urlsplit(effective.get(setting, ""))
        if endpoint.scheme == "https" and endpoint.hostname and tls_relay.needs_relay(inputs.pem, endpoint.hostname):
            proxy_url = tls_relay.open_relay(endpoint.hostname, endpoint.port or 443, inputs.ca_path, inputs.pem)
            options |= {"allow_http": True, "proxy_url": proxy_url}
            overrides[setting] = endpoint._replace(scheme="http").geturl()
        for name in [name for name in config if _shorten_name(name) in overrides]:
            del config[name]
        config |= {f"aws_{name}": value for name, value in overrides.items()}


def _shorten_name(name: str) -> str:
    name = name.lower().removeprefix("aws_")
    return _SYNONYMS.get(name, name)


def _merge_environment(settings: Mapping[str, str]) -> dict[str, str]:
    """Return the S3 settings that obstore uses, each under one name."""
    environment = {name: value for name, value in os.environ.items() if name.startswith("AWS_")}
    return {_shorten_name(name): value for name, value in (*environment.items(), *settings.items()) if value}


def _read_file(path: str, noun: str) -> bytes:
    try:
        return Path(path).read_bytes()
    except OSError as error:
        raise ConfigError(f"the {noun} {path} can't be read: {error.strerror}") from None


def _read_certificates(path: str) -> bytes:
    """Return the certificates of a PEM file, without the private key or the comments that it may also have."""
    certificates = _CERTIFICATE.findall(_read_file(path, "ca file"))
    if not certificates:
        raise ConfigError(f"the ca file {path} has no certificate in PEM format")
    return b"\n".join([*certificates, b""])
