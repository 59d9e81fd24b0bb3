"""Run a schema statement in the mirror with the client's role, describe the tables that it locked, and roll it back."""

from __future__ import annotations

from contextlib import closing
from dataclasses import dataclass, field
from importlib.resources import files
from typing import Any

from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.lexer import quote_name
from aurora_mysql.postgresql.mirror.connection import MirrorConnection, Response
from aurora_mysql.postgresql.mirror.template import fetch_objects
from aurora_mysql.postgresql.mirror.updates import LOCK_TIMEOUT
from aurora_mysql.postgresql.statement import Session

_DESCRIBE = files(__package__).joinpath("describe.sql").read_text()
_CLIENT_SETTINGS = ("TimeZone", "DateStyle", "search_path", "client_min_messages")
#: The account's other sessions may be waiting for the trial to end.
_LIMITS = {"lock_timeout": LOCK_TIMEOUT, "statement_timeout": "30s", "jit": "off"}


@dataclass
class PgColumn:
    """A column. `value` is the text of its constant default or of its sequence's position, after the statement."""

    number: int
    name: str
    type_name: str
    is_nullable: bool
    expression: str | None
    is_generated: bool
    has_constant_default: bool | None
    identity: str | None
    sequence_name: str | None
    comment: str
    value: str | None = field(default=None, compare=False)


@dataclass
class PgIndex:
    """An index. A change of a column's type gives its indexes and constraints new ids, so ids are not compared."""

    oid: int = field(compare=False)
    name: str
    is_primary: bool
    is_unique: bool
    is_constraint: bool
    columns: list[int]
    descending: list[bool]
    operator_class: str | None
    comment: str


@dataclass
class PgConstraint:
    """A check, which has a `condition`, or a foreign key."""

    oid: int = field(compare=False)
    name: str
    condition: str | None
    columns: list[int]
    parent_oid: int
    parent_columns: list[int]
    on_delete: str
    on_update: str
    is_deferrable: bool


@dataclass
class PgTable:
    oid: int
    name: str
    comment: str = ""
    columns: list[PgColumn] = field(default_factory=list)
    indexes: list[PgIndex] = field(default_factory=list)
    constraints: list[PgConstraint] = field(default_factory=list)


@dataclass(frozen=True)
class Trial:
    response: Response
    before: dict[int, PgTable]
    after: dict[int, PgTable]


async def try_statement(session: Session, sql: str) -> Trial:
    """Raise PostgreSQL's error for an invalid statement, and 0A000 if the result has a feature that MySQL lacks."""
    settings = {name: session.settings[name] for name in _CLIENT_SETTINGS if name in session.settings}
    # The session's own connection may be in a transaction with an old snapshot of the catalog.
    with closing(await session.database.connect(settings | _LIMITS)) as connection:
        session.ctx.on_kill.append(connection.cancel)
        try:
            await connection.run_script("BEGIN")
            response = await connection.query(sql)
            ((locked,),) = (await connection.query("SELECT mirror_locked_relations()")).decode_rows()
            after = await _describe_tables(connection, str(locked))
            for table in after.values():
                await _compute_values(connection, table.columns)
            await connection.run_script("ROLLBACK; BEGIN")
            return Trial(response, await _describe_tables(connection, str(locked)), after)
        finally:
            session.ctx.on_kill.remove(connection.cancel)


async def _describe_tables(connection: MirrorConnection, oids: str) -> dict[int, PgTable]:
    await connection.run_script("SET LOCAL search_path = public")
    tables = {}
    for row in map(_check_supported, await fetch_objects(connection, _DESCRIBE, oids)):
        for part, build in (("columns", PgColumn), ("indexes", PgIndex), ("constraints", PgConstraint)):
            row[part] = [build(**_check_supported(item)) for item in row[part]]
        tables[row["oid"]] = PgTable(**row)
    return tables


def _check_supported(description: dict[str, Any]) -> dict[str, Any]:
    if refusal := description.pop("refusal"):
        raise unsupported(refusal)
    return description


async def _compute_values(connection: MirrorConnection, columns: list[PgColumn]) -> None:
    for column in columns:
        if column.identity:
            sql = f"last_value FROM {quote_name(str(column.sequence_name))}"
        elif column.has_constant_default:
            # An explicit cast would truncate a string that is too long.
            sql = f"({column.expression})::{'text' if column.type_name.startswith('char') else column.type_name}"
            sql += " AT TIME ZONE 'UTC'" if column.type_name.endswith("with time zone") else ""
        else:
            continue
        ((column.value,),) = (await connection.query(f"SELECT {sql}")).decode_rows()
