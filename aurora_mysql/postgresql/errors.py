"""The errors that PostgreSQL clients receive, and their translation from the engine's errors."""

from __future__ import annotations

from collections.abc import Mapping

from aurora_mysql.errors import MySQLError

_ERRNOS_BY_SQLSTATE = {
    "0A000": (1235,),
    "21000": (1242,),
    "22001": (1406,),
    "22003": (1264, 1690, 1467),
    "22007": (1292,),
    "22012": (1365,),
    "22P02": (1366, 1265, 3140),
    "23502": (1048, 1364, 1138),
    "23503": (1452, 1451, 1216, 1217),
    "23505": (1062, 1586),
    "23514": (3819, 1369, 1526),
    "25006": (1792, 1836, 1290),
    "28000": (3118, 3159, 3955, 1862),
    "28P01": (1045,),
    "2BP01": (3730, 1553, 1828, 1829),
    "3B001": (1305,),
    "3D000": (1049, 1008, 1046),
    "40001": (1412,),
    "40P01": (1213,),
    "42501": (1142, 1143, 1044, 1227, 1370, 1356),
    "42601": (1064,),
    "42701": (1060,),
    "42703": (1054,),
    "42P01": (1146, 1051),
    "42P04": (1007,),
    "42P07": (1050, 1061),
    "53100": (1114, 1021),
    "53200": (1041, 1037),
    "53300": (1040, 1203),
    "53400": (1226,),
    "54000": (3151, 3170),
    "54001": (1436,),
    "55P03": (1205, 3572),
    "57014": (1317, 3024),
    "57P01": (1053,),
    "57P03": (3032,),
    "57P05": (4031,),
    "P0001": (1644,),
}
_SQLSTATE_BY_ERRNO = {errno: sqlstate for sqlstate, errnos in _ERRNOS_BY_SQLSTATE.items() for errno in errnos}
_UNKNOWN_ERRNO = 1105


class PgError(Exception):
    """An error for a PostgreSQL client. `fields` are those of ErrorResponse, by their one-letter codes."""

    def __init__(self, sqlstate: str, message: str, *, hint: str = "", fields: Mapping[str, str] | None = None) -> None:
        super().__init__(message)
        self.sqlstate, self.message = sqlstate, message
        self.fields = {"S": "ERROR", "V": "ERROR", **(fields or {}), "C": sqlstate, "M": message}
        if hint:
            self.fields["H"] = hint
        #: The nearest MySQL error number, for the audit log and the digests.
        self.errno = _ERRNOS_BY_SQLSTATE.get(sqlstate, (_UNKNOWN_ERRNO,))[0]

    @property
    def is_fatal(self) -> bool:
        """True if the session ends after this error."""
        return self.fields["V"] != "ERROR"

    def as_fatal(self) -> PgError:
        self.fields.update(S="FATAL", V="FATAL")
        return self


def unsupported(feature: str, hint: str = "docs/postgresql.md lists what this endpoint supports.") -> PgError:
    return PgError("0A000", f"{feature} is not supported", hint=hint)


def protocol_violation(message: str) -> PgError:
    return PgError("08P01", message)


def translate_error(error: MySQLError) -> PgError:
    """Return the PostgreSQL form of an engine error."""
    sqlstate = _SQLSTATE_BY_ERRNO.get(error.errno, "XX000" if error.sqlstate == "HY000" else error.sqlstate)
    translated = PgError(sqlstate, error.message)
    if sqlstate == "0A000":
        translated.fields["H"] = "The MySQL endpoint has the same limit."
    translated.errno = error.errno
    return translated
