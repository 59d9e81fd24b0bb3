"""The engine versions that a cluster can have. The catalog stores the cluster's choice."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, order=True)
class EngineVersion:
    """This is a release of Aurora MySQL whose interface a cluster follows. A later release compares as greater.

    Attributes:
        number: MySQL's version as the binary log and executable comments write it, such as 80407.
        aurora_version: the value of ``AURORA_VERSION()``.
    """

    number: int
    aurora_version: str

    @property
    def major(self) -> str:
        """The name that users choose and the catalog stores, such as "8.4"."""
        return f"{self.number // 10_000}.{self.number // 100 % 100}"

    @property
    def server_version(self) -> str:
        """The value of ``@@version``, such as "8.4.7"."""
        return f"{self.major}.{self.number % 100}"

    @property
    def api_name(self) -> str:
        return f"{self.major}.mysql_aurora.{self.aurora_version}"

    @property
    def family(self) -> str:
        """The family of its parameter groups."""
        return f"aurora-mysql{self.major}"


MYSQL_80 = EngineVersion(80039, "3.08.0")
MYSQL_84 = EngineVersion(80407, "8.4.7")
DEFAULT_ENGINE_VERSION = MYSQL_80
#: All versions by their major version, oldest first.
ENGINE_VERSIONS = {version.major: version for version in (MYSQL_80, MYSQL_84)}


def find_engine_version(name: str) -> EngineVersion | None:
    """Return the version with this major version, server version or name in the API."""
    for version in ENGINE_VERSIONS.values():
        if name in (version.major, version.server_version, version.api_name):
            return version
    return None
