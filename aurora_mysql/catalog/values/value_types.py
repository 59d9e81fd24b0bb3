"""The Python types of a column's stored value, and of the values in a parsed JSON document."""

from __future__ import annotations

import datetime as dt
from decimal import Decimal

from aurora_mysql.catalog.values.zero_date import ZeroDate

#: A value as a column stores it. A datetime has no time zone, and is in UTC for a TIMESTAMP.
type StorageValue = int | float | Decimal | str | bytes | dt.date | dt.datetime | dt.timedelta | ZeroDate | None

#: A parsed document of SQL's JSON type, or a value in it. Dates, times and bytes are `TaggedString` objects.
type JsonNode = bool | int | float | Decimal | str | list["JsonNode"] | dict[str, "JsonNode"] | None
