"""A blob store on S3, GCS, Azure or a compatible service, using the obstore client.

A cluster claims its path in a bucket with a conditional write (create if absent). Some services that claim
compatibility ignore the condition, so it is tested at every start.
"""

from __future__ import annotations

import errno
import json
import secrets
from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Any
from urllib.parse import urlsplit

from aurora_mysql.errors import ConfigError
from aurora_mysql.storage.chunks.blob_store import ARCHIVE_PREFIX, BlobStore

#: Concurrent requests. They wait for the network and use little CPU.
CONCURRENCY = 8

#: Limits for retrying a request after transient failures.
RETRIES = 5
RETRY_TIMEOUT = timedelta(seconds=30)

_OWNER = "owner.json"
#: By default obstore uses bulk delete requests, which some services lack.
_NO_BULK_DELETE = {"disable_bulk_delete": True}


def open_bucket(url: str, settings: Mapping[str, str], *, allow_http: bool, label: str = "bucket") -> tuple[Any, Any]:
    """Return the obstore module and its store for the bucket of `url`. Empty `settings` are left out.

    Raises:
        ConfigError: obstore is not installed, or rejects the URL or a setting.
    """
    try:
        import obstore  # noqa: PLC0415
        from obstore import exceptions, store  # noqa: PLC0415
    except ImportError:
        raise ConfigError(f"{url} needs the package obstore: install aurora-mysql[objects]") from None
    parts = urlsplit(url)
    config: dict[str, Any] = {key: value for key, value in settings.items() if value}

    def open_store(extra: dict[str, Any]) -> Any:
        return store.from_url(
            f"{parts.scheme}://{parts.netloc}",
            config=(config | extra) or None,
            client_options={"allow_http": allow_http},
            retry_config={"max_retries": RETRIES, "retry_timeout": RETRY_TIMEOUT},
        )

    try:
        try:
            return obstore, open_store(_NO_BULK_DELETE if parts.scheme in ("s3", "s3a") else {})
        except exceptions.UnknownConfigurationKeyError:
            return obstore, open_store({})  # this obstore release lacks the setting
    except (exceptions.BaseError, ValueError, TypeError) as error:
        raise ConfigError(f"{label} {url}: {first_line(error)}") from None


