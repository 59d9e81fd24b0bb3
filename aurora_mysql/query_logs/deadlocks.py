"""Write each deadlock to the instance's log while `innodb_print_all_deadlocks` is on.

That log is not encrypted, so an entry has neither the locked keys nor the literals of the statements.
"""

from __future__ import annotations

import logging

from aurora_mysql.core.types import LockEntry
from aurora_mysql.engine.locks.report import get_latest_deadlock
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.parse.tokens.digest import compute_digest
from aurora_mysql.sql.statements.show.information_schema.locks import find_session
from aurora_mysql.sql.statements.show.innodb_status import describe_lock

log = logging.getLogger(__name__)

_MAX_REQUESTS, _MAX_STATEMENT_CHARS = 10, 2048


def log_deadlock(services: InstanceServices, victim_sql: str) -> None:
    """Log the latest deadlock. Call this for its victim, before the rollback lets the other statements end."""
    engine = services.engine
    if not services.variables.global_value("innodb_print_all_deadlocks"):
        return
    if (deadlock := get_latest_deadlock(engine.locks)) is None:
        return
    engine.native.refresh_activity()
    requests = "; ".join(
        _describe_request(services, request, victim_sql if request.owner_id == deadlock.victim_id else "")
        for request in deadlock.cycle[:_MAX_REQUESTS]
    )
    log.warning("deadlock found, rolling back transaction %d: %s", deadlock.victim_id, requests)


def _describe_request(services: InstanceServices, request: LockEntry, sql: str) -> str:
    session = find_session(services.engine, request.session_id)
    lock = describe_lock(services.engine, request, shows_key=False)
    statement = compute_digest(str(sql or session.shown_info or "")[:_MAX_STATEMENT_CHARS]).text
    return (
        f"transaction {request.owner_id} (connection {session.connection_id}, user {session.user.user!r}) "
        f"waits for {lock!r} in {statement!r}"
    )
