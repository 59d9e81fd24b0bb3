"""Decide which routines an account may call. Its mirror gets those privileges, so PostgreSQL checks each call."""

from __future__ import annotations

import json
from collections.abc import Mapping
from enum import StrEnum

from aurora_mysql.catalog.accounts import GRANT_OPTION, object_level
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.catalog.postgresql import PostgresqlObject
from aurora_mysql.postgresql.code.routines import read_routine
from aurora_mysql.postgresql.lexer import quote_literal
from aurora_mysql.sql.access.privileges import Account, has_privilege

CALLABLE_KINDS = ("FUNCTION", "PROCEDURE", "AGGREGATE")
#: The mirror resolves each identity, because the version that has printed it may quote other names.
_SET_CALLERS = """
DECLARE
    identity text;
    callers text;
    routine regprocedure;
BEGIN
    FOR identity, callers IN SELECT * FROM pg_catalog.json_each_text({}) LOOP
        BEGIN
            routine := pg_catalog.to_regprocedure(identity);
        EXCEPTION WHEN undefined_object OR invalid_schema_name THEN
            CONTINUE;  -- the account can't see the table whose type a parameter has
        END;
        CONTINUE WHEN routine IS NULL OR callers = CASE
            WHEN pg_catalog.has_function_privilege(0::oid, routine::oid, 'EXECUTE') THEN 'PUBLIC, CURRENT_USER'
            WHEN pg_catalog.has_function_privilege(routine::oid, 'EXECUTE') THEN 'CURRENT_USER' ELSE '' END;
        EXECUTE pg_catalog.format('REVOKE ALL ON ROUTINE %s FROM PUBLIC, CURRENT_USER', routine);
        IF callers <> '' THEN
            EXECUTE pg_catalog.format('GRANT ALL ON ROUTINE %s TO %s', routine, callers);
        END IF;
    END LOOP;
END"""


class Callers(StrEnum):
    """These roles of a mirror database may call a routine."""

    ALL = "PUBLIC, CURRENT_USER"
    ACCOUNT = "CURRENT_USER"
    NOBODY = ""


class RoutineAccess:
    """Has the privileges of one account on the routines of a database. `accounts` also has its active roles."""

    def __init__(self, catalog: Catalog, database: str, account: Account, accounts: frozenset[Account]) -> None:
        self._catalog = catalog
        self._database = database
        self._account = account
        self._accounts = accounts
        self._held: dict[str, bool] = {}

    def _has(self, privilege: str) -> bool:
        if privilege not in self._held:
            self._held[privilege] = has_privilege(self._catalog, self._accounts, privilege, self._database, "")
        return self._held[privilege]

    def owns(self, routine: PostgresqlObject) -> bool:
        """Return True if the account may grant and revoke EXECUTE. No REVOKE keeps it from calling the routine."""
        # An account that may replace a routine that has its caller's privileges gains nothing by calling it.
        is_author = self._has("ALTER ROUTINE") if routine.definer is None else routine.definer == self._account
        return is_author or (self._has("EXECUTE") and self._has(GRANT_OPTION))

    def may_call(self, routine: PostgresqlObject) -> bool:
        if routine.is_public or (routine.is_public is None and (routine.definer is None or self._has("EXECUTE"))):
            return True
        level = self._database, object_level(routine.id)
        return any((*account, *level) in self._catalog.grants for account in self._accounts) or self.owns(routine)

    def list_restricted(self) -> dict[str, Callers]:
        """Return the callers of each routine that doesn't have PostgreSQL's default, by its identity."""
        restricted = {}
        for one in self._catalog.objects.values():
            if one.database != self._database or (one.is_public is None and one.definer is None):
                continue
            if one.is_public is None and read_routine(one.statements[0]).is_trigger:
                continue  # CREATE TRIGGER doesn't need EXECUTE on the database
            if not self.may_call(one):
                restricted[one.identity] = Callers.NOBODY
            elif not one.is_public:
                restricted[one.identity] = Callers.ACCOUNT
        return restricted


def write_callers(callers: Mapping[str, Callers]) -> str:
    """Return the statement that sets the privileges on those of the routines that exist."""
    return f"DO {quote_literal(_SET_CALLERS.format(quote_literal(json.dumps(callers))))}"
