"""Define the roles that every cluster has, as on Aurora. They are stored like any other role."""

from __future__ import annotations

from aurora_mysql.catalog.accounts import Grant, User
from aurora_mysql.catalog.model import Catalog, CatalogDelta
from aurora_mysql.sql.access.privileges import DATABASE_PRIVILEGES, S3_ROLES

SUPERUSER_ROLE = ("rds_superuser_role", "%")
#: These are the role's privileges in Aurora MySQL 3.04.
_SUPERUSER_PRIVILEGES = DATABASE_PRIVILEGES | {
    "RELOAD", "PROCESS", "SHOW DATABASES", "REPLICATION SLAVE", "REPLICATION CLIENT", "CREATE USER", "CREATE ROLE",
    "DROP ROLE", "APPLICATION_PASSWORD_ADMIN", "CONNECTION_ADMIN", "ROLE_ADMIN", "SET_USER_ID", "SHOW_ROUTINE",
    "XA_RECOVER_ADMIN",
}  # fmt: skip


def build_missing_roles(catalog: Catalog) -> CatalogDelta:
    """Return the delta that creates the missing roles. An existing account with such a name stays as it is."""
    missing = [role for role in (*((name, "%") for name in S3_ROLES), SUPERUSER_ROLE) if role not in catalog.users]
    grant = Grant(*SUPERUSER_ROLE, "", "", _SUPERUSER_PRIVILEGES, grant_option=True)
    return CatalogDelta(
        users={role: User(*role, locked=True, password_expired=True) for role in missing},
        grants={(*SUPERUSER_ROLE, "", ""): grant} if SUPERUSER_ROLE in missing else {},
    )
