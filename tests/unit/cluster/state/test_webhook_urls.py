"""Which URLs `[manager] notification_destinations` allows."""

from __future__ import annotations

import pytest

from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.state.webhook_urls import hide_password, is_allowed, try_parse_url
from aurora_mysql.errors import ConfigError

DESTINATIONS = "https://hooks.example/db/, http://[::1]:8080"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("https://hooks.example/db", True),
        ("https://ann:p%40ss@HOOKS.example:443/db/a?next=/../b", True),
        ("http://[::1]:8080", True),
        ("http://[::1]/", False),
        ("http://hooks.example/db", False),
        ("https://hooks.example:444/db", False),
        ("https://hooks.example/dbx", False),
        ("https://hooks.example?/db", False),
        ("https://hooks.example.other.example/db", False),
        ("https://hooks.example@other.example/db", False),
        ("https://hooks.example:443@other.example/db", False),
        ("https://other.example\\@hooks.example/db", False),
        ("https://other.example#@hooks.example/db", False),
        ("https://hooks.example/db/../admin", False),
        ("https://hooks.example/db/%2e%2E%2fadmin", False),
        ("https://hooks.example/db/%252e%252e/admin", False),
        ("https://hooks.example/db/..;/admin", False),
        ("https://hooks.example/db/a\r\nHost: b", False),
    ],
)
def test_a_url_must_be_under_a_destination(text, expected):
    url = try_parse_url(text)
    assert (url is not None and is_allowed(url, DESTINATIONS)) == expected
    assert url is None or not is_allowed(url, "")


def test_credentials_are_hidden():
    assert hide_password("https://ann:a:b@h/x:y@z") == "https://ann:****@h/x:y@z"
    assert hide_password("https://token@h") == "https://****@h"
    assert hide_password("https://h:1/a@b") == "https://h:1/a@b"


@pytest.mark.parametrize("entry", ["hooks.example", "https://*.example", "https://h/*", "https://a:b@h", "http://h:0"])
def test_a_malformed_destination_is_refused(entry):
    with pytest.raises(ConfigError, match="notification_destinations: entry 2"):
        load_config(None, {"notification_destinations": f"https://good.example,{entry}"})


def test_a_ca_file_needs_a_certificate(tmp_path):
    (tmp_path / "ca.pem").write_text("nothing")
    with pytest.raises(ConfigError, match="notification_ca must be a PEM file"):
        load_config(None, {"notification_ca": str(tmp_path / "ca.pem")})
