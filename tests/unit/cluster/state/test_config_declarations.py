"""Test that a setting's parser, checks, inheritance and documentation follow from its declaration."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from aurora_mysql.cluster.state.config import SETTINGS, ClusterConfig
from aurora_mysql.cluster.state.config_declarations import Heirs, Kind, Section, collect_settings
from aurora_mysql.cluster.state.restored_config import format_settings
from aurora_mysql.errors import ConfigError
from tests.support.settings_pages import format_files, read_descriptions

SECTION = Section("example", "", Heirs.ALL)


@dataclass(frozen=True, slots=True)
class Example:
    buffer_bytes: int = SECTION.add(0, key="bytes", between=(0, 1 << 30), min_unless_zero=1 << 20)
    peer: str = SECTION.add("127.0.0.1", kind=Kind.HOST, heirs=Heirs.NONE)
    token: str = SECTION.add("hidden", is_secret=True)
    undeclared: int = 0


def test_the_sample_and_the_reference_are_current() -> None:
    stale = [path.name for path, text in format_files().items() if path.read_text() != text]
    assert stale == [], "run scripts/generate-settings"


def test_every_setting_has_a_description_and_a_place_of_its_own() -> None:
    descriptions = read_descriptions()
    assert [name for name in SETTINGS if not descriptions.get(name, "").endswith(".")] == []
    assert len({setting.location for setting in SETTINGS.values()}) == len(SETTINGS)


def test_a_declaration_parses_and_checks_its_value() -> None:
    size, peer, token = collect_settings(Example).values()
    assert (size.parse("2M", ""), peer.parse(" localhost", "")) == (2 << 20, "127.0.0.1")
    assert (size.heirs, peer.heirs, size.is_restored, token.is_restored) == (Heirs.ALL, Heirs.NONE, True, False)
    assert "hidden" not in repr(Example())
    size.check(0)
    with pytest.raises(ConfigError, match=r"\[example\] bytes is 2 GiB; it must be between 0 and 1 GiB"):
        size.check(2 << 30)
    with pytest.raises(ConfigError, match="it must be 0, or at least 1 MiB"):
        size.check(1)
    with pytest.raises(ConfigError, match="must be an IP address"):
        peer.check("nowhere")


def test_other_clusters_get_the_settings_that_are_declared_for_them() -> None:
    values = {"long_queries": 3, "tls": False, "secure_file_dir": "/files", "etcd_user": "u", "admin_password": "p"}
    config = ClusterConfig(**values, said=frozenset(values))
    assert config.list_inherited(is_open=False) == [(SETTINGS["long_queries"], 3)]
    assert config.list_inherited(is_open=True) == [(SETTINGS["tls"], False), (SETTINGS["long_queries"], 3)]
    assert format_settings(config.to_json()).split("\n\n") == [
        "[tls]\nenabled = false",
        '[sessions]\nsecure_file_dir = "/files"',
        "[engine]\nlong_queries = 3\n",
    ]


def test_the_options_of_a_lower_layer_get_the_settings_of_the_same_names() -> None:
    @dataclass
    class Options:
        long_queries: int = 0
        batch_rows: int = 0

    assert ClusterConfig(long_queries=5).select_for(Options) == {"long_queries": 5}
