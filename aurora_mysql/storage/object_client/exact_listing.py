"""List an S3 bucket with botocore, for keys that obstore can't represent.

One key with an empty segment, a dot segment or a control character makes obstore fail the whole page of 1000 keys.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass
from typing import Any

from aurora_mysql.storage.object_client.failures import build_error, build_response_error, summarise
from aurora_mysql.util.aws_environment import extend_default_authorities

_TIMEOUT_S, _ATTEMPTS = 30, 3
_TRUE = ("1", "true", "on", "yes", "y")


@dataclass(frozen=True, slots=True)
class StoredObject:
    """One version of an object."""

    key: str
    size_bytes: int
    etag: str | None


def is_addressable(key: str) -> bool:
    """Return True if obstore can read and remove the object `key`."""
    return not ({"", ".", ".."} & set(key.split("/")) or any(char < " " or char == "\x7f" for char in key))


def list_pages(
    bucket: str, settings: Mapping[str, str], pem: bytes, prefix: str, after: str, action: str
) -> Iterator[list[StoredObject]]:
    """Yield the objects whose keys begin with `prefix` and follow `after`. Raises BucketError.

    `settings` are obstore's, under their short names, and `pem` has further certificates to trust.
    """
    # botocore takes long to import, and few buckets need it.
    from botocore.exceptions import BotoCoreError, ClientError  # noqa: PLC0415

    request = {"Bucket": bucket, "Prefix": prefix} | ({"StartAfter": after} if after else {})
    if settings.get("request_payer", "").lower() in (*_TRUE, "requester"):
        request["RequestPayer"] = "requester"
    try:
        with closing(_create_client(bucket, settings, pem)) as client:
            for page in client.get_paginator("list_objects_v2").paginate(**request):
                yield [StoredObject(item["Key"], item["Size"], item.get("ETag")) for item in page.get("Contents", ())]
    except ClientError as error:
        status, details = error.response["ResponseMetadata"]["HTTPStatusCode"], error.response.get("Error", {})
        raise build_response_error(status, details.get("Code", ""), details.get("Message", ""), action) from error
    except BotoCoreError as error:
        raise build_error(type(error).__name__, action) from error  # its text repeats the URL
    except Exception as error:  # such as a response that can't be parsed
        raise build_error(summarise(error), action) from error


def _create_client(bucket: str, settings: Mapping[str, str], pem: bytes) -> Any:
    import botocore.session  # noqa: PLC0415
    from botocore.config import Config  # noqa: PLC0415

    # obstore reads no profile, and both clients must have the same identity.
    no_file = (None, None, os.devnull, None)
    session = botocore.session.Session({"profile": (None,) * 4, "config_file": no_file, "credentials_file": no_file})
    endpoint = settings.get("endpoint_url_s3") or settings.get("endpoint")
    is_virtual = settings.get("virtual_hosted_style_request", "").lower() in _TRUE
    if endpoint and is_virtual:
        endpoint = endpoint.replace(f"://{bucket}.", "://", 1)  # botocore adds the bucket's name itself
    config = Config(
        connect_timeout=_TIMEOUT_S,
        read_timeout=_TIMEOUT_S,
        retries={"total_max_attempts": _ATTEMPTS, "mode": "standard"},
        s3={"addressing_style": "virtual" if is_virtual else "path"},
        signature_version=botocore.UNSIGNED if settings.get("skip_signature", "").lower() in _TRUE else "s3v4",
        ignore_configured_endpoint_urls=True,
    )
    return session.create_client(
        "s3",
        region_name=settings.get("region") or settings.get("default_region") or "us-east-1",
        endpoint_url=endpoint,
        verify=extend_default_authorities(pem),
        aws_access_key_id=settings.get("access_key_id"),
        aws_secret_access_key=settings.get("secret_access_key"),
        aws_session_token=settings.get("session_token"),
        config=config,
    )
