"""The databases of the mirror: one for each combination of an account, its active roles and a database.

PostgreSQL's catalogs show everything to everybody, so each holds only what its account may see. Their own names are
never shown (see template.sql). A client connects as an unprivileged role that has its user name.
"""

from __future__ import annotations

import asyncio
import itertools
import re
import zlib
from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, closing
from functools import partial

from aurora_mysql.catalog.model import INTERNAL_DATABASE, Catalog, Column, Table, View
from aurora_mysql.catalog.postgresql import TEMPORARY_SCHEMA, PostgresqlObject
from aurora_mysql.postgresql.code.routines import show_original_bodies
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.lexer import quote_literal, quote_name, tokenize
from aurora_mysql.postgresql.mirror.connection import MirrorConnection
from aurora_mysql.postgresql.mirror.connection_pool import ConnectionPool
from aurora_mysql.postgresql.mirror.definitions import Definition
from aurora_mysql.postgresql.mirror.names import PUBLIC, hash_name, truncate_name
from aurora_mysql.postgresql.mirror.problems import check_version
from aurora_mysql.postgresql.mirror.process import SUPERUSER, MirrorProcess
from aurora_mysql.postgresql.mirror.relations import Relations
from aurora_mysql.postgresql.mirror.routine_access import RoutineAccess
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.mirror.template import TEMPLATE, Template, prepare_template
from aurora_mysql.postgresql.mirror.updates import LOCK_TIMEOUT, Connections, Contents, select_objects
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.sql.access.privileges import TABLE_PRIVILEGES, accounts_of
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.statements.ddl.plan import SYSTEM_SCHEMAS
from aurora_mysql.sql.statements.show.table_sizes import estimate_size
from aurora_mysql.sql.statements.show.view_text import view_columns
from aurora_mysql.util.shielding import run_shielded

MAINTENANCE_DATABASE = "postgres"
MAX_UNUSED_DATABASES = 8
_DDL_PRIVILEGES = frozenset(("CREATE", "ALTER", "INDEX", "CREATE VIEW", "CREATE ROUTINE"))
_SCHEMAS = (PUBLIC, "pg_catalog", "information_schema")
_MAY_NAME_DATABASE = re.compile(
    r'current_catalog|current_schema|prosrc|pg_temp\b|[\w"]\.(?:"[^"]+"|\w+)\.', re.IGNORECASE
)
_REWRITTEN_LITERAL = re.compile(r"'(?:.*\..*|pg_temp)\.")
#: The planner has no statistics about the catalogs, and would take longer than the queries that read them.
_PLANNER_SETTINGS = {
    "jit": "off",
    "enable_seqscan": "off",
    "enable_hashjoin": "off",
    "enable_mergejoin": "off",
    "plan_cache_mode": "force_generic_plan",
}
_ADMIN_SETTINGS = {
    "lock_timeout": LOCK_TIMEOUT,
    "client_min_messages": "error",
    "search_path": "",
    "check_function_bodies": "off",
    **_PLANNER_SETTINGS,
}
_OWNER_SETTINGS = {**_ADMIN_SETTINGS, "statement_timeout": "60s"}


#: Returns last_value and is_called of a sequence.
ReadPosition = Callable[[Table | PostgresqlObject], tuple[int, bool]]


class _FullVisibility(Visibility):
    """Shows every table and column."""

    def privileges_on(self, database: str, table: str = "") -> frozenset[str]:
        return TABLE_PRIVILEGES


