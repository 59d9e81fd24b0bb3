"""Prepare the template of the mirror's databases, and find the statements that use what it replaces or refuses."""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from importlib.resources import files
from typing import Any

from aurora_mysql.postgresql.code.embedded_sql import OBJECT_TYPES
from aurora_mysql.postgresql.code.setting_names import UNREGISTERED
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.mirror.connection import MirrorConnection
from aurora_mysql.postgresql.mirror.process import MirrorProcess
from aurora_mysql.postgresql.tree import Node, walk
from aurora_mysql.sql.context.variables.postgresql_parameters import FORCE_SSL, IDLE_TIMEOUTS, LOG_PARAMETERS

TEMPLATE = "template1"
_SCRIPT = "".join(
    files(__package__).joinpath(f"{name}.sql").read_text()
    for name in ("template", "objects", "callbacks", "code", "settings", "clock", "refusals")
).replace("ENDPOINT_PARAMETERS", ",".join((FORCE_SSL, *LOG_PARAMETERS, *IDLE_TIMEOUTS)))
_SCRIPT = _SCRIPT.replace("UNREGISTERED_SETTINGS", ",".join(UNREGISTERED))
_REFERENCE_FIELDS = ("funcid", "relid", "resulttype", "consttype", "funcresulttype", "paramtype")
_SUMMARY = """
WITH objects (oid, name) AS (SELECT oid, proname FROM pg_proc UNION ALL SELECT oid, relname FROM pg_class)
SELECT (SELECT json_object_agg(oid, name) FROM mirror_refused) AS refused, max(oid::bigint) AS last_oid,
    array_agg(oid::bigint) FILTER (WHERE name ~ '^pg_.*(relation|table|database)_size$|^pg_stat_.*(tables|live_tuples)$'
        OR name ~ '^(pg_is_in_recovery|pg_sequences|pg_sequence_last_value|pg_get_sequence_data)$') AS measuring,
    array_agg(oid::bigint) FILTER (WHERE name ~ '^(mirror_)?set_config$') AS setting,
    array_agg(name) FILTER (WHERE name ~ '^(to_reg|pg_get_|has_.*_privilege$)|_description$|^format_type$'
        OR name ~ '^pg_.*(relation|table|database)_size$|^pg_is_in_recovery$') AS describing,
    ARRAY(SELECT proname::text FROM pg_proc UNION SELECT word FROM pg_get_keywords() WHERE catcode <> 'U') AS builtin
FROM objects"""


async def fetch_objects(connection: MirrorConnection, sql: str, *params: str) -> list[dict[str, Any]]:
    """Return the rows of a query as JSON objects."""
    response = await connection.query_prepared(f"SELECT pg_catalog.to_json(result) FROM ({sql}) result", params)
    return [json.loads(str(text)) for (text,) in response.decode_rows()]


@dataclass(frozen=True)
class Template:
    """The template has these objects.

    Attributes:
        measuring: the functions and views that read the engine's figures.
        setting: the functions that change a setting.
        session_names: the functions and types that code leaves to its session, which refuses them or, after a schema
            change, has a newer catalog.
        builtin_names: the built-in functions, and the keywords that look like calls.
    """

    refused: Mapping[int, str]
    measuring: frozenset[int]
    setting: frozenset[int]
    session_names: frozenset[str]
    builtin_names: frozenset[str]
    last_oid: int

    def check_references(self, tree: Node) -> set[int]:
        """Return the functions, relations and types that a statement uses. Raises 0A000 if one of them is refused."""
        oids = {node[name] for node in walk(tree) for name in _REFERENCE_FIELDS if name in node}
        if refused := oids & self.refused.keys():
            name = self.refused[min(refused)]
            raise unsupported(name, "Sessions, locks and storage are the cluster's; use the MySQL endpoint for them.")
        return oids


async def prepare_template(process: MirrorProcess) -> Template:
    with closing(await process.connect(TEMPLATE)) as connection:
        await connection.run_script(_SCRIPT)
        (summary,) = await fetch_objects(connection, _SUMMARY)
    refused = {int(oid): name for oid, name in summary["refused"].items()}
    names = {name.removesuffix("()") for name in refused.values() if name.endswith("()")}
    session_names = frozenset((*names, *summary["describing"], *OBJECT_TYPES))
    measuring, setting, builtin_names = (frozenset(summary[key]) for key in ("measuring", "setting", "builtin"))
    return Template(refused, measuring, setting, session_names, builtin_names, summary["last_oid"])
