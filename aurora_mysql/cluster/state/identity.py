"""The names and addresses that the manager gives a cluster. They change with a rename, while its processes run.

An instance's *id* names its process and its files, and never changes. Its *name* is what the API and SQL show.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass, field

from aurora_mysql.cluster.state.config import ClusterConfig, InstanceSpec
from aurora_mysql.cluster.state.data_dir import ClusterState
from aurora_mysql.cluster.state.managed_settings import Settings

#: The name of the managed settings.
IDENTITY = "identity"


@dataclass(frozen=True, slots=True)
class Identity:
    """The field names are those of the managed settings. The mappings are by instance id."""

    name: str
    host: str
    reader_host: str
    routing_host: str
    instance_names: Mapping[str, str] = field(default_factory=dict)
    instance_hosts: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def from_settings(cls, settings: Settings) -> Identity | None:
        """Return None for a cluster whose configuration file has its identity."""
        if settings is None:
            return None
        return cls(**{one.name: settings[one.name] for one in dataclasses.fields(cls)})

    def to_settings(self) -> Settings:
        return dataclasses.asdict(self)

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
