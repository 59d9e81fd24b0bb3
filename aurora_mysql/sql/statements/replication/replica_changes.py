"""These functions validate and compute the changes that statements and procedures make to the replica's state."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.context.replica_control import (
    FIRST_OFFSET,
    Failure,
    ReplicaControl,
    ReplicaState,
    SourceSettings,
    Until,
)
from aurora_mysql.sql.context.services import InstanceServices

_MAX_INT = 2**31 - 1
_RANGES = {
    "port": (1, 65535), "log_pos": (0, 2**32 - 1), "connect_retry_s": (0, _MAX_INT), "retry_count": (0, 2**63 - 1),
    "heartbeat_period_s": (0, 4_294_967), "delay_s": (0, _MAX_INT),
}  # fmt: skip
_MAX_TEXT_CHARS = 4096
_TLS_VERSIONS = {"", "TLSv1.2", "TLSv1.3"}


def get_control(services: InstanceServices) -> ReplicaControl:
    if services.replica is None:
        raise unsupported("replication outside a cluster")
    return services.replica


def change_source(state: ReplicaState, options: Mapping[str, Any]) -> ReplicaState:
    """Apply `options`, which are fields of `SourceSettings`, `log_file` and `log_pos`. Raises 1210 or 1776."""
    for name, value in options.items():
        if not _is_valid(name, value):
            raise mysql_error(ER.WRONG_ARGUMENTS, "SOURCE_" + name.removesuffix("_s").upper())
    fields = dict(options)
    file, offset = fields.pop("log_file", None), fields.pop("log_pos", None)
    source, position = replace(state.source, **fields), state.position
    if source.auto_position and (file, offset) != (None, None):
        raise mysql_error(ER.BAD_REPLICA_AUTO_POSITION)
    if file is not None or (source.host, source.port) != (state.source.host, state.source.port):
        position = replace(position, file=file or "", offset=FIRST_OFFSET, skipped="")
    if offset is not None:
        position = replace(position, offset=max(offset, FIRST_OFFSET))
    return replace(state, source=source, position=position, until=Until(), failure=Failure())


def _is_valid(name: str, value: Any) -> bool:
    if name in _RANGES:
        return bool(_RANGES[name][0] <= value <= _RANGES[name][1])
    if name == "tls_version":
        return {version.strip() for version in value.split(",")} <= _TLS_VERSIONS
    if isinstance(value, str):
        return len(value) <= _MAX_TEXT_CHARS and "\0" not in value and (value != "" or name != "host")
    return True


def reset_position(state: ReplicaState) -> ReplicaState:
    """Forget the file position and the last error. As in MySQL, the applied GTIDs stay."""
    position = replace(state.position, file="", offset=FIRST_OFFSET, skipped="")
    return ReplicaState(state.source, state.filters, position)


def reset_source(state: ReplicaState) -> ReplicaState:
    """Also forget the source. Filters and imported TLS material have their own statements, and stay."""
    source = SourceSettings(ca_pem=state.source.ca_pem, client_pem=state.source.client_pem)
    return replace(reset_position(state), source=source)
