"""Format the creation attributes that all stored programs share: definer, timestamps and character sets."""

from __future__ import annotations

import datetime as dt

from aurora_mysql.catalog.model import Creation
from aurora_mysql.sql.parse.ddl.printer import quote_account


def account_text(definer: str) -> str:
    user, _, host = definer.rpartition("@")
    return quote_account(user, host)


def utc_datetime(us: int) -> dt.datetime:
    return dt.datetime.fromtimestamp(us // 1_000_000, dt.UTC).replace(tzinfo=None)


def charset_columns(creation: Creation) -> tuple[str, str, str]:
    return creation.charset, creation.collation, creation.database_collation
