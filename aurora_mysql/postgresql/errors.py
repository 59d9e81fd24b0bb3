"""The errors that PostgreSQL clients receive, and their translation from the engine's errors."""

from __future__ import annotations

from collections.abc import Mapping

from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.errors.messages import NOTHING_COMMITTED

_ERRNOS_BY_SQLSTATE = {
    # Not 40003, because many clients retry after any error of class 40.
    "08007": (ER.ERROR_DURING_COMMIT,),
    "0A000": (ER.NOT_SUPPORTED_YET,),
    "21000": (ER.SUBQUERY_NO_1_ROW,),
    "22001": (ER.DATA_TOO_LONG,),
    "22003": (ER.WARN_DATA_OUT_OF_RANGE, ER.DATA_OUT_OF_RANGE, ER.AUTOINC_READ_FAILED),
    "22007": (ER.TRUNCATED_WRONG_VALUE,),
    "22012": (ER.DIVISION_BY_ZERO,),
    "22P02": (ER.TRUNCATED_WRONG_VALUE_FOR_FIELD, ER.WARN_DATA_TRUNCATED, ER.INVALID_JSON_TEXT),
    "23502": (ER.BAD_NULL_ERROR, ER.NO_DEFAULT_FOR_FIELD, ER.INVALID_USE_OF_NULL),
    "23503": (ER.NO_REFERENCED_ROW_2, ER.ROW_IS_REFERENCED_2, ER.NO_REFERENCED_ROW, ER.ROW_IS_REFERENCED),
    "23505": (ER.DUP_ENTRY, ER.DUP_ENTRY_WITH_KEY_NAME),
    "23514": (ER.CHECK_CONSTRAINT_VIOLATED, ER.VIEW_CHECK_FAILED, ER.NO_PARTITION_FOR_GIVEN_VALUE),
    "25006": (ER.CANT_EXECUTE_IN_READ_ONLY_TRANSACTION, ER.READ_ONLY_MODE, ER.OPTION_PREVENTS_STATEMENT),
    "28000": (
        ER.ACCOUNT_HAS_BEEN_LOCKED,
        ER.SECURE_TRANSPORT_REQUIRED,
        ER.USER_ACCESS_DENIED_FOR_USER_ACCOUNT_BLOCKED_BY_PASSWORD_LOCK,
        ER.MUST_CHANGE_PASSWORD_LOGIN,
    ),
    "28P01": (ER.ACCESS_DENIED_ERROR,),
    "2BP01": (ER.FK_CANNOT_DROP_PARENT, ER.DROP_INDEX_FK, ER.FK_COLUMN_CANNOT_DROP, ER.FK_COLUMN_CANNOT_DROP_CHILD),
    "3B001": (ER.SP_DOES_NOT_EXIST,),
    "3D000": (ER.BAD_DB_ERROR, ER.DB_DROP_EXISTS, ER.NO_DB_ERROR),
    "40001": (ER.TABLE_DEF_CHANGED,),
    "40P01": (ER.LOCK_DEADLOCK,),
    "42501": (
        ER.TABLEACCESS_DENIED_ERROR,
        ER.COLUMNACCESS_DENIED_ERROR,
        ER.DBACCESS_DENIED_ERROR,
        ER.SPECIFIC_ACCESS_DENIED_ERROR,
        ER.PROCACCESS_DENIED_ERROR,
        ER.VIEW_INVALID,
    ),
    "42601": (ER.PARSE_ERROR,),
    "42701": (ER.DUP_FIELDNAME,),
    "42703": (ER.BAD_FIELD_ERROR,),
    "42P01": (ER.NO_SUCH_TABLE, ER.BAD_TABLE_ERROR),
    "42P04": (ER.DB_CREATE_EXISTS,),
    "42P07": (ER.TABLE_EXISTS_ERROR, ER.DUP_KEYNAME),
    "53100": (ER.RECORD_FILE_FULL, ER.DISK_FULL),
    "53200": (ER.OUT_OF_RESOURCES, ER.OUTOFMEMORY),
    "53300": (ER.CON_COUNT_ERROR, ER.TOO_MANY_USER_CONNECTIONS),
    "53400": (ER.USER_LIMIT_REACHED,),
    "54000": (ER.JSON_KEY_TOO_BIG, ER.CAPACITY_EXCEEDED),
    "54001": (ER.STACK_OVERRUN_NEED_MORE,),
    "55P03": (ER.LOCK_WAIT_TIMEOUT, ER.LOCK_NOWAIT),
    "57014": (ER.QUERY_INTERRUPTED, ER.QUERY_TIMEOUT),
    "57P01": (ER.SERVER_SHUTDOWN,),
    "57P03": (ER.SERVER_OFFLINE_MODE,),
    "57P05": (ER.CLIENT_INTERACTION_TIMEOUT,),
    "P0001": (ER.SIGNAL_EXCEPTION,),
}
_SQLSTATE_BY_ERRNO = {errno: sqlstate for sqlstate, errnos in _ERRNOS_BY_SQLSTATE.items() for errno in errnos}
#: Some clients recognize these errors by PostgreSQL's text.
_MESSAGES_BY_ERRNO: dict[int, str] = {
    ER.LOCK_DEADLOCK: "deadlock detected",
    ER.LOCK_WAIT_TIMEOUT: "canceling statement due to lock timeout",
}


class PgError(Exception):
    """An error for a PostgreSQL client. `fields` are those of ErrorResponse, by their one-letter codes."""

    def __init__(self, sqlstate: str, message: str, *, hint: str = "", fields: Mapping[str, str] | None = None) -> None:
        super().__init__(message)
        self.sqlstate, self.message = sqlstate, message
        self.fields = {"S": "ERROR", "V": "ERROR", **(fields or {}), "C": sqlstate, "M": message}
        if hint:
            self.fields["H"] = hint
        #: The nearest MySQL error number, for the audit log and the digests.
        self.errno = _ERRNOS_BY_SQLSTATE.get(sqlstate, (ER.UNKNOWN_ERROR,))[0]

    @property
    def is_fatal(self) -> bool:
        """True if the session ends after this error."""
        return self.fields["V"] != "ERROR"

    def as_fatal(self) -> PgError:
        self.fields.update(S="FATAL", V="FATAL")
        return self


def unsupported(feature: str, hint: str = "docs/reference/postgresql.md lists what this endpoint supports.") -> PgError:
    return PgError("0A000", f"{feature} is not supported", hint=hint)


def protocol_violation(message: str) -> PgError:
    return PgError("08P01", message)


def translate_error(error: MySQLError) -> PgError:
    """Return the PostgreSQL form of an engine error."""
    sqlstate = _SQLSTATE_BY_ERRNO.get(error.errno, "XX000" if error.sqlstate == "HY000" else error.sqlstate)
    if error.errno == ER.ERROR_DURING_COMMIT and NOTHING_COMMITTED in error.message:
        sqlstate = "40000"
    translated = PgError(sqlstate, _MESSAGES_BY_ERRNO.get(error.errno, error.message))
    if sqlstate == "0A000":
        translated.fields["H"] = "The MySQL endpoint has the same limit."
    translated.errno = error.errno
    return translated
