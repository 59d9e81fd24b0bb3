"""Route an administrative statement to its planner."""

from __future__ import annotations

from aurora_mysql.errors import unsupported
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor, syntax_error, tokenize
from aurora_mysql.sql.statements.admin import grants, rds_procedures, roles, server_statements, users
from aurora_mysql.sql.statements.admin.alter_instance import plan_alter_instance
from aurora_mysql.sql.statements.admin.checksum import plan_checksum
from aurora_mysql.sql.statements.admin.set_statement import plan_reset_persist, plan_set
from aurora_mysql.sql.statements.admin.xa import plan_xa

_ROLE_PLANNERS = {"CREATE": roles.plan_create_role, "DROP": roles.plan_drop_role}
_ACCOUNT_PLANNERS = {
    "CREATE": users.plan_create_user,
    "ALTER": users.plan_alter_user,
    "DROP": users.plan_drop_user,
    "RENAME": users.plan_rename_user,
}
_PLANNERS = {
    "GRANT": grants.plan_grant,
    "REVOKE": grants.plan_revoke,
    "CHECKSUM": plan_checksum,
    "KILL": server_statements.plan_kill,
    "FLUSH": server_statements.plan_flush,
    "CALL": rds_procedures.plan_call,
    "DO": server_statements.plan_do,
    "USE": server_statements.plan_use,
    "XA": plan_xa,
}


def plan_admin(text: str, plan_ctx: PlanContext) -> Plan:
    """Plan one administrative statement.

    Raises:
        MySQLError: 1064 for an unknown statement or a syntax error, 1235 for an unsupported statement.
    """
    cur = TokenCursor(tokenize(text), text)
    keyword = cur.accept_any(*_PLANNERS, *_ACCOUNT_PLANNERS, "SET", "RESET", "ANALYZE", "OPTIMIZE", "CHECK", "REPAIR")
    if keyword is None:
        raise cur.syntax_error()
    if keyword == "RESET":
        if not cur.accept_word("PERSIST"):
            raise unsupported("RESET")
        return plan_reset_persist(cur, plan_ctx)
    if keyword == "SET":
        if cur.accept_word("PASSWORD"):
            return users.plan_set_password(cur, plan_ctx)
        if cur.accept_word("DEFAULT", "ROLE"):
            return roles.plan_set_default_role(cur, plan_ctx)
        if cur.accept_word("ROLE"):
            return roles.plan_set_role(cur, plan_ctx)
        if cur.accept_word("RESOURCE"):
            raise unsupported("resource groups")
        return plan_set(cur, plan_ctx)
    if keyword == "ALTER" and cur.accept_word("INSTANCE"):
        return plan_alter_instance(cur, plan_ctx)
    if keyword in _ROLE_PLANNERS and cur.accept_word("ROLE"):
        return _ROLE_PLANNERS[keyword](cur, plan_ctx)
    if keyword in _ACCOUNT_PLANNERS:
        if not cur.accept_word("USER"):
            raise syntax_error(text, 0)
        return _ACCOUNT_PLANNERS[keyword](cur, plan_ctx)
    if keyword in _PLANNERS:
        return _PLANNERS[keyword](cur, plan_ctx)
    return server_statements.plan_maintenance(keyword, cur, plan_ctx)
