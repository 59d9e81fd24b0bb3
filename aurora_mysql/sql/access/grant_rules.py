"""Rules for account management: who may grant which privileges, and which accounts are protected."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from aurora_mysql.catalog.accounts import Grant
from aurora_mysql.catalog.engine_versions import MYSQL_80
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.access.built_in_roles import SUPERUSER_ROLE
from aurora_mysql.sql.access.privileges import (
    ALL,
    DYNAMIC_PRIVILEGES,
    Account,
    access_denied_error,
    accounts_of,
    grantable_privileges,
    grants_of,
    has_global_privilege,
    has_privilege,
    list_dynamic_privileges,
    name_client,
    privileges_at_level,
    privileges_of,
    translate_privileges,
)
from aurora_mysql.sql.context.plan import PlanContext, Privilege
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.udf.like import LikePattern, matches_exactly

SYSTEM_USER = "SYSTEM_USER"
#: Replaces % in a pattern that is itself matched against another pattern.
_ANY = "\0"


@dataclass(frozen=True)
class PrivilegeList:
    """The privileges in a GRANT or REVOKE: `names` at its level, (privilege, column) pairs, and GRANT OPTION."""

    names: frozenset[str]
    columns: frozenset[tuple[str, str]]
    option: bool


def require_any(plan_ctx: PlanContext, first: Privilege, *others: Privilege) -> None:
    """Require any one of these privileges. If the user has none, the error names the first."""
    catalog = plan_ctx.engine.catalog
    accounts = accounts_of(catalog, plan_ctx.ctx)
    plan_ctx.require(*next((need for need in (first, *others) if has_privilege(catalog, accounts, *need)), first))


# -- protected accounts ---------------------------------------------------------------------------------------------


def is_system_account(catalog: Catalog, account: Account) -> bool:
    """Return True if the account itself has SYSTEM_USER. Having it through a role protects only sessions."""
    return has_privilege(catalog, frozenset((account,)), SYSTEM_USER, "", "")


def check_system_accounts(catalog: Catalog, ctx: SessionContext, accounts: Iterable[Account]) -> None:
    """Raise 1227 if one of `accounts` has SYSTEM_USER and the session does not."""
    if not has_global_privilege(catalog, ctx, SYSTEM_USER) and any(is_system_account(catalog, one) for one in accounts):
        raise mysql_error(ER.SPECIFIC_ACCESS_DENIED_ERROR, SYSTEM_USER)


def check_system_definer(catalog: Catalog, ctx: SessionContext, definer: str) -> None:
    """Raise 1227 if the account `definer` (user@host) has SYSTEM_USER and the session does not."""
    user, _, host = definer.rpartition("@")
    check_system_accounts(catalog, ctx, [(user, host.lower())])


def check_definers(catalog: Catalog, ctx: SessionContext, operation: str, accounts: Collection[Account]) -> None:
    """Check creating, dropping or renaming accounts that are definers of views or stored programs. That changes the
    privileges of those objects, so it raises 4006 without ALLOW_NONEXISTENT_DEFINER and warns (4005) with it."""
    definers = [(view.definer, "a view") for view in catalog.views.values()]
    definers += [(routine.creation.definer, "a stored routine") for routine in catalog.routines.values()]
    definers += [(trigger.creation.definer, "a trigger") for trigger in catalog.triggers.values()]
    definers += [(event.creation.definer, "an event") for event in catalog.events.values()]
    named = {f"{user}@{host}": (user, host) for user, host in accounts}
    affected = [(named[definer], kind) for definer, kind in dict.fromkeys(definers) if definer in named]
    if affected and not has_global_privilege(catalog, ctx, "ALLOW_NONEXISTENT_DEFINER"):
        account, kind = affected[0]
        raise mysql_error(ER.CANNOT_USER_REFERENCED_AS_DEFINER, operation, *account, kind)
    for account, kind in affected:
        warning = mysql_error(ER.USER_REFERENCED_AS_DEFINER, *account, kind)
        ctx.warn("Warning", warning.errno, warning.message)


# -- grant option --


def _contains(pattern: str, other: str) -> bool:
    """Return True if `pattern` matches every database that the pattern `other` matches."""
    target = re.sub(r"\\(.)|%", lambda match: match[1] or _ANY, other)
    return LikePattern(pattern, "\\", reserved=_ANY).matches(target)


def _applies(grant: Grant, database: str, table: str) -> bool:
    """Return True if the grant covers the whole privilege level."""
    if not grant.database or (grant.database, grant.table) == (database, table):
        return True
    if grant.table or not database:
        return False
    return matches_exactly(grant.database, database) if table else _contains(grant.database, database)


def _has_no_grantor(catalog: Catalog, dynamic: frozenset[str]) -> bool:
    """Return True if no account can grant any of these dynamic privileges.

    This happens if the administrator's privileges were granted individually before dynamic ones existed. In MySQL, a
    user who may update the grant tables can restore them, so such a user may grant them here. The built-in role doesn't
    count, because every cluster has it.
    """
    grants = (grant for grant in catalog.grants.values() if (grant.user, grant.host) != SUPERUSER_ROLE)
    return all(dynamic.isdisjoint(grantable_privileges(grant, catalog.engine_version)) for grant in grants)


def _list_grantable(catalog: Catalog, grants: Iterable[Grant]) -> frozenset[str]:
    """Return the dynamic privileges that `grants` may pass on. An account that could GRANT ALL in 8.0 still can."""
    version = catalog.engine_version
    grantable = frozenset(name for grant in grants for name in grantable_privileges(grant, version))
    earlier = list_dynamic_privileges(MYSQL_80)
    return DYNAMIC_PRIVILEGES if grantable >= translate_privileges(earlier, version) else grantable


def check_grant_option(
    catalog: Catalog, ctx: SessionContext, requested: PrivilegeList, database: str, table: str
) -> None:
    """Check that the session holds the privileges that it grants or revokes, with GRANT OPTION.

    Static privileges share one GRANT OPTION per level. Each dynamic privilege has its own.

    Raises:
        MySQLError: 1045, 1044, 1142, 1143, 1370 for static privileges, 1227 for dynamic ones.
    """
    grants = [grant for grant in grants_of(catalog, accounts_of(catalog, ctx)) if _applies(grant, database, table)]
    held = {name for grant in grants for name in privileges_of(grant, catalog.engine_version)}
    option = any(grant.grant_option for grant in grants)
    names = privileges_at_level(database, table, catalog.engine_version) if ALL in requested.names else requested.names
    names = translate_privileges(names, catalog.engine_version)
    dynamic = names & DYNAMIC_PRIVILEGES
    ungrantable = dynamic - _list_grantable(catalog, grants)
    if ungrantable and not (option and "UPDATE" in held and _has_no_grantor(catalog, ungrantable)):
        raise mysql_error(ER.SPECIFIC_ACCESS_DENIED_ERROR, "GRANT OPTION")
    if names and names == dynamic and not requested.columns:
        return
    missing = sorted(names - dynamic - held) or ([] if option else ["GRANT"])
    if missing:
        raise access_denied_error(name_client(ctx), missing[0], database, table)
    column_grants = {(name, column.lower()) for grant in grants for name, column in grant.columns}
    for name, column in sorted(requested.columns):
        if name not in held and (name, column.lower()) not in column_grants:
            if any(other == name for other, _ in column_grants):
                raise mysql_error(ER.COLUMNACCESS_DENIED_ERROR, name, *name_client(ctx), column, table)
            raise access_denied_error(name_client(ctx), name, database, table)
