"""Adds the commands that a client repeats to the instance's list of shapes."""

from __future__ import annotations

import re
from collections.abc import Hashable
from functools import lru_cache
from typing import NamedTuple

from aurora_mysql.session.mysql.client import Client
from aurora_mysql.sql.context.settings import SETTING_NAMES
from aurora_mysql.sql.context.shape_list import MAX_SHAPES, Sample, SessionKind, Shape, hash_pattern, hash_value
from aurora_mysql.sql.parse.mode_rewrite import normalize_names
from aurora_mysql.sql.parse.text_patterns import cut_any_length
from aurora_mysql.sql.statements.transactions.statements import reads_lock

_MAX_SAMPLE_BYTES = 64 << 10
_MAX_SIGHTINGS = 2 * MAX_SHAPES
_VARIABLE_NAMES = (*SETTING_NAMES, "character_set_client", "character_set_results", "transaction_isolation")
#: Other statements are cheap to plan, and may contain passwords.
_LISTED_TYPE = re.compile(
    r"(?:[\s(]|/\*(?!!).*?\*/|(?:--|#)[^\n]*\n)*+(?:(?:SELECT|WITH|TABLE|INSERT|REPLACE|UPDATE|DELETE|SHOW)\b"
    r"|CALL\s+(?:(?P<database>[\w$]+|`[^`]+`)\.)?(?P<procedure>[\w$]+|`[^`]+`)\s*(?:[(;]|\Z))",
    re.IGNORECASE | re.DOTALL,
)


class Sighting(NamedTuple):
    """Identifies the plan that a command needs, among those of equivalent sessions."""

    key: Hashable
    #: The caches show that such a command has run before.
    is_repeated: bool = False
    #: The text from which the command's folded statement is compiled, if it gets one.
    folded_sql: str | None = None


def record_shape(
    client: Client, sighting: Sighting | None, sql: str, execution: bytes = b"", types: tuple[int, ...] = ()
) -> None:
    """Count a command that has reached Python, and submit its shape at the second execution."""
    ctx = client.ctx
    if sighting is None or len(sql) + len(execution) > _MAX_SAMPLE_BYTES or not (start := _LISTED_TYPE.match(sql)):
        return
    shapes = client.server.services.shapes
    locks = reads_lock(client.server.services, ctx)
    seen = hash((sighting.key, ctx.login_account, ctx.roles, ctx.database, ctx.settings, client.deprecate_eof, locks))
    shape_id = shapes.sightings.get(seen)
    if shape_id and (shape := shapes.get(shape_id)) is not None:
        shapes.count_uses(shape, 1)
        return
    if len(shapes.sightings) >= _MAX_SIGHTINGS:
        shapes.sightings.clear()
    shapes.sightings[seen] = b""
    is_repeated = shape_id is not None or sighting.is_repeated
    if ctx.temporary.tables or client.password_expired:
        return
    if start["procedure"] and (start["database"] or ctx.database).strip("`").lower() in ("mysql", "sys"):
        return
    if not (execution or _is_one_statement(sql, ctx.settings.backslash_escapes)):
        return
    variables = tuple([(name, ctx.variables[name]) for name in _VARIABLE_NAMES if name in ctx.variables])
    session = _intern(SessionKind(ctx.login_account, ctx.roles, ctx.database, variables, client.deprecate_eof, locks))
    sample = Sample(session, sql, bytes(execution), types, sighting.folded_sql is not None)
    shape_id = hash_value((tuple(session), sighting.key))
    shapes.sightings[seen] = shape_id
    pattern = hash_pattern(ctx.database, sighting.folded_sql or normalize_names(sql, ctx.settings.sql_mode))
    now_s = shapes.clock()
    shape = Shape(shape_id, pattern, sample, now_s, now_s, generation=shapes.generation)
    if is_repeated:
        shapes.add(shape)
    else:
        shapes.add_candidate(shape)


@lru_cache(maxsize=256)
def _intern(session: SessionKind) -> SessionKind:
    return session


def _is_one_statement(sql: str, has_backslash_escapes: bool) -> bool:
    sql = sql.rstrip("; \t\r\n")
    if ";" not in sql:
        return True
    found = cut_any_length(sql) if has_backslash_escapes or "\\" not in sql else None
    return found is not None and not any(";" in part for part in found.key)
