"""Plan and run CREATE, ALTER, DROP and COMMENT."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import duckdb

from aurora_mysql.errors import StalePlanError, mysql_error
from aurora_mysql.postgresql.ddl.changes import TableChange
from aurora_mysql.postgresql.ddl.databases import CreateDatabase, DropDatabase
from aurora_mysql.postgresql.ddl.execution import run_mysql, send_notice
from aurora_mysql.postgresql.ddl.forms import Form, check_form
from aurora_mysql.postgresql.ddl.trial import Trial, try_statement
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.messages import encode_notice
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.statement import Outcome, Plan, Session, Statement
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.ddl.plan import DdlRun
from aurora_mysql.sql.ddl.rows.batches import run_on_column_store
from aurora_mysql.sql.parse.ddl.printer import backtick


async def plan_ddl(session: Session, statement: Statement) -> Plan:
    tokens = statement.tokens
    if any(token.kind == "quoted" and not token.text.startswith('"') for token in tokens):
        raise unsupported("a name with Unicode escapes in DDL", "Write the characters themselves.")
    if tokens[1].keyword == "DATABASE" and statement.keyword != "ALTER":
        return CreateDatabase(tokens[2:]) if statement.keyword == "CREATE" else DropDatabase(tokens[2:])
    return _ChangeTables(check_form(statement.sql, tokens, session.database.role))


@dataclass(frozen=True)
class _ChangeTables:
    form: Form

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        if not session.ctx.database:
            raise unsupported("a table in the maintenance database", "Create a database and connect to it.")
        while not session.ctx.kill_query:
            async with session.database.hold(session.ctx) as schema:
                trial = await try_statement(session, self.form.sql)
            try:
                await self._apply(session, schema, trial)
            except StalePlanError:
                continue  # another session has altered one of the tables since the trial
            _send_notices(session, trial)
            return Outcome(trial.response.tag)
        raise mysql_error(1317)

    async def _apply(self, session: Session, schema: MirrorSchema, trial: Trial) -> None:
        ctx, before = session.ctx, trial.before
        changed = [
            new
            for new in trial.after.values()
            if new != before.get(new.oid) or self.form.restarts_sequence or new.name == self.form.table_name
        ]
        # CASCADE drops the foreign keys of other tables, and that must happen before their parent changes.
        changed.sort(key=lambda new: new.oid in before and new.indexes != before[new.oid].indexes)
        changes = [TableChange(session, schema, self.form, before.get(new.oid), new) for new in changed]
        dropped = [schema.relations[oid].source.name for oid in before if oid not in trial.after]
        # Nothing may be locked or changed before all privileges are known to be there.
        needs = [(_choose_privilege(session, trial, change), ctx.database, change.table.name) for change in changes]
        engine = session.executor.services.engine
        privileges.check(engine.catalog, ctx, [*needs, *(("DROP", ctx.database, name) for name in dropped)])
        locked = [*(change.table.name for change in changes if not change.is_new), *dropped]
        async with engine.with_table_exclusive(ctx, [schema.catalog.tables[ctx.database, name] for name in locked]):
            for change, (privilege, _, _) in zip(changes, needs, strict=True):
                if change.forbidden_rows and not change.is_new:
                    await _check_rows(session, change)
                for sql in change.write_index_statements() if privilege == "INDEX" else [change.write_statement()]:
                    await run_mysql(session, sql)
            if dropped:
                await run_mysql(session, f"DROP TABLE {', '.join(map(backtick, dropped))}")


def _choose_privilege(session: Session, trial: Trial, change: TableChange) -> str:
    """Return the privilege for a change. MySQL lets an account change indexes with either ALTER or INDEX."""
    if change.is_new:
        return "CREATE"
    visibility = Visibility(session.executor.services.engine.catalog, session.ctx)
    may_alter = "ALTER" in visibility.privileges_on(change.table.database, change.table.name)
    keeps_constraints = all(new.constraints == trial.before[oid].constraints for oid, new in trial.after.items())
    is_index_statement = trial.response.tag in ("CREATE INDEX", "DROP INDEX")
    return "INDEX" if is_index_statement and keeps_constraints and not may_alter else "ALTER"


async def _check_rows(session: Session, change: TableChange) -> None:
    def check(cursor: duckdb.DuckDBPyConnection) -> None:
        for condition, error in change.forbidden_rows:
            if cursor.execute(f"SELECT 1 FROM {change.table.physical_name} WHERE {condition} LIMIT 1").fetchall():
                raise error

    services = session.executor.services
    await services.engine.apply_queue.wait(services.engine.visible_lsn)
    await run_on_column_store(DdlRun(session.ctx, services.engine, services, session.ctx.database), check)


def _send_notices(session: Session, trial: Trial) -> None:
    for notice in trial.response.notices:
        session.client.send(encode_notice(b"N", notice))
    # Django adds all its foreign keys as deferrable ones. An earlier check can reject more, but never accepts more.
    for table in trial.after.values():
        for key in table.constraints:
            if key.is_deferrable:
                send_notice(session, f'foreign key "{key.name}" is created as NOT DEFERRABLE', "WARNING", "01000")
