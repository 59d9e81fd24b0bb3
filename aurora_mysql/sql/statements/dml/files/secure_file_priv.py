"""Restrict the server files that statements read and write to the `secure_file_priv` directory."""

from __future__ import annotations

from pathlib import Path

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext


def resolve_secure_path(name: str, plan_ctx: PlanContext, ctx: SessionContext) -> Path:
    """Resolve `name` and its links. Raises 1290 if `secure_file_priv` is not set or the file is outside it."""
    directory = plan_ctx.services.variables.get("secure_file_priv", ctx)
    if directory:
        base = Path(str(directory)).resolve()
        if (path := (base / name).resolve()).is_relative_to(base):
            return path
    raise mysql_error(ER.OPTION_PREVENTS_STATEMENT, "--secure-file-priv")


def resolve_input_file(name: str, plan_ctx: PlanContext, ctx: SessionContext) -> Path:
    """Return the path of a file to read. Raises 1290, 13 if it is missing, or 1085 if it is not a regular file."""
    path = resolve_secure_path(name, plan_ctx, ctx)
    try:
        path.stat()
    except OSError as error:
        raise mysql_error(ER.EE_STAT, name, error.errno, error.strerror) from None
    if not path.is_file():
        raise mysql_error(ER.TEXTFILE_NOT_READABLE, name)
    return path


def resolve_output_file(name: str, plan_ctx: PlanContext, ctx: SessionContext) -> Path:
    """Return the path of a file to create. Raises 1290, or 1086 if it exists."""
    path = resolve_secure_path(name, plan_ctx, ctx)
    if path.exists():
        raise mysql_error(ER.FILE_EXISTS_ERROR, name)
    return path
