"""A blob store on S3, GCS, Azure or a compatible service, using the obstore client.

A cluster claims its path in a bucket with a conditional write (create if absent). Some services that claim
compatibility ignore the condition, so it is tested at every start.
An operator can waive it, since no other write has a condition.
"""

from __future__ import annotations

import errno
import json
import logging
import secrets
from collections.abc import Iterator, Mapping
from http import HTTPStatus
from urllib.parse import urlsplit

from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.storage.chunks.blob_store import ARCHIVE_PREFIX, BlobStore
from aurora_mysql.storage.object_client.client import RETRIES, BucketClient
from aurora_mysql.storage.object_client.exact_listing import is_addressable
from aurora_mysql.storage.object_client.failures import BucketError, build_error

log = logging.getLogger(__name__)

#: Concurrent requests. They wait for the network and use little CPU.
CONCURRENCY = 8

_OWNER = "owner.json"
_WAIVER_ADVICE = (
    "if no other cluster will be given this path, set [chunk_store] conditional_writes = false, or pass"
    " --no-conditional-writes to `bucket move`"
)


class ClaimUnansweredError(ConfigError):
    """A request for the claim has failed, so the path's owner is unknown."""


class ObjectStore:
    """The objects under `url`, such as ``s3://bucket/path``. obstore reads credentials from the environment.

    A request that fails raises :class:`BucketError`. A missing bucket is such a failure, and not a missing object.

    Args:
        url: scheme, bucket and path, as obstore's ``from_url`` takes them.
        endpoint: overrides the vendor's default endpoint.
        region: the bucket's region; if empty, it comes from the environment.
        allow_http: allows an endpoint without TLS.
        credentials: obstore's settings, such as ``aws_access_key_id``, which override the environment.
        credentials_file: a file with such settings.
        ca: a PEM file with further certificates to trust. Both files are read again when they change.
        conditional_writes: if False, two clusters that claim the path at the same time may both succeed.

    Attributes:
        read_failure: why the last failed read or listing failed; empty if none has.

    Raises:
        ConfigError: a file is unusable, or obstore is not installed or rejects the URL or a setting.
    """

    concurrency = CONCURRENCY
    _conditional_writes = True
    _has_checked_owner = False

    def __init__(
        self,
        url: str,
        *,
        endpoint: str = "",
        region: str = "",
        allow_http: bool = False,
        credentials: Mapping[str, str] | None = None,
        credentials_file: str = "",
        ca: str = "",
        conditional_writes: bool = True,
    ) -> None:
        self._conditional_writes = conditional_writes
        parts = urlsplit(url)
        settings = {"endpoint": endpoint, "region": region, **(credentials or {})}
        self._client = BucketClient(
            url, settings, allow_http=allow_http, credentials_file=credentials_file, ca=ca, label="chunk store"
        )
        self._obstore = self._client.obstore
        self._errors = self._obstore.exceptions
        self._has_reported_key = False
        self.read_failure = ""
        self._url, self._bucket = url, (parts.scheme, parts.netloc, endpoint)
        self._path = parts.path.strip("/")

    def __str__(self) -> str:
        return self._url

    def _key(self, name: str) -> str:
        return f"{self._path}/{name}" if self._path else name

    def _describe(self, verb: str, name: str) -> str:
        return f"{verb} {self._url}/{name}"

    def read(self, name: str) -> bytes | None:
        try:
            with self._client.request(self._describe("reading", name)) as store:
                return bytes(self._obstore.get(store, self._key(name)).bytes())
        except BucketError as error:
            if error.is_missing_object:
                return None
            self.read_failure = str(error)
            raise

    def read_range(self, name: str, offset: int, size_bytes: int) -> bytes | None:
        try:
            with self._client.request(self._describe("reading", name), is_small=True) as store:
                return bytes(self._obstore.get_range(store, self._key(name), start=offset, length=size_bytes))
        except BucketError as error:
            if error.is_missing_object:
                return None
            if error.status == HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:
                return b""
            self.read_failure = str(error)
            raise

    def has(self, name: str) -> bool:
        """Return False in a missing bucket too: the response to HEAD has no body that could tell the two apart."""
        try:
            with self._client.request(self._describe("looking for", name)) as store:
                self._obstore.head(store, self._key(name))
        except BucketError as error:
            if not error.is_missing_object:
                self.read_failure = str(error)
                raise
            return False
        return True

    def write(self, name: str, data: bytes) -> None:
        self._put(self._describe("writing", name), name, data, "overwrite")

    def create(self, name: str, data: bytes) -> bool:
        """Store the object durably, or return False if it exists. Of callers with distinct `data`, one succeeds."""
        action = self._describe("creating", name)
        for _ in range(RETRIES):
            try:
                self._put(action, name, data, "create")
                return True
            except BucketError as error:
                if not isinstance(error.__cause__, self._errors.AlreadyExistsError):
                    raise
            # The object may be ours: the first attempt can have succeeded although it reported a failure.
            # Or there is none: S3 refuses a write that overlaps with another (409), which may fail too.
            if (existing := self.read(name)) is not None:
                return existing == data
        raise build_error("repeated conflicts with other requests", action)

    def _put(self, action: str, name: str, data: bytes, mode: str) -> None:
        def put(has_checksums: bool) -> None:
            with self._client.request(action, has_checksums=has_checksums) as store:
                # One request for any size: an interrupted multipart upload would leave parts that no listing shows.
                self._obstore.put(store, self._key(name), data, mode=mode, use_multipart=False)

        has_checksums = self._client.needs_checksums
        try:
            put(has_checksums)
        except BucketError as error:
            if has_checksums or not self._client.may_need_checksums(error):
                raise
            put(True)
            self._client.keep_sending_checksums()

    def remove(self, name: str) -> None:
        """Remove the object if it exists. A bucket with versions or Object Lock only hides it, and keeps its bytes."""
        try:
            with self._client.request(self._describe("removing", name)) as store:
                self._obstore.delete(store, self._key(name))
        except BucketError as error:
            if not error.is_missing_object:
                raise

    def list_names(self, prefix: str, after: str = "") -> Iterator[str]:
        return (name for name, _ in self.list_sizes(prefix, after))

    def list_sizes(self, prefix: str, after: str = "") -> Iterator[tuple[str, int]]:
        """List the names under ``prefix/`` that follow `after`, each with its object's size in bytes.

        Keys that no method here could address, such as ``a//b``, belong to someone else and are left out.
        """
        action, previous = self._describe("listing", prefix), after
        folder, skip = self._key(f"{prefix}/" if prefix else ""), len(self._key(""))
        for key, size_bytes in self._list_keys(folder, self._key(after) if after else "", action):
            name = key[skip:]
            if name > previous:
                previous = name
            elif prefix == ARCHIVE_PREFIX:
                if not size_bytes:
                    continue  # a folder's marker, which is out of order because obstore drops its final slash
                # The archive's readers depend on the order, which S3's directory buckets don't keep.
                raise OSError(errno.ENOTSUP, f"{self._url} doesn't list objects in order")
            yield name, size_bytes

    def _list_keys(self, folder: str, after: str, action: str) -> Iterator[tuple[str, int]]:
        try:
            with self._client.request(action) as store:
                for batch in self._obstore.list(store, folder.removesuffix("/"), offset=after or None):
                    for entry in batch:
                        if entry["path"].startswith(folder):  # unlike the folder's own marker
                            after = max(after, entry["path"])
                            yield entry["path"], entry["size"]
            return
        except BucketError as error:
            if not (error.is_invalid_key and self._client.is_s3):
                self.read_failure = str(error)
                raise
        try:
            yield from self._list_keys_exactly(folder, after, action)
        except BucketError as error:
            self.read_failure = str(error)
            raise

    def _list_keys_exactly(self, folder: str, after: str, action: str) -> Iterator[tuple[str, int]]:
        for page in self._client.list_exactly(folder, after, action):
            for stored in page:
                if is_addressable(stored.key):
                    yield stored.key, stored.size_bytes
                elif stored.size_bytes and not self._has_reported_key:
                    self._has_reported_key = True
                    log.warning("%s has an object that no cluster has written, which is ignored: %r", self, stored.key)

    def share(self, other: BlobStore, name: str) -> bool:
        if not isinstance(other, ObjectStore) or other._bucket != self._bucket:
            return False
        try:
            with self._client.request(self._describe("copying", name)) as store:
                self._obstore.copy(store, other._key(name), self._key(name))
        except BucketError as error:
            if error.is_missing_object:
                return False
            raise
        return True

    def sync_shared(self, prefix: str) -> None:
        """Do nothing: acknowledged writes are already durable."""

    def claim(self, cluster_id: str) -> None:
        """Check that the service accepts writes and honours their conditions, then claim this path for `cluster_id`.

        Raises:
            ConfigError: another cluster owns the path, or the service has no conditional writes.
            ClaimUnansweredError: the service is unreachable, or refuses a request.
        """
        claim, probe = json.dumps({"cluster_id": cluster_id}).encode(), f"probe-{secrets.token_hex(8)}"
        try:
            if self._conditional_writes:
                self._check_conditions(probe)
                if self.create(_OWNER, claim):
                    return
            else:
                self.write(probe, b"1")
                self.remove(probe)
                if self.read(_OWNER) is None:
                    self.write(_OWNER, claim)
            owner = self.read_owner()
        except ValueError as error:
            raise ConfigError(f"the chunk store can't be used: {self._url}/{_OWNER} is damaged: {error}") from None
        except OSError as error:
            raise ClaimUnansweredError(f"the chunk store can't be used: {error}") from None
        if owner != cluster_id:
            raise ConfigError(f"{self._url} belongs to cluster {owner}: give each cluster a path of its own")

    def _check_conditions(self, probe: str) -> None:
        try:
            is_created = self.create(probe, b"1")  # if this fails, a removal would only hide the cause
        except BucketError as error:
            if error.status != HTTPStatus.NOT_IMPLEMENTED and "NotImplemented" not in str(error):
                raise
            raise ConfigError(f"{self._url} rejects conditional writes: {_WAIVER_ADVICE}") from None
        try:
            if not is_created or self.create(probe, b"2"):
                raise ConfigError(f"{self._url} ignores conditional writes: {_WAIVER_ADVICE}")
        finally:
            self.remove(probe)

    def check_owner(self, cluster_id: str) -> None:
        """Raise StorageError if another cluster has claimed this path, or OSError if that can't be read.

        A machine may have started without a claim. One check suffices, since the writer reports later changes.
        """
        if not self._has_checked_owner:
            try:
                owner = self.read_owner()
            except ValueError as error:
                raise StorageError(f"{self._url}/{_OWNER} is damaged: {error}") from None
            if owner not in (None, cluster_id):
                raise StorageError(f"the bucket's path belongs to the cluster {owner}")
            self._has_checked_owner = True

    def read_owner(self) -> str | None:
        """Return the id of the cluster that has claimed this path, or None. Raises OSError or ValueError."""
        owner: str | None = json.loads(self.read(_OWNER) or b"{}").get("cluster_id")
        return owner