class ObjectStore:
    """The objects under `url`, such as ``s3://bucket/path``. obstore reads credentials from the environment.

    Args:
        url: scheme, bucket and path, as obstore's ``from_url`` takes them.
        endpoint: overrides the vendor's default endpoint.
        region: the bucket's region; if empty, it comes from the environment.
        allow_http: allows an endpoint without TLS.
        credentials: obstore's settings, such as ``aws_access_key_id``, which override the environment.

    Raises:
        ConfigError: obstore is not installed, or rejects the URL or a setting.
    """

    concurrency = CONCURRENCY

    def __init__(
        self,
        url: str,
        *,
        endpoint: str = "",
        region: str = "",
        allow_http: bool = False,
        credentials: Mapping[str, str] | None = None,
    ) -> None:
        parts = urlsplit(url)
        settings = {"endpoint": endpoint, "region": region, **(credentials or {})}
        self._obstore, self._store = open_bucket(url, settings, allow_http=allow_http, label="chunk store")
        self._errors = self._obstore.exceptions
        self._url, self._bucket = url, (parts.scheme, parts.netloc, endpoint)
        self._path = parts.path.strip("/")

    def __str__(self) -> str:
        return self._url

    def _key(self, name: str) -> str:
        return f"{self._path}/{name}" if self._path else name

    def _to_os_error(self, action: str, name: str, error: Exception) -> OSError:
        return OSError(errno.EIO, f"{action} {self._url}/{name}: {first_line(error)}")

    def read(self, name: str) -> bytes | None:
        try:
            return bytes(self._obstore.get(self._store, self._key(name)).bytes())
        except FileNotFoundError:
            return None
        except self._errors.BaseError as error:
            raise self._to_os_error("reading", name, error) from error

    def has(self, name: str) -> bool:
        try:
            self._obstore.head(self._store, self._key(name))
        except FileNotFoundError:
            return False
        except self._errors.BaseError as error:
            raise self._to_os_error("looking for", name, error) from error
        return True

    def write(self, name: str, data: bytes) -> None:
        try:
            # One request for any size: an interrupted multipart upload would leave parts that no listing shows.
            self._obstore.put(self._store, self._key(name), data, use_multipart=False)
        except self._errors.BaseError as error:
            raise self._to_os_error("writing", name, error) from error

    def create(self, name: str, data: bytes) -> bool:
        """Store the object durably, or return False if it exists. Of callers with distinct `data`, one succeeds."""
        for _ in range(RETRIES):
            try:
                self._obstore.put(self._store, self._key(name), data, mode="create")
                return True
            except self._errors.AlreadyExistsError:
                # The object may be ours: the first attempt can have succeeded although it reported a failure.
                # Or there is none: S3 refuses a write that overlaps with another (409), which may fail too.
                if (existing := self.read(name)) is not None:
                    return existing == data
            except self._errors.BaseError as error:
                raise self._to_os_error("creating", name, error) from error
        raise OSError(errno.EIO, f"creating {self._url}/{name}: it keeps conflicting with other requests")

    def remove(self, name: str) -> None:
        try:
            self._obstore.delete(self._store, self._key(name))
        except FileNotFoundError:
            return
        except self._errors.BaseError as error:
            raise self._to_os_error("removing", name, error) from error

    def list_names(self, prefix: str, after: str = "") -> Iterator[str]:
        return (name for name, _ in self.list_sizes(prefix, after))

    def list_sizes(self, prefix: str, after: str = "") -> Iterator[tuple[str, int]]:
        """List the names under ``prefix/`` that follow `after`, each with its object's size in bytes."""
        skip, previous = len(self._path) + 1 if self._path else 0, after
        try:
            for batch in self._obstore.list(self._store, self._key(prefix), offset=self._key(after) if after else None):
                for name, size_bytes in ((entry["path"][skip:], entry["size"]) for entry in batch):
                    # The archive's readers depend on the order, which S3's directory buckets don't keep.
                    if prefix == ARCHIVE_PREFIX and name <= previous:
                        raise OSError(errno.ENOTSUP, f"{self._url} doesn't list objects in order")
                    previous = name
                    yield name, size_bytes
        except self._errors.BaseError as error:
            raise self._to_os_error("listing", prefix, error) from error

    def share(self, other: BlobStore, name: str) -> bool:
        if not isinstance(other, ObjectStore) or other._bucket != self._bucket:
            return False
        try:
            self._obstore.copy(self._store, other._key(name), self._key(name))
        except FileNotFoundError:
            return False
        except self._errors.BaseError as error:
            raise self._to_os_error("copying", name, error) from error
        return True

    def sync_shared(self, prefix: str) -> None:
        """Do nothing: acknowledged writes are already durable."""

    def claim(self, cluster_id: str) -> None:
        """Check that the service honours conditional writes, then claim this path for `cluster_id`.

        Raises:
            ConfigError: another cluster owns the path, or the service ignores conditions or is unreachable.
        """
        probe = f"probe-{secrets.token_hex(8)}"
        try:
            try:
                if not self.create(probe, b"1") or self.create(probe, b"2"):
                    raise ConfigError(f"{self._url} ignores conditional writes: it can't keep a cluster's chunks")
            finally:
                self.remove(probe)
            if self.create(_OWNER, json.dumps({"cluster_id": cluster_id}).encode()):
                return
            owner = self.read_owner()
        except (OSError, ValueError) as error:
            raise ConfigError(f"chunk store {self._url} can't be used: {error}") from None
        if owner != cluster_id:
            raise ConfigError(f"{self._url} belongs to cluster {owner}: give each cluster a path of its own")

    def read_owner(self) -> str | None:
        """Return the id of the cluster that has claimed this path, or None. Raises OSError or ValueError."""
        owner: str | None = json.loads(self.read(_OWNER) or b"{}").get("cluster_id")
        return owner


def first_line(error: Exception) -> str:
    return str(error).strip().partition("\n")[0]
