"""Test the settings with which machines form a cluster."""

from __future__ import annotations

from pathlib import Path

import pytest

from aurora_mysql.cluster.fleet.signed_messages import Exchange, WrongSecretError, open_request, read_secret
from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.state.peer_list import parse_peers
from aurora_mysql.errors import ConfigError

VALID = {"peers": "a, b, c", "secret_file": __file__}


def test_all_machines_spell_an_address_alike() -> None:
    assert parse_peers(" DB1.Example.,\n fd00:0::1 10.0.0.1,") == ("db1.example", "fd00::1", "10.0.0.1")


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"peers": "a, b"}, "3 to 16 machines"),
        ({"peers": " , "}, "3 to 16 machines"),
        ({"peers": "a, b, A."}, "a twice"),
        ({"peers": "a:3310, b, c"}, "without ports"),
        ({"peers": "0.0.0.0, b, c"}, "IP addresses or host names"),
        ({"secret_file": ""}, "must be set together"),
        ({"peers": ""}, "must be set together"),
        ({"restore_from": "s3://b/old"}, "separate, empty path"),
        ({"restore_from": "s3://b/old", "chunk_store_url": "s3://b/old/"}, "separate, empty path"),
        ({"restore_from": "s3://b/old", "chunk_store_url": "s3://b/old/new"}, "separate, empty path"),
    ],
)
def test_invalid_settings_are_refused(settings, message) -> None:
    with pytest.raises(ConfigError, match=message):
        load_config(None, VALID | settings)


def test_a_copy_on_free_ports_is_not_one_of_the_peers(tmp_path: Path) -> None:
    (path := tmp_path / "cluster.toml").write_text(f'[machines]\npeers = "a, b, c"\nsecret_file = "{__file__}"\n')
    warnings = []
    assert load_config(path, {"port": 3400}).peers
    assert not load_config(path, {"port": 0}, warnings.append).peers
    assert "ignores [machines] peers" in warnings[0]


def test_a_secret_must_be_long_and_ignores_the_end_of_its_line(tmp_path: Path) -> None:
    (path := tmp_path / "secret").write_bytes(b"s" * 32 + b"\r\n")
    assert read_secret(str(path)) == b"s" * 32
    path.write_text("s" * 31 + "\n")
    with pytest.raises(ConfigError, match="fewer than 32"):
        read_secret(str(path))


def test_a_signature_is_valid_only_for_its_exchange_and_direction() -> None:
    exchange = Exchange(b"secret", "server")
    request = exchange.sign("request", {"target": "a"})
    assert open_request(b"secret", "server", request) == (exchange, {"target": "a"})
    changed = ({"body": "{}"}, {"nonce": "0"}, {"nonce": 1}, {"proof": "é"}, {"proof": None}, {"body": "\ud800"})
    for message in (None, [], {}, *({**request, **change} for change in changed)):
        with pytest.raises(WrongSecretError):
            open_request(b"secret", "server", message)
    with pytest.raises(WrongSecretError):
        exchange.verify("answer", request)
