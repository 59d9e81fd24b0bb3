"""Run MySQL's schema statements for a PostgreSQL client."""

from __future__ import annotations

import datetime as dt

from aurora_mysql.errors import MySQLError
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.messages import encode_notice
from aurora_mysql.postgresql.statement import Session

#: The errors for definitions that PostgreSQL allows: MySQL's limits on names, sizes, keys and expressions.
_DEFINITION_LIMITS = frozenset(
    (1060, 1061, 1063, 1067, 1069, 1070, 1071, 1074, 1075, 1101, 1102, 1103, 1117, 1118, 1166, 1170, 1215, 1221, 1280,
     1292, 1425, 1426, 1822, 1830, 1832, 1833, 3106, 3108, 3109, 3152, 3766, 3780, 3818, 3823, 3837, 3959)
)  # fmt: skip


async def run_mysql(session: Session, sql: str) -> None:
    """Run a statement with the client's privileges, at the time that now() has."""
    session.ctx.set_variables({"timestamp": session.now.replace(tzinfo=dt.UTC).timestamp()})
    try:
        async for _ in session.executor.execute(session.ctx, sql):
            pass
    except MySQLError as error:
        if error.errno in _DEFINITION_LIMITS:
            raise unsupported("this definition", f"The limits of MySQL's tables apply: {error.message}") from error
        raise
    finally:
        session.ctx.set_variables({"timestamp": 0})


def send_notice(session: Session, message: str, severity: str = "NOTICE", sqlstate: str = "00000") -> None:
    session.client.send(encode_notice(b"N", {"S": severity, "V": severity, "C": sqlstate, "M": message}))
