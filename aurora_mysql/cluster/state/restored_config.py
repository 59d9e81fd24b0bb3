"""Write a cluster's explicit settings as the configuration file of a cluster that is restored from its bucket."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any

from aurora_mysql.cluster.state import security_groups
from aurora_mysql.cluster.state.config import SECTIONS, SETTINGS

#: In a data directory, this file takes the place of the default configuration file.
RESTORED_CONFIG = "restored.toml"


def format_settings(config: Mapping[str, Any]) -> str:
    """Return the TOML for the explicit settings in `config`, which is a result of `ClusterConfig.to_json`."""
    explicit = set(config.get("said", ())) & config.keys()
    tables = []
    for section, keys in SECTIONS.items():
        values = [(key, config[name]) for key, name in keys.items() if name in explicit and SETTINGS[name].is_restored]
        if values:
            tables.append(_format_table(f"[{section}]", values))
    for spec in config.get("instances", ()):
        tables.append(_format_table("[[instance]]", [(key, spec[key]) for key in ("id", "host", "port", "tier")]))
    if (rules := config.get("security_rules")) is not None:
        groups = [[("sources", [network]), ("ports", f"{first}-{last}")] for network, first, last in rules]
        tables += [_format_table(f"[[{security_groups.SECTION}]]", group) for group in groups or [[("sources", [])]]]
    return "\n".join(tables)


def _format_table(header: str, values: Iterable[tuple[str, object]]) -> str:
    # JSON spells strings, numbers, booleans and lists as TOML does, except that it leaves DEL unescaped.
    lines = (f"{key} = {json.dumps(value, ensure_ascii=False)}\n" for key, value in values)
    return f"{header}\n{''.join(lines)}".replace("\x7f", "\\u007f")
