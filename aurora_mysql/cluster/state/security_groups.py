"""Read the [[security_group]] tables of the configuration file."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping, Sequence
from typing import TypedDict

from aurora_mysql.cluster.state.managed_settings import SettingsName
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.firewall import MAX_PORT, Rule


class RuleSettings(TypedDict):
    """These managed settings have the rules of one source. JSON stores each rule as a list."""

    rules: Sequence[Rule]


SECTION = "security_group"
#: The rules of the API's security groups.
API_RULES = SettingsName[RuleSettings]("security_groups")
#: The rules of the configuration file.
FILE_RULES = SettingsName[RuleSettings]("configured_security_groups")
#: Every new connection is compared with the rules on the event loop.
MAX_RULES = 1000


def parse_security_groups(content: object, where: str) -> tuple[Rule, ...]:
    """Return the rules of all tables. Raises ConfigError."""
    if not isinstance(content, list) or not all(isinstance(table, Mapping) for table in content):
        raise ConfigError(f"{where}: write security groups as [[{SECTION}]] tables")
    rules: list[Rule] = []
    for number, table in enumerate(content, start=1):
        location = f"{where}: [[{SECTION}]] {number}"
        if unknown := table.keys() - {"sources", "ports"}:
            raise ConfigError(f"{location} has the unknown setting {min(unknown)!r}; valid names are sources, ports")
        if "sources" not in table:
            raise ConfigError(f'{location} has no sources, such as ["10.0.0.0/16"]')
        ports = [_parse_ports(value, location) for value in _as_list(table.get("ports", f"0-{MAX_PORT}"))]
        networks = [_parse_network(value, location) for value in _as_list(table["sources"])]
        if len(rules) + len(networks) * len(ports) > MAX_RULES:
            raise ConfigError(f"{location}: the groups may have at most {MAX_RULES} pairs of a source and ports")
        rules += [(network, first, last) for network in networks for first, last in ports]
    return tuple(rules)


def _as_list(value: object) -> list[object]:
    return value if isinstance(value, list) else [value]


def _parse_network(value: object, location: str) -> str:
    try:
        return str(ipaddress.ip_network(str(value).strip()))
    except ValueError as error:
        raise ConfigError(f'{location} sources: {error}; write a network such as "10.0.0.0/16"') from None


def _parse_ports(value: object, location: str) -> tuple[int, int]:
    if match := re.fullmatch(r"([0-9]{1,5})(?:-([0-9]{1,5}))?", str(value).replace(" ", "")):
        first, last = int(match[1]), int(match[2] or match[1])
        if first <= last <= MAX_PORT:
            return first, last
    raise ConfigError(f'{location} ports: {value!r} is not a port, or a range such as "3306-3308"')
