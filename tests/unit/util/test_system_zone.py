"""Test how a server's SYSTEM time zone is identified from the answers to CONVERT_TZ."""

from __future__ import annotations

import datetime as dt
import re
from zoneinfo import ZoneInfo

import pytest

from aurora_mysql.util.system_zone import identify_system_zone


def identify(abbreviation, find_offset):
    def fetch_row(sql):
        times = [dt.datetime.fromisoformat(text) for text in re.findall(r"CONVERT_TZ\('(.*?)'", sql)]
        return [time + find_offset(time.replace(tzinfo=dt.UTC)) for time in times] or [abbreviation]

    return identify_system_zone(fetch_row)


@pytest.mark.parametrize(
    ("zone", "abbreviation", "expected"),
    [
        ("Asia/Tokyo", "JST", "+09:00"),
        ("Pacific/Marquesas", "-0930", "-09:30"),
        ("Africa/Abidjan", "GMT", "SYSTEM"),
        ("Europe/Berlin", "CET", "Europe/Berlin"),
        ("America/Chicago", "CST", "America/Chicago"),
        ("Asia/Shanghai", "CST", "Asia/Shanghai"),
        ("Australia/Lord_Howe", "+11", "Australia/Lord_Howe"),
    ],
)
def test_the_offsets_decide_and_not_the_abbreviation(zone, abbreviation, expected):
    assert identify(abbreviation, lambda time: time.astimezone(ZoneInfo(zone)).utcoffset()) == expected


def test_rules_that_no_zone_has_are_not_guessed():
    assert identify("XST", lambda time: dt.timedelta(hours=3 if time.month < 7 else 7)) is None