class MirrorDatabase:
    """One database of the mirror, which the sessions of one account share.

    A private one belongs to one session at a time, and shows its uncommitted schema changes and temporary objects. A
    complete one has all tables, whatever the account may see. It serves only trials, and no client connects to it.
    """

    def __init__(
        self,
        process: MirrorProcess,
        services: InstanceServices,
        template: Template,
        name: str,
        ctx: SessionContext,
        *,
        is_private: bool,
        is_complete: bool,
        read_position: ReadPosition,
        report_unloaded: Callable[[list[Table | PostgresqlObject]], None],
    ) -> None:
        self._process, self._services, self._template = process, services, template
        self._database = ctx.database
        self._shown_name = ctx.database or MAINTENANCE_DATABASE
        self._read_position = read_position
        self._report_unloaded = report_unloaded
        #: The major version of the mirror.
        self.version = process.version
        self.is_private, self._is_complete = is_private, is_complete
        self._contents = Contents((ctx.user.user, ctx.user.host), template.session_names, template.builtin_names)
        #: The definitions, with the privileges and schemas for which they are valid.
        self._relations: tuple[object, Relations] | None = None
        self.session_names = template.session_names
        self.setting_functions = template.setting
        self._schemas: Collection[str] = _SCHEMAS
        self._schema: MirrorSchema | None = None
        self._access_script = ""
        self._loaded_facts: set[str] = set()
        self.name, self.role = name, _name_role(ctx.user.user)
        self._lock = asyncio.Lock()
        self._superuser = ConnectionPool(partial(process.connect, name, SUPERUSER, _ADMIN_SETTINGS))
        #: A connection with the account's role, for the session that holds this database.
        self.owner = ConnectionPool(partial(process.connect, name, self.role, _OWNER_SETTINGS))
        #: Connections for the statements of code, and of transactions that change the schema.
        self.spares = ConnectionPool(partial(self.connect, {}))
        self.session_count = 0

    def release(self) -> None:
        self.session_count -= 1

    async def connect(self, settings: Mapping[str, str]) -> MirrorConnection:
        return await self._process.connect(self.name, self.role, settings)

    async def refresh(self, ctx: SessionContext) -> MirrorSchema:
        """Update the database if the catalog has changed."""
        if self._schema is not None and self._schema.catalog is self._get_catalog(ctx):
            return self._schema
        async with self.hold(ctx) as schema:
            return schema

    @asynccontextmanager
    async def hold(self, ctx: SessionContext) -> AsyncIterator[MirrorSchema]:
        """Refresh the database, and keep other sessions from changing it during the block."""
        async with self._lock:
            catalog = self._get_catalog(ctx)
            if self._schema is None or self._schema.catalog is not catalog:
                self._schema = await self._update(catalog, ctx)
            yield self._schema

    def _get_catalog(self, ctx: SessionContext) -> Catalog:
        return self._services.engine.catalog_of(ctx) if self.is_private else self._services.engine.catalog

    @property
    def sequences(self) -> Mapping[int, Table | PostgresqlObject]:
        return {} if self._schema is None else self._schema.sequences

    def rewrite(self, sql: str) -> str:
        """Replace the words and the parts of names that would mean the mirror's own database or temporary schema."""
        if not _MAY_NAME_DATABASE.search(sql):
            return sql
        sql = show_original_bodies(sql)
        tokens, parts, offset = list(tokenize(sql)), [], 0
        for position, token in enumerate(tokens[1:], 1):
            following = [later.name for later in tokens[position + 1 : position + 4]]
            if tokens[position - 1].keyword in ("AS", "."):
                continue
            if token.keyword in ("CURRENT_CATALOG", "CURRENT_SCHEMA") and following[:1] != ["("]:
                parts += [sql[offset : token.start], f'"{token.name}"()']
                offset = token.end
            elif token.name == "pg_temp" and following[:1] == ["."]:
                parts += [sql[offset : token.start], TEMPORARY_SCHEMA]
                offset = token.end
            elif token.name == self._shown_name and following[::2] == [".", "."] and following[1] in self._schemas:
                parts += [sql[offset : token.start], " " * (tokens[position + 1].end - token.start)]
                offset = tokens[position + 1].end
            elif following == [":", ":", "regclass"] and _REWRITTEN_LITERAL.match(token.text):
                parts += [sql[offset : token.end], "::text"]  # the mirror replaces only this cast
                offset = token.end
        return "".join([*parts, sql[offset:]])

    def has_altered(self, schema: MirrorSchema, oids: Iterable[int]) -> bool:
        return self._contents.descriptions.has_altered(schema, oids)

    def check_query(self, tree: Node, schema: MirrorSchema) -> bool:
        """Return True if :meth:`load_facts` must precede each run of a statement. Raises 0A000 for a refused object."""
        oids = self._template.check_references(tree)
        return any(oid in self._template.measuring or oid in schema.sequences for oid in oids)

    async def load_facts(self, ctx: SessionContext) -> None:
        """Copy the figures that change without DDL: sizes, AUTO_INCREMENT counters and the instance's role."""
        async with self.hold(ctx) as schema:
            facts = set(self._describe_facts(schema, Visibility(schema.catalog, ctx)))
            if changed := facts - self._loaded_facts:
                removal = [] if self._loaded_facts else ["DELETE FROM mirror_facts"]
                self._loaded_facts = set()
                async with self._superuser.use() as connection:
                    await connection.run_script(";".join([*removal, *changed]))
            self._loaded_facts = facts

    async def _update(self, catalog: Catalog, ctx: SessionContext) -> MirrorSchema:
        check_version(catalog, self._database, self.version)
        visibility = (_FullVisibility if self._is_complete else Visibility)(catalog, ctx)
        views = {}
        for key, view in catalog.views.items():
            if key[0] == self._database and visibility.can_see_table(*key):
                views[view.name] = view, view_columns(view, ctx, self._services)
                await asyncio.sleep(0)  # planning a view takes milliseconds
        definitions = await self._define_relations(catalog, ctx, visibility, views)
        objects = select_objects(catalog, self._database, definitions)
        account = ctx.user.user, ctx.user.host
        callers = RoutineAccess(catalog, self._database, account, accounts_of(catalog, ctx)).list_restricted()
        script = ";".join(self._describe_access(catalog, visibility))
        self._loaded_facts = set()
        if script != self._access_script or not self._contents.matches(definitions, objects, callers):
            is_settled = script == self._access_script and script.endswith(quote_name(self.role))
            self._access_script = ""
            async with self._superuser.use() as superuser, self.owner.use() as owner:
                if not is_settled:
                    await superuser.run_script(f"ALTER DATABASE {self.name} OWNER TO {quote_name(self.role)}")
                await self._contents.update(Connections(owner, superuser), definitions, objects, callers)
                if not is_settled:
                    await superuser.run_script(script)
            self._access_script = script
        # Other accounts lack what uses the tables that they can't see.
        if not self.is_private and visibility.can_show_create(self._database, ""):
            self._report_unloaded(list(self._contents.list_unloaded()))
        return self._contents.build_schema(catalog, self._template.last_oid)

    async def _define_relations(
        self,
        catalog: Catalog,
        ctx: SessionContext,
        visibility: Visibility,
        views: Mapping[str, tuple[View, Sequence[Column]]],
    ) -> dict[str, Definition]:
        schemas = {one.name for key, one in catalog.objects.items() if key[1] == "SCHEMA" and key[0] == self._database}
        schemas.add(TEMPORARY_SCHEMA)
        self._schemas = {*_SCHEMAS, *schemas}
        key = catalog.accounts_token, accounts_of(catalog, ctx), catalog.major_version, schemas
        known = self._relations
        self._relations = None  # After an error or a cancel, they may be incomplete.
        relations = known[1] if known and known[0] == key else Relations(self._database, self.role, visibility, schemas)
        definitions = await asyncio.to_thread(relations.define, catalog, views)
        self._relations = key, relations
        return definitions

    def _describe_access(self, catalog: Catalog, visibility: Visibility) -> Iterator[str]:
        """Yield the statements that list the visible databases, and allow DDL if the account may run any."""
        yield "DELETE FROM mirror_databases"
        visible = set(filter(visibility.can_see_database, catalog.databases)) - {INTERNAL_DATABASE, *SYSTEM_SCHEMAS}
        for name in sorted({*visible, MAINTENANCE_DATABASE, self._shown_name}):
            is_current = name == self._shown_name
            own_oid = f"(SELECT oid FROM mirror_pg_database WHERE datname = '{self.name}')"
            oid = own_oid if is_current else zlib.crc32(name.encode()) >> 1
            can_connect = name not in catalog.databases or visibility.can_use(name)
            yield f"INSERT INTO mirror_databases VALUES ({oid}, {quote_literal(name)}, {is_current}, {can_connect})"
        levels = {"", *(table for _, _, database, table in catalog.grants if database == self._database)}
        has_ddl = any(visibility.privileges_on(self._database, t) & _DDL_PRIVILEGES for t in levels)
        yield f"ALTER DATABASE {self.name} OWNER TO {quote_name(self.role if has_ddl else SUPERUSER)}"

    def _describe_facts(self, schema: MirrorSchema, visibility: Visibility) -> Iterator[str]:
        engine = self._services.engine
        oids = {(self._database, relation.source.name): str(oid) for oid, relation in schema.relations.items()}
        facts = Counter({("instance", "is_reader"): int(not engine.is_writer)})
        for key, table in schema.catalog.tables.items():
            if visibility.can_see_table(*key):
                row_count, _, size_bytes = estimate_size(self._services, table)
                facts[f"database:{table.database}", "bytes"] += size_bytes
                if key in oids:
                    facts[oids[key], "rows"], facts[oids[key], "bytes"] = row_count, size_bytes
        for (subject, measure), value in facts.items():
            yield (
                f"INSERT INTO mirror_facts VALUES ({quote_literal(subject)}, '{measure}', {value}) "
                "ON CONFLICT (subject, measure) DO UPDATE SET value = excluded.value"
            )
            if measure == "rows":
                yield f"UPDATE pg_class SET reltuples = {value} WHERE oid = {subject}"
        for oid, sequence in schema.sequences.items():
            last, is_called = self._read_position(sequence)
            yield (
                f"SELECT mirror_setval(seqrelid, greatest(least({last}, seqmax), seqmin)::bigint, {is_called}) "
                f"FROM pg_sequence WHERE seqrelid = {oid}"
            )


