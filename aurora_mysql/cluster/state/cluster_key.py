"""Create and unlock a cluster's root encryption key."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.encryption.keyring import Keyring, unlock
from aurora_mysql.encryption.local_key import LocalKey
from aurora_mysql.encryption.providers import KeyProvider, open_provider
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError
from aurora_mysql.storage.chunks.keyrings import Keyrings
from aurora_mysql.storage.remote.locator import get_locator


def open_keyrings(directory: DataDir) -> Keyrings:
    return get_locator(directory.root).keyrings(directory.root / "volume")


def open_external_provider(data_dir: Path, key: str) -> KeyProvider:
    """Return the provider of `key` for the cluster in `data_dir`.

    Raises:
        ConfigError: `key` is invalid, or is a file inside the data directory, where it would be stolen with the data.
    """
    provider = open_provider(key)
    if isinstance(provider, LocalKey) and provider.path.resolve().is_relative_to(data_dir.resolve()):
        raise ConfigError(f"{provider.path} is inside the data directory: store the key apart from the data")
    return provider


def make_key(data_dir: Path, key: str) -> tuple[RootKey, Keyring]:
    """Generate a root key and its keyring, wrapped by the key-management key `key`. Nothing is written.

    Raises:
        ConfigError: `key` is empty or not allowed.
        KeyUnavailableError: the key is unavailable.
    """
    if not key:
        raise ConfigError(
            "encryption needs a key: --key local:/path/to/file.key (`aurora-mysql key create` makes one), or"
            " --key kms:..."
        )
    root = RootKey.generate()
    return root, Keyring.create(root, open_external_provider(data_dir, key))


def unlock_cluster(directory: DataDir, state: ClusterState, *, key: str = "") -> RootKey | None:
    """Return the root key, or None for an unencrypted cluster. `key` is also tried, in case the key file has moved.

    Raises:
        KeyUnavailableError: no key unlocks the keyring.
    """
    if not state.root_key_id:
        return None
    return unlock_root(open_keyrings(directory), state.root_key_id, key=key)


def unlock_root(keyrings: Keyrings, root_id: str, *, key: str = "") -> RootKey:
    """Return a root key. Raises KeyUnavailableError if no key unlocks it, or StorageError if it has no keyring."""
    keyrings.newest(root_id)
    return unlock(keyrings.read(root_id), also=key)


@dataclass(frozen=True, slots=True)
class NewClusterKey:
    """The key of a restored or cloned cluster. `root` is None without encryption; `reencrypt` marks a new root key."""

    root: RootKey | None = None
    keyring: Keyring | None = None
    reencrypt: bool = False


def key_for_new_cluster(
    keyrings: Keyrings | Keyring | None, source: RootKey | None, target: Path, *, key: str = "", source_key: str = ""
) -> NewClusterKey:
    """Choose the key for a new cluster in `target` whose source data is encrypted with `source`.

    With `key`, the cluster gets a new root key wrapped by it. `source_key` is the current location of the source's key,
    which the new cluster then uses.

    Raises:
        ConfigError: a key was given, but the source is not encrypted.
        KeyUnavailableError: a key is unavailable.
    """
    if source is None:
        if source_key:
            raise ConfigError("--source-key was given, but the source is not encrypted")
        if key:
            raise ConfigError(
                "a restore can't encrypt unencrypted data: make an encrypted copy first"
                " (`aurora-mysql snapshot copy NAME NEW --encrypted --key ...`) and restore that"
            )
        return NewClusterKey()
    if key:
        return NewClusterKey(*make_key(target, key), reencrypt=True)
    if source_key:
        return NewClusterKey(source, Keyring.create(source, open_external_provider(target, source_key)))
    return NewClusterKey(source, keyrings.newest(source.id) if isinstance(keyrings, Keyrings) else keyrings)
