"""`[engine] memory_bytes` and the settings that override its shares."""

import random

import pytest

from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.state.managed_overrides import apply_resources
from aurora_mysql.cluster.state.memory_shares import MIN_TOTAL_BYTES, SHARED_SETTINGS, divide_memory, size_recent_redo
from aurora_mysql.errors import ConfigError

MIB = 1 << 20


def load(tmp_path, text):
    (tmp_path / "cluster.toml").write_text(f"[engine]\n{text}\n")
    return load_config(tmp_path / "cluster.toml")


def test_the_total_sizes_the_caches(tmp_path):
    config = load(tmp_path, "memory_bytes = '512MiB'")
    sizes = config.row_store_bytes, config.memory_limit_bytes, config.plan_cache_bytes
    assert sizes == (224 * MIB, 192 * MIB, 16 * MIB) and config.uncommitted_rows_bytes == 64 * MIB
    assert apply_resources(config, None, "a")[1].memory_bytes == 512 * MIB


def test_a_setting_overrides_its_share_even_beyond_the_total(tmp_path):
    config = load(tmp_path, "memory_bytes = '512MiB'\nrow_store_bytes = '1GiB'")
    assert (config.row_store_bytes, config.memory_limit_bytes) == (1024 * MIB, 64 * MIB)


def test_an_instance_class_overrides_the_total(tmp_path):
    classes = {"a": {"memory_bytes": 2048 * MIB, "threads": 1}}
    config, _ = apply_resources(load(tmp_path, "memory_bytes = '512MiB'"), classes, "a")
    assert (config.memory_bytes, config.memory_limit_bytes) == (2048 * MIB, 1024 * MIB)


def test_a_tiny_total_is_refused(tmp_path):
    with pytest.raises(ConfigError, match="memory_bytes is 512; it must be 0, or at least 128 MiB"):
        load(tmp_path, "memory_bytes = 512")


def test_the_shares_add_up_to_the_total():
    rng = random.Random(1)
    for _ in range(500):
        total_bytes = int(MIN_TOTAL_BYTES * 2 ** rng.uniform(0, 10))
        overrides = {name: rng.randrange(total_bytes // 8) for name in rng.sample(SHARED_SETTINGS, rng.randrange(3))}
        sizes = divide_memory(total_bytes, overrides)
        assert sizes.items() >= overrides.items()
        assert sum(sizes.values()) + size_recent_redo(total_bytes) == total_bytes


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", None),
        ("memory_bytes = '128MiB'", None),
        ("memory_bytes = '10TiB'", "is 10,485,760 MiB for each instance, but this machine"),
        ("row_store_bytes = '10TiB'", "row_store_bytes 10,485,760 MiB) for each instance, but this machine"),
        ("memory_bytes = '128MiB'\nrow_store_bytes = '1GiB'", "is 128 MiB, but the memory settings add up to 1,100"),
    ],
)
def test_impossible_settings_cause_a_warning(tmp_path, text, expected):
    warnings = []
    assert load(tmp_path, text) == load_config(tmp_path / "cluster.toml", warn=warnings.append)
    assert [expected in warning for warning in warnings] == ([True] if expected else [])
