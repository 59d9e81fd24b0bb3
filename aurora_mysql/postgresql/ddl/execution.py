"""Run MySQL's schema statements for a PostgreSQL client."""

from __future__ import annotations

import datetime as dt
from collections.abc import Iterator
from contextlib import contextmanager

from aurora_mysql.catalog.name_case import fold_name
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.messages import encode_notice
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.sql.access.privileges import INTERNAL_USER

#: The errors for definitions that PostgreSQL allows: MySQL's limits on names, sizes, keys and expressions.
_DEFINITION_LIMITS = frozenset(
    (
        ER.DUP_FIELDNAME,
        ER.DUP_KEYNAME,
        ER.WRONG_FIELD_SPEC,
        ER.INVALID_DEFAULT,
        ER.TOO_MANY_KEYS,
        ER.TOO_MANY_KEY_PARTS,
        ER.TOO_LONG_KEY,
        ER.TOO_BIG_FIELDLENGTH,
        ER.WRONG_AUTO_KEY,
        ER.BLOB_CANT_HAVE_DEFAULT,
        ER.WRONG_DB_NAME,
        ER.WRONG_TABLE_NAME,
        ER.TOO_MANY_FIELDS,
        ER.TOO_BIG_ROWSIZE,
        ER.WRONG_COLUMN_NAME,
        ER.BLOB_KEY_WITHOUT_LENGTH,
        ER.CANNOT_ADD_FOREIGN,
        ER.WRONG_USAGE,
        ER.WRONG_NAME_FOR_INDEX,
        ER.TRUNCATED_WRONG_VALUE,
        ER.TOO_BIG_SCALE,
        ER.TOO_BIG_PRECISION,
        ER.FK_NO_INDEX_PARENT,
        ER.FK_COLUMN_NOT_NULL,
        ER.FK_COLUMN_CANNOT_CHANGE,
        ER.FK_COLUMN_CANNOT_CHANGE_CHILD,
        ER.UNSUPPORTED_ACTION_ON_GENERATED_COLUMN,
        ER.DEPENDENT_BY_GENERATED_COLUMN,
        ER.GENERATED_COLUMN_REF_AUTO_INC,
        ER.JSON_USED_AS_KEY,
        ER.DEPENDENT_BY_DEFAULT_GENERATED_VALUE,
        ER.FK_INCOMPATIBLE_COLUMNS,
        ER.CHECK_CONSTRAINT_REFERS_AUTO_INCREMENT_COLUMN,
        ER.CHECK_CONSTRAINT_CLAUSE_USING_FK_REFER_ACTION_COLUMN,
        ER.DEPENDENT_BY_FUNCTIONAL_INDEX,
        ER.FUNCTIONAL_INDEX_REF_AUTO_INCREMENT,
        ER.FUNCTIONAL_INDEX_ON_LOB,
        ER.DEPENDENT_BY_CHECK_CONSTRAINT,
    )
)


class DefinitionLimitError(PgError):
    """MySQL's tables can't have a definition in the way in which the endpoint has written it."""


@contextmanager
def skip_key_checks(session: Session) -> Iterator[None]:
    before = session.ctx.get_variable("foreign_key_checks")
    session.ctx.set_variables({"foreign_key_checks": False})
    try:
        yield
    finally:
        session.ctx.set_variables({"foreign_key_checks": before})


@contextmanager
def skip_privileges(session: Session) -> Iterator[None]:
    """Run generated statements as the server, after the caller has checked what PostgreSQL would require."""
    ctx = session.ctx
    user = ctx.user
    ctx.user = INTERNAL_USER
    try:
        yield
    finally:
        ctx.user = user


async def run_mysql(session: Session, sql: str) -> None:
    """Run a statement with the client's privileges, at the time that now() has."""
    session.ctx.set_variables({"timestamp": session.now.replace(tzinfo=dt.UTC).timestamp()})
    try:
        async for _ in session.executor.execute(session.ctx, sql):
            pass
    except MySQLError as error:
        if error.errno in _DEFINITION_LIMITS:
            hint = f"The limits of MySQL's tables apply: {error.message}"
            raise DefinitionLimitError("0A000", "this definition is not supported", hint=hint) from error
        raise
    finally:
        session.ctx.set_variables({"timestamp": 0})


def refuse_upper_case(session: Session, kind: str, name: str) -> None:
    """Raise 42602 for a new name that the cluster would fold, after which its quoted spelling would not find it."""
    if fold_name(name, session.catalog) != name:
        message = f'{kind} name "{name}" must be in lower case, because the cluster has lower_case_table_names = 1'
        raise PgError("42602", message)


def send_notice(session: Session, message: str, severity: str = "NOTICE", sqlstate: str = "00000") -> None:
    session.client.send(encode_notice(b"N", {"S": severity, "V": severity, "C": sqlstate, "M": message}))
