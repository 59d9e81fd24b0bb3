"""Describes privileges and the options of accounts, for SHOW PRIVILEGES and SHOW CREATE USER."""

from __future__ import annotations

from aurora_mysql.catalog.account_controls import DEFAULT_LIFETIME, UNBOUNDED, read_controls
from aurora_mysql.catalog.accounts import User
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.privileges import list_dynamic_privileges
from aurora_mysql.sql.statements.show.scan import Scan

_ADMIN, _TABLES = "Server Admin", "Tables"
_PROGRAMS = "Functions,Procedures"

_PRIVILEGES = [
    ("Alter", _TABLES, "To alter the table"),
    ("Alter routine", _PROGRAMS, "To alter or drop stored functions/procedures"),
    ("Create", "Databases,Tables,Indexes", "To create new databases and tables"),
    ("Create routine", "Databases", "To use CREATE FUNCTION/PROCEDURE"),
    ("Create role", _ADMIN, "To create new roles"),
    ("Create temporary tables", "Databases", "To use CREATE TEMPORARY TABLE"),
    ("Create view", _TABLES, "To create new views"),
    ("Create user", _ADMIN, "To create new users"),
    ("Delete", _TABLES, "To delete existing rows"),
    ("Drop", "Databases,Tables", "To drop databases, tables, and views"),
    ("Drop role", _ADMIN, "To drop roles"),
    ("Event", _ADMIN, "To create, alter, drop and execute events"),
    ("Execute", _PROGRAMS, "To execute stored routines"),
    ("File", "File access on server", "To read and write files on the server"),
    ("Grant option", "Databases,Tables,Functions,Procedures", "To give to other users those privileges you possess"),
    ("Index", _TABLES, "To create or drop indexes"),
    ("Insert", _TABLES, "To insert data into tables"),
    ("Lock tables", "Databases", "To use LOCK TABLES (together with SELECT privilege)"),
    ("Process", _ADMIN, "To view the plain text of currently executing queries"),
    ("References", "Databases,Tables", "To have references on tables"),
    ("Reload", _ADMIN, "To reload or refresh tables, logs and privileges"),
    ("Replication client", _ADMIN, "To ask where the slave or master servers are"),
    ("Replication slave", _ADMIN, "To read binary log events from the master"),
    ("Select", _TABLES, "To retrieve rows from table"),
    ("Show databases", _ADMIN, "To see all databases with SHOW DATABASES"),
    ("Show view", _TABLES, "To see views with SHOW CREATE VIEW"),
    ("Shutdown", _ADMIN, "To shut down the server"),
    ("Super", _ADMIN, "To use KILL thread, SET GLOBAL, CHANGE MASTER, etc."),
    ("Trigger", _TABLES, "To use triggers"),
    ("Create tablespace", _ADMIN, "To create/alter/drop tablespaces"),
    ("Update", _TABLES, "To update existing rows"),
    ("Usage", _ADMIN, "No privileges - allow connect only"),
]


def list_privileges(scan: Scan) -> list[Row]:
    """Return the rows of SHOW PRIVILEGES: each privilege with its context and MySQL's description."""
    dynamic = list_dynamic_privileges(scan.catalog.engine_version)
    return [*_PRIVILEGES, *((name, _ADMIN, "") for name in sorted(dynamic))]


def format_account_options(user: User, *, with_defaults: bool = False) -> str:
    """Return the clauses of CREATE USER that follow the credentials. `with_defaults` includes limits that are 0."""
    controls = read_controls(user)
    limits = _format_limits(
        with_defaults,
        MAX_CONNECTIONS_PER_HOUR=controls.max_connections_per_hour,
        MAX_USER_CONNECTIONS=controls.max_user_connections,
    )
    days = controls.lifetime_days
    lifetime = {DEFAULT_LIFETIME: " DEFAULT", 0: " NEVER"}.get(days, f" INTERVAL {days} DAY")
    lockout = _format_limits(
        with_defaults,
        FAILED_LOGIN_ATTEMPTS=controls.failed_login_attempts,
        PASSWORD_LOCK_TIME="UNBOUNDED" if controls.lock_days == UNBOUNDED else controls.lock_days,
    )
    return (
        f"REQUIRE {'SSL' if user.require_ssl else 'NONE'}{' WITH' if limits else ''}{limits} "
        f"PASSWORD EXPIRE{'' if user.password_expired else lifetime} ACCOUNT {'LOCK' if user.locked else 'UNLOCK'} "
        f"PASSWORD HISTORY DEFAULT PASSWORD REUSE INTERVAL DEFAULT PASSWORD REQUIRE CURRENT DEFAULT{lockout}"
    )


def _format_limits(with_defaults: bool, **options: int | str) -> str:
    return "".join(f" {name} {value}" for name, value in options.items() if value or with_defaults)