class MirrorDatabases:
    """Creates databases on demand, and drops the least recently acquired of those without sessions."""

    def __init__(self, process: MirrorProcess, executor: Executor, read_position: ReadPosition) -> None:
        self._process, self._services, self._read_position = process, executor.services, read_position
        self._template: Template | None = None
        self._databases: dict[Hashable, MirrorDatabase] = {}
        #: By database, the definitions that the mirror has failed to load. Other threads read it, so it is replaced.
        self.unloaded: Mapping[str, list[Table | PostgresqlObject]] = {}
        self._numbers = itertools.count(1)
        self._lock = asyncio.Lock()

    async def acquire(
        self, ctx: SessionContext, *, is_private: bool = False, is_complete: bool = False
    ) -> MirrorDatabase:
        """Return the session's database. The caller releases it. Raises 55000 if the mirror is too old for it."""
        check_version(self._services.engine.catalog, ctx.database, self._process.version)
        while (key := self._choose_key(ctx, is_private, is_complete)) not in self._databases:
            # A client that gives up must not leave half a database.
            await run_shielded(self._create(key, ctx, is_private, is_complete), PgError)
        database = self._databases[key] = self._databases.pop(key)
        database.session_count += 1
        return database

    def close(self) -> None:
        self._databases.clear()

    def _note_unloaded(self, database: str, definitions: list[Table | PostgresqlObject]) -> None:
        if definitions != self.unloaded.get(database, []):
            self.unloaded = {name: each for name, each in {**self.unloaded, database: definitions}.items() if each}

    def _choose_key(self, ctx: SessionContext, is_private: bool, is_complete: bool) -> Hashable:
        account = ctx.user.user, ctx.user.host, frozenset(ctx.roles), ctx.database, is_complete
        keys = ((account, number) for number in itertools.count(is_private))
        return next(k for k in keys if not (is_private and k in self._databases and self._databases[k].session_count))

    async def _create(self, key: Hashable, ctx: SessionContext, is_private: bool, is_complete: bool) -> None:
        async with self._lock:
            if key in self._databases:
                return
            self._template = self._template or await prepare_template(self._process)
            name = f"mirror_{next(self._numbers)}"
            database = MirrorDatabase(
                self._process,
                self._services,
                self._template,
                name,
                ctx,
                is_private=is_private,
                is_complete=is_complete,
                read_position=self._read_position,
                report_unloaded=partial(self._note_unloaded, ctx.database),
            )
            with closing(await self._process.connect(MAINTENANCE_DATABASE)) as connection:
                await self._drop_unused(connection)
                if not (await connection.query("SELECT FROM pg_roles WHERE rolname = $1", [database.role])).data_rows:
                    await connection.run_script(f"CREATE ROLE {quote_name(database.role)} LOGIN")
                await connection.run_script(f"CREATE DATABASE {name} TEMPLATE {TEMPLATE} STRATEGY FILE_COPY")
            self._databases[key] = database

    async def _drop_unused(self, connection: MirrorConnection) -> None:
        while len(unused := [key for key, d in self._databases.items() if not d.session_count]) > MAX_UNUSED_DATABASES:
            database = self._databases.pop(unused[0])
            await connection.run_script(f"DROP DATABASE {database.name} (FORCE)")
            if all(other.role != database.role for other in self._databases.values()):
                await connection.run_script(f"DROP ROLE {quote_name(database.role)}")


def _name_role(user: str) -> str:
    """Return the user name, or a substitute if PostgreSQL doesn't allow a role with that name."""
    if user in ("", "public", "none", SUPERUSER) or user.startswith("pg_") or user != truncate_name(user):
        return truncate_name(f"user_{user}", f"_{hash_name(user)}")
    return user
