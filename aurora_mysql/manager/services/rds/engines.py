"""The API's two engines. Both run the same server, and differ in the protocol that a cluster's `Port` serves.

A cluster of aurora-postgresql also serves MySQL's protocol, at the port in its attribute `MysqlPort`.
"""

from __future__ import annotations

import re
from functools import cache

from aurora_mysql.catalog.engine_versions import DEFAULT_ENGINE_VERSION, ENGINE_VERSIONS, MYSQL_80, EngineVersion
from aurora_mysql.errors import ConfigError
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.tables.clusters import ClusterAttributes
from aurora_mysql.util.postgresql_programs import VERSIONS, find_postgresql

MYSQL, POSTGRESQL = ENGINES = "aurora-mysql", "aurora-postgresql"
DEFAULT_PORTS = {MYSQL: 3306, POSTGRESQL: 5432}
#: The family of a parameter group whose record names none.
MYSQL_FAMILY = MYSQL_80.family
MYSQL_FAMILIES = tuple(version.family for version in ENGINE_VERSIONS.values())
#: The families of parameter groups.
FAMILIES = (*MYSQL_FAMILIES, *(f"{POSTGRESQL}{major}" for major in sorted(VERSIONS)))
_VERSION_PATTERNS = {
    MYSQL: r"8\.0(\.mysql_aurora\.3(\.[0-9]+){0,3})?|8\.4(\.mysql_aurora\.8\.4(\.[0-9]+){0,2})?",
    POSTGRESQL: rf"({'|'.join(map(str, VERSIONS))})(\.[0-9]+)?",
}


@cache
def find_default_version(engine: str) -> str:
    """Return the version that the engine has here. Raises InvalidParameter if PostgreSQL's programs are missing."""
    try:
        return DEFAULT_ENGINE_VERSION.api_name if engine == MYSQL else str(find_postgresql().version)
    except ConfigError as error:
        raise InvalidParameter(f"The engine {engine} is not available: {error}.") from None


def is_version(engine: str, text: str) -> bool:
    return re.fullmatch(_VERSION_PATTERNS[engine], text) is not None


def covers_version(requested: str, current: str) -> bool:
    """Return True if `requested` is the version `current`, or a less exact form of it such as "8.0"."""
    return f"{current}.".startswith(f"{requested}.")


def get_mysql_version(name: str) -> EngineVersion:
    """Return what a cluster with a valid EngineVersion runs. The minor version is only recorded."""
    return ENGINE_VERSIONS[".".join(name.split(".")[:2])]


def get_family(engine: str, version: str) -> str:
    return get_mysql_version(version).family if engine == MYSQL else f"{POSTGRESQL}{version.partition('.')[0]}"


def get_mysql_port(cluster: ClusterAttributes) -> int:
    """Return the port at which all addresses of the cluster with these attributes serve MySQL's protocol."""
    return cluster.get("MysqlPort", cluster["Port"])
