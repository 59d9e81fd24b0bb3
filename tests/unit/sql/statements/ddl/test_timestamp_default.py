"""A TIMESTAMP column's literal default is one instant, which SHOW CREATE TABLE prints in the session's time zone."""

import datetime as dt
from zoneinfo import ZoneInfo

import pytest

from aurora_mysql.catalog.model import Column, ColumnType
from aurora_mysql.catalog.timestamp_default import format_default, local_default

WEST = dt.timezone(dt.timedelta(hours=-3))


@pytest.mark.parametrize(
    ("utc", "scale", "zone", "written", "in_the_west"),
    [
        ("2020-01-01 10:00:00", 0, "Europe/Helsinki", "'2020-01-01 12:00:00'", "'2020-01-01 07:00:00'"),
        ("2020-06-01 01:00:00.5", 3, "Asia/Kolkata", "'2020-06-01 06:30:00.500'", "'2020-05-31 22:00:00.500'"),
        # The offset was -00:44:30.
        ("1971-01-01 10:00:00", 0, "Africa/Monrovia", "'1971-01-01 10:00:00'", "'1971-01-01 07:00:00'"),
    ],
)
def test_the_default_is_shown_in_the_requested_zone(utc, scale, zone, written, in_the_west):
    default = format_default(dt.datetime.fromisoformat(utc), scale, ZoneInfo(zone))
    column = Column("c", ColumnType("timestamp", scale=scale), default=default)
    assert (local_default(column), local_default(column, WEST)) == (written, in_the_west)


@pytest.mark.parametrize(
    ("type_name", "default"),
    [("timestamp", "'2020-01-01 12:00:00'"), ("timestamp", None), ("varchar", "'2020-01-01 12:00:00+02:00'")],
)
def test_other_defaults_are_unchanged(type_name, default):
    assert local_default(Column("c", ColumnType(type_name), default=default), WEST) == default
