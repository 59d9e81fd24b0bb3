"""Test data directories and key files on the volumes of a container, and the files that its last run has left."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from aurora_mysql.backup.new_cluster import prepare_directory
from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import MANAGER, ManagerDir
from aurora_mysql.cluster.state.process_versions import list_running
from aurora_mysql.encryption.local_key import LocalKey, create_key_file
from aurora_mysql.errors import ConfigError, KeyUnavailableError
from tests.support.kubernetes_volumes import (
    POD_GROUP_ID,
    POD_USER_ID,
    apply_fs_group,
    create_public_directory,
    create_volume,
    list_exposed,
    needs_root,
    write_secret,
)

CONFIG = load_config(None)


@pytest.fixture
def public() -> Iterator[Path]:
    with create_public_directory() as path:
        yield path


@contextmanager
def run_as(user_id: int = POD_USER_ID, group_id: int = POD_GROUP_ID) -> Iterator[None]:
    groups = os.getresgid()
    umask = os.umask(0o077)
    os.setresgid(group_id, group_id, 0)
    os.setresuid(user_id, user_id, 0)
    try:
        yield
    finally:
        os.setresuid(0, 0, 0)
        os.setresgid(*groups)
        os.umask(umask)


def create_cluster(path: Path) -> DataDir:
    directory = DataDir(path)
    assert not directory.exists()
    directory.save(directory.initialise(CONFIG))
    return directory


@needs_root
@pytest.mark.parametrize("mode", [0o2775, 0o777, 0o3777])
@pytest.mark.parametrize("below", ["", "data"])
def test_files_are_private_again_after_the_kubelet_has_opened_them(public: Path, mode: int, below: str) -> None:
    volume = create_volume(public / "volume", mode)
    with run_as():
        directory = create_cluster(volume / below)
        key = LocalKey(directory.root / "manager/default.key")
        create_key_file(key.path)
        wrapped = key.wrap(b"secret", "")
    assert not list_exposed(volume)
    apply_fs_group(volume)
    with run_as():
        assert directory.exists() and directory.load().name == CONFIG.name
        directory.prepare_run()
        assert key.unwrap(wrapped, "") == b"secret"
    assert not list_exposed(volume) and not directory.token_path.stat().st_mode & 0o077


@needs_root
@pytest.mark.parametrize(("owner", "intruder"), [(POD_USER_ID, 0), (POD_USER_ID, POD_USER_ID + 1), (0, POD_USER_ID)])
def test_another_accounts_cluster_on_a_volume_is_refused(public: Path, owner: int, intruder: int) -> None:
    volume = create_volume(public / "volume")
    with run_as(owner):
        directory = create_cluster(volume)
    volume.chmod(0o2775)
    apply_fs_group(volume)
    for use in (directory.exists, directory.load, directory.prepare_run):
        with run_as(intruder), pytest.raises(ConfigError, match=r"belongs to .*; nothing was changed"):
            use()
    assert volume.stat().st_mode & 0o7777 == 0o2775


@needs_root
def test_a_link_that_another_account_has_put_on_a_volume_is_refused(public: Path) -> None:
    volume = create_volume(public / "volume", 0o777)
    with run_as(POD_USER_ID + 1):
        (volume / "admin-password").symlink_to(public / "elsewhere")
    with run_as(), pytest.raises(ConfigError, match="admin-password belongs to user"):
        DataDir(volume).initialise(CONFIG)


@needs_root
@pytest.mark.parametrize(("mode", "group_id"), [(0o755, POD_GROUP_ID), (0o2775, POD_GROUP_ID + 1)])
def test_roots_directory_is_refused_without_the_permission_to_write(public: Path, mode: int, group_id: int) -> None:
    volume = create_volume(public / "volume", mode)
    with run_as(group_id=group_id), pytest.raises(ConfigError, match="volume belongs to root"):
        DataDir(volume).exists()


@needs_root
def test_a_restore_takes_an_empty_volume_only(public: Path) -> None:
    volume = create_volume(public / "volume")
    with run_as():
        prepare_directory(volume)
        (volume / "notes").touch()
        with pytest.raises(ConfigError, match="is not empty"):
            prepare_directory(volume)
        with pytest.raises(ConfigError, match=r"is not empty \(notes\)"):
            DataDir(volume).check_unused()


@needs_root
def test_a_key_from_a_secret_is_read_through_its_links(public: Path) -> None:
    create_key_file(public / "key")
    files = {"key": (public / "key").read_bytes()}
    key = LocalKey(public / "secret/key")
    write_secret(public / "secret", files)
    with run_as():
        wrapped = key.wrap(b"secret", "")
    write_secret(public / "secret", files)
    with run_as():
        assert key.unwrap(wrapped, "") == b"secret"


@needs_root
@pytest.mark.parametrize(("owner", "mode"), [(0, 0o444), (0, 0o460), (0, 0o450), (POD_USER_ID, 0o440)])
def test_other_open_keys_are_refused(tmp_path: Path, owner: int, mode: int) -> None:
    create_key_file(tmp_path / "key")
    os.chown(tmp_path / "key", owner, POD_GROUP_ID)
    (tmp_path / "key").chmod(mode)
    with pytest.raises(KeyUnavailableError, match="open to others"):
        LocalKey(tmp_path / "key").wrap(b"secret", "")


@pytest.mark.parametrize("change", [{"boot_id": "earlier"}, {"start_time": 1}, {"pid": 2**22, "start_time": None}])
def test_a_process_of_an_earlier_container_is_not_running(tmp_path: Path, change: dict[str, object]) -> None:
    directory = create_cluster(tmp_path)
    directory.register_process("supervisor", 1)
    process = directory.find_process("supervisor")
    assert process is not None
    (directory.run / "supervisor.json").write_text(json.dumps(process | change))
    assert directory.find_process("supervisor") is None and not list_running(directory)


def test_the_address_of_an_earlier_manager_with_the_same_pid_is_ignored(tmp_path: Path) -> None:
    manager = ManagerDir(create_cluster(tmp_path))
    manager.root.mkdir()
    manager.home.register_process(MANAGER, 0)
    manager.save_address("http://127.0.0.1:1", 1, "main", os.getpid())
    assert manager.find_url() == "http://127.0.0.1:1"
    (manager.root / "address").write_text(json.dumps(manager.read_address() | {"start_time": 1}))
    assert manager.find_url() is None
