"""Keep the variables that `aurora-mysql env` exports away from our own clients for S3, KMS and CloudWatch.

They point every AWS client at the manager, which offers none of these services to a cluster. `env` therefore exports a
record of what it has set and replaced, and each command first undoes those changes in its own environment.
"""

from __future__ import annotations

import functools
import os
from collections.abc import Mapping, MutableMapping
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote, unquote

from aurora_mysql.util.memory_files import create_memory_file

RECORD_VARIABLE = "AURORA_MANAGER_EXPORTS"
_KEY_ID, _SECRET = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
#: The record has the earlier values of these variables. It never has a secret, so an earlier access key is lost.
_RESTORED = ("AWS_ENDPOINT_URL", "AWS_DEFAULT_REGION", "AWS_REGION")


def format_record(exported: Mapping[str, str], earlier: Mapping[str, str]) -> str:
    """Return the value of `RECORD_VARIABLE`, in characters that a shell needs no quotes for."""
    values = [exported[_KEY_ID], *(value for name in _RESTORED for value in (exported[name], earlier.get(name, "")))]
    return ",".join(quote(value, safe=":/") for value in values)


def undo_exports(environment: MutableMapping[str, str]) -> None:
    """Remove or restore the variables that still have the manager's values. Those that the user has set since stay."""
    key_id, *values = map(unquote, environment.get(RECORD_VARIABLE, "").split(","))
    if len(values) != 2 * len(_RESTORED):
        return
    if environment.get(_KEY_ID) == key_id:
        del environment[_KEY_ID]
        environment.pop(_SECRET, None)
    for name, exported, earlier in zip(_RESTORED, values[::2], values[1::2], strict=True):
        if environment.get(name) == exported:
            del environment[name]
            environment.update({name: earlier} if earlier else {})


def explain_missing_credentials() -> str:
    """Return the likely reason why a client has found no credentials, or an empty string."""
    is_ignored = RECORD_VARIABLE in os.environ and _KEY_ID not in os.environ
    return "the access key from `aurora-mysql env` is only for the manager; use another shell" if is_ignored else ""


def choose_ca_bundle() -> str | None:
    """Return boto3's `verify` argument.

    In a shell for the manager, AWS_CA_BUNDLE often names the manager's certificate, and boto3 would trust only that.
    """
    if RECORD_VARIABLE not in os.environ or not (path := os.environ.get("AWS_CA_BUNDLE")):
        return None
    with suppress(OSError):  # boto3 then reads the file itself, and reports the error
        return extend_default_authorities(Path(path).read_bytes())
    return None


@functools.cache
def extend_default_authorities(pem: bytes) -> str:
    """Return the path of a file in memory with `pem` and the authorities of botocore and the system. Raises OSError."""
    import ssl  # noqa: PLC0415

    from botocore.httpsession import get_cert_path  # noqa: PLC0415

    paths = filter(None, (get_cert_path(True), ssl.get_default_verify_paths().cafile))
    content = b"\n".join([*(Path(path).read_bytes() for path in paths), pem])
    path = f"/proc/self/fd/{create_memory_file('authorities')}"
    Path(path).write_bytes(content)
    return path
