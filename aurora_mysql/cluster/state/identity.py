"""The names and addresses that the manager gives a cluster. They change with a rename, while its processes run.

An instance's *id* names its process and its files, and never changes. Its *name* is what the API and SQL show.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TypedDict

from aurora_mysql.cluster.state.config import ClusterConfig, InstanceSpec
from aurora_mysql.cluster.state.data_dir import ClusterState
from aurora_mysql.cluster.state.managed_settings import SettingsName


class IdentitySettings(TypedDict):
    """This is the stored form of :class:`Identity`."""

    name: str
    host: str
    reader_host: str
    routing_host: str
    instance_names: Mapping[str, str]
    instance_hosts: Mapping[str, str]


IDENTITY = SettingsName[IdentitySettings]("identity")


@dataclass(frozen=True, slots=True)
class Identity:
    """These are the names and addresses of a cluster. The mappings are by instance id."""

    name: str
    host: str
    reader_host: str
    routing_host: str
    instance_names: Mapping[str, str] = field(default_factory=dict)
    instance_hosts: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def from_settings(cls, settings: IdentitySettings | None) -> Identity | None:
        """Return None for a cluster whose configuration file has its identity."""
        if settings is None:
            return None
        return cls(
            settings["name"],
            settings["host"],
            settings["reader_host"],
            settings["routing_host"],
            settings["instance_names"],
            settings["instance_hosts"],
        )

    def to_settings(self) -> IdentitySettings:
        return {
            "name": self.name,
            "host": self.host,
            "reader_host": self.reader_host,
            "routing_host": self.routing_host,
            "instance_names": dict(self.instance_names),
            "instance_hosts": dict(self.instance_hosts),
        }

    def update_config(self, config: ClusterConfig) -> ClusterConfig:
        return dataclasses.replace(
            config, name=self.name, host=self.host, reader_host=self.reader_host, routing_host=self.routing_host
        )

    def update_spec(self, spec: InstanceSpec) -> InstanceSpec:
        return dataclasses.replace(spec, host=self.instance_hosts.get(spec.id, spec.host))

    def matches(self, state: ClusterState) -> bool:
        return state.name == self.name and all(self.update_spec(spec) == spec for spec in state.members)

    def update_state(self, state: ClusterState) -> None:
        state.name, state.members = self.name, [self.update_spec(spec) for spec in state.members]
