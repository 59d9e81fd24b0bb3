"""Parse S3 URIs, and decide which objects SQL statements may use."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from urllib.parse import urlsplit

#: Aurora's form may name a region after "s3". Only the configured endpoint and region are ever used.
_URI = re.compile(
    r"s3(?:-[a-z0-9-]{1,32})?://([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])(?:/([^\x00-\x1f\x7f\\\ud800-\udfff]*))?"
)
_MAX_KEY_BYTES = 1000


@dataclass(frozen=True, slots=True)
class ObjectName:
    """A bucket, and the key of an object or the beginning of keys."""

    bucket: str
    key: str

    def __str__(self) -> str:
        return f"s3://{self.bucket}/{self.key}"

    def with_suffix(self, suffix: str) -> ObjectName:
        return ObjectName(self.bucket, self.key + suffix)


def try_parse_uri(uri: str) -> ObjectName | None:
    """Return the name in an S3 URI, or None if it is invalid or an HTTP client could resolve it to another path."""
    match = _URI.fullmatch(uri)
    if match is None:
        return None
    key = match[2] or ""
    segments = key.split("/")
    if len(key.encode()) > _MAX_KEY_BYTES or "" in segments[:-1] or {".", ".."} & set(segments):
        return None
    return ObjectName(match[1], key)


def is_in_bucket(name: ObjectName, urls: Iterable[str]) -> bool:
    """Return True if `name` is in the bucket of one of the `urls`, whatever their paths."""
    return any(name.bucket == urlsplit(url).hostname for url in urls)


@dataclass(frozen=True, slots=True)
class BucketAccess:
    """The operator's settings for S3 in SQL. Without `locations`, the statements are disabled.

    Attributes:
        may_load, may_export: False if the cluster belongs to the API, and has no IAM role for that statement.
        locations: the URIs of the buckets and folders that statements may use.
        backup_url: the cluster's chunk store. Its whole bucket is refused, since clones may have their chunks there.
        access_key_id, secret_key_file: the credentials; without them, they come from the environment.
        ca: a PEM file with certificates to trust beside the system's.
    """

    locations: tuple[str, ...] = ()
    may_load: bool = field(default=True, kw_only=True)
    may_export: bool = field(default=True, kw_only=True)
    endpoint: str = ""
    region: str = ""
    allow_http: bool = False
    access_key_id: str = ""
    secret_key_file: str = field(default="", repr=False)
    backup_url: str = ""
    ca: str = ""

    def allows(self, name: ObjectName) -> bool:
        """Return True if statements may use the object `name`, and all objects whose keys begin like it."""
        if is_in_bucket(name, [self.backup_url]):
            return False
        folders = [folder for folder in map(try_parse_uri, self.locations) if folder is not None]
        return any(
            name.bucket == folder.bucket and (not folder.key or name.key.startswith(folder.key.rstrip("/") + "/"))
            for folder in folders
        )
