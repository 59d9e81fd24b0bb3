"""Normalize and check the settings that are strings with a syntax of their own. The checks raise ConfigError."""

from __future__ import annotations

import ipaddress
import os
import re
from collections.abc import Callable

from aurora_mysql.catalog.engine_versions import ENGINE_VERSIONS, find_engine_version
from aurora_mysql.catalog.password_policy import LEVELS
from aurora_mysql.cluster.state.etcd_urls import parse_etcd_urls
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.roster import ZONES, check_names
from aurora_mysql.query_logs.names import EXPORTABLE
from aurora_mysql.sql.context.variables.log_variables import (
    AUDIT_EVENTS,
    split_list,
    try_normalize_audit_events,
)
from aurora_mysql.sql.context.variables.postgresql_parameters import (
    POSTGRESQL_PARAMETERS,
    explain_text,
    try_normalize_text,
)
from aurora_mysql.util.unix_sockets import MAX_PATH_BYTES

_RESERVED_NETWORKS = tuple(map(ipaddress.IPv4Network, ("0.0.0.0/8", "127.0.0.0/16", "224.0.0.0/3")))


def normalize_log_level(text: str) -> str:
    return "WARNING" if text.strip().upper() == "WARN" else text.strip().upper()


def normalize_zone(text: str) -> str:
    return text if text == "." else text.strip().lower().removesuffix(".")


def redact_etcd_urls(text: str) -> str:
    return ",".join(map(str, parse_etcd_urls(text)))


def check_log_level(text: str) -> None:
    if text not in ("DEBUG", "INFO", "WARNING", "ERROR"):
        raise ConfigError(f"log_level is {text!r}; it must be DEBUG, INFO, WARNING or ERROR")


def check_socket(text: str) -> None:
    if len(os.fsencode(text)) > MAX_PATH_BYTES:
        raise ConfigError(f"[endpoints] socket is {text}; its path may have {MAX_PATH_BYTES} bytes at most")


def check_plugin(text: str) -> None:
    if text not in ("caching_sha2_password", "mysql_native_password"):
        raise ConfigError(f"default_authentication_plugin {text!r} is not known")


def check_audit_events(text: str) -> None:
    if try_normalize_audit_events(text) is None:
        raise ConfigError(f"[logs] server_audit_events may list only {', '.join(AUDIT_EVENTS)}")


def check_password_level(text: str) -> None:
    if text not in LEVELS:
        raise ConfigError(f"[passwords] policy is {text!r}; it must be one of {', '.join(LEVELS)}")


def check_postgresql(name: str) -> Callable[[str], None]:
    """Return the check of a text in `[postgresql]`."""

    def check(text: str) -> None:
        # Every command checks the default, and listing the time zones is slow.
        if text != POSTGRESQL_PARAMETERS[name].default and try_normalize_text(name, text) is None:
            raise ConfigError(f"[postgresql] {name} is {text!r}; it must be {explain_text(name)}")

    return check


def check_log_names(text: str) -> None:
    if not set(split_list(text)) <= set(EXPORTABLE):
        raise ConfigError(f"[cloudwatch] exports may list only {', '.join(EXPORTABLE)}")


def check_machine_region(text: str) -> None:
    if text:
        check_names("machine", text, ZONES[0])


def check_region(text: str) -> None:
    if not re.fullmatch(r"[a-z0-9-]{1,32}", text):
        raise ConfigError(f"[manager] region is {text!r}; it must be a name such as us-east-1")


def check_cluster_network(text: str) -> None:
    if not text:
        return
    try:
        network = ipaddress.IPv4Network(text)
    except ValueError as error:
        raise ConfigError(f"[manager] cluster_network must be a range such as 10.78.0.0/24: {error}") from None
    if not 16 <= network.prefixlen <= 28 or any(map(network.overlaps, _RESERVED_NETWORKS)):
        raise ConfigError(
            f"[manager] cluster_network is {text}; it must be a /16 to /28 of unicast addresses outside 127.0.0.0/16"
        )


def normalize_engine_version(name: str) -> str:
    version = find_engine_version(name)
    return name if version is None else version.major


def check_engine_version(name: str) -> None:
    if name not in ENGINE_VERSIONS:
        raise ConfigError(f"the engine version is {name!r}; it must be {' or '.join(ENGINE_VERSIONS)}")
