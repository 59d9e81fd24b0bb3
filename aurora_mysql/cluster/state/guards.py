"""Carry a cluster's guards, which are its security group rules and parameters, to the copies of its data.

The guards are managed settings, not data, so a checkpoint lacks them. A copy gets them as managed settings of its own,
which apply from its first start. Its manager then turns them into groups (manager/services/rds/adopted_guards.py).
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NotRequired, TypedDict

from aurora_mysql.cluster.state.config import SETTINGS
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.group_parameters import PARAMETERS, ParameterEntry, ParameterSettings, ParameterValue
from aurora_mysql.cluster.state.managed_settings import ManagedSettings, SettingsName
from aurora_mysql.cluster.state.security_groups import API_RULES, FILE_RULES
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError
from aurora_mysql.iam.login_tokens import SETTINGS_NAME as IAM_SETTINGS
from aurora_mysql.network.firewall import Rule
from aurora_mysql.util.durable_files import write_durably

_EXPORTED_FILE = "guards.json"
#: By field of ClusterConfig, the guard's place in the configuration file.
_CONFIGURED = {name: setting.location for name, setting in SETTINGS.items() if setting.options.get("is_guard")}


class StoredGuards(TypedDict):
    """This is the stored form of :class:`Guards`. Earlier releases don't write `formulas`."""

    rules: Sequence[Rule] | None
    parameters: dict[str, ParameterValue]
    forwards_writes: bool
    omitted: list[str]
    formulas: NotRequired[dict[str, str]]


@dataclass(frozen=True, slots=True)
class Guards:
    """A copy of a cluster inherits these settings besides its data.

    Attributes:
        rules: the rules of the API's security groups, or None if no group is attached.
        parameters: the values of the cluster's parameter group.
        forwards_writes: whether the cluster has local write forwarding enabled.
        omitted: descriptions of the guards that a copy does not inherit.
        formulas: the text of the `parameters` that are formulas, which the copy's manager evaluates again.
    """

    rules: Sequence[Rule] | None = None
    parameters: dict[str, ParameterValue] = field(default_factory=dict)
    forwards_writes: bool = False
    omitted: list[str] = field(default_factory=list)
    formulas: dict[str, str] = field(default_factory=dict)

    def to_json(self) -> StoredGuards:
        return {
            "rules": self.rules,
            "parameters": self.parameters,
            "forwards_writes": self.forwards_writes,
            "omitted": self.omitted,
            "formulas": self.formulas,
        }

    def describe_kept(self) -> list[str]:
        """Return a description of each kind of guard that a copy inherits."""
        kept = []
        if self.rules is not None:
            allowed = [
                f"{network} to port {first}" if first == last else f"{network} to ports {first}-{last}"
                for network, first, last in self.rules
            ]
            kept.append(f"the security groups, which allow {', '.join(allowed) or 'nobody'}")
        if self.parameters:
            kept.append(f"the parameters {', '.join(sorted(self.parameters))}")
        if self.forwards_writes:
            kept.append("local write forwarding")
        return kept

    def drop_all(self) -> Guards:
        """Return guards that give a copy nothing, and that name everything as omitted."""
        return Guards(omitted=[*self.describe_kept(), *self.omitted])


def read_guards(directory: DataDir, root: RootKey | None, *, omit_settings: bool = True) -> Guards:
    """Return the current guards of a cluster. Raises ConfigError if they can't be read.

    `omit_settings` is False for a copy that also gets the configuration file's settings and the manager's state.
    """
    managed = ManagedSettings(directory, root)
    groups = managed.read(API_RULES)
    parameters = managed.read(PARAMETERS) or {}
    cluster = parameters.get("cluster", {})
    omitted = [f"{place} of the configuration file" for place in _list_configured_guards(directory)]
    omitted += [
        f"the parameter group of the instance {name}"
        for name, entry in parameters.get("instances", {}).items()
        if entry.get("has_own_group", True)
    ]
    if managed.read(SettingsName[object](IAM_SETTINGS)) is not None:
        omitted.append("IAM authentication, so the copy refuses IAM logins")
    return Guards(
        None if groups is None else groups["rules"],
        cluster.get("values", {}),
        parameters.get("forwards_writes", False),
        omitted if omit_settings else [],
        cluster.get("formulas", {}),
    )


def has_api_rules(directory: DataDir) -> bool:
    """Return True if security groups of the API are attached to the cluster. This needs no key."""
    return (directory.root / "managed" / API_RULES).exists()


def has_configured_rules(directory: DataDir) -> bool:
    """Return True if the cluster's configuration file has security groups."""
    return ManagedSettings(directory, None).read(FILE_RULES) is not None


def _list_configured_guards(directory: DataDir) -> Iterator[str]:
    """Yield the places of the guards that the configuration of the cluster's last start has."""
    if has_configured_rules(directory):
        yield "[[security_group]]"
    try:
        config = json.loads((directory.run / "config.json").read_text())
    except FileNotFoundError:  # the cluster has never run
        return
    except ValueError:  # a supervisor is writing the file, or has crashed while it did, so any of them may be set
        config = dict.fromkeys(_CONFIGURED, True)
    yield from (place for name, place in _CONFIGURED.items() if config.get(name))


def write_guards(directory: DataDir, root: RootKey | None, guards: Guards) -> None:
    """Replace the security group rules and the parameters of a cluster that is not running."""
    managed = ManagedSettings(directory, root)
    cluster: ParameterEntry = {"values": guards.parameters, "deferred": []}
    if guards.formulas:
        cluster["formulas"] = guards.formulas
    managed.write(API_RULES, None if guards.rules is None else {"rules": guards.rules})
    parameters: ParameterSettings = {"cluster": cluster, "instances": {}, "forwards_writes": guards.forwards_writes}
    managed.write(PARAMETERS, parameters if guards.parameters or guards.forwards_writes else None)


def get_exported_path(export: Path) -> Path:
    """Return the file with the guards in the directory of an export."""
    return export / _EXPORTED_FILE


def get_imported_path(directory: DataDir, snapshot: str) -> Path:
    """Return the file with the guards that came with a snapshot that the cluster has imported."""
    return directory.root / "imported-guards" / f"{snapshot}.json"


def save_guards(path: Path, guards: Guards | None) -> None:
    """Write the file, or remove it for None. Like the configuration, it is not encrypted."""
    if guards is None:
        path.unlink(missing_ok=True)
    else:
        write_durably(path, json.dumps(guards.to_json()).encode())


def load_guards(path: Path) -> Guards | None:
    """Return the guards in a file, or None if it doesn't exist. Raises ConfigError if it is damaged."""
    try:
        return parse_guards(json.loads(path.read_text()))
    except FileNotFoundError:
        return None
    except (ValueError, KeyError, TypeError) as error:
        raise ConfigError(f"{path} is damaged ({error!r}): remove it to restore without these guards") from None


def parse_guards(values: StoredGuards) -> Guards:
    """Return the guards in decoded JSON. Raises ValueError, KeyError or TypeError."""
    rules = None if values["rules"] is None else [(str(net), int(a), int(b)) for net, a, b in values["rules"]]
    formulas = dict(values.get("formulas", {}))
    return Guards(rules, dict(values["parameters"]), bool(values["forwards_writes"]), list(values["omitted"]), formulas)
