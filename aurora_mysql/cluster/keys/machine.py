"""One machine's share of `key show` and `key rotate`. It runs in the supervisor, or in the command if there is none."""

from __future__ import annotations

import asyncio
import base64
import fcntl
import functools
import logging
import secrets
from collections.abc import Awaitable, Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager

from aurora_mysql.cluster.keys import plan
from aurora_mysql.cluster.keys.inspector import Inspector
from aurora_mysql.cluster.keys.places import BucketPlace, LocalPlace, Places, find_places
from aurora_mysql.cluster.keys.rpc import KeyCheck, KeyringStatus, KeysRpc, Kind, Problem, Rotation, Survey
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.cluster_key import open_external_provider, unlock_cluster
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.key_rotation import rewrap, rotate_unlocked
from aurora_mysql.cluster.state.manager_dir import DEFAULT_KEY_FILE, ManagerDir
from aurora_mysql.cluster.state.recovery_file import (
    RecoveryFile,
    RecoveryUploader,
    read_chunk_store_key,
    replace_keyrings,
)
from aurora_mysql.cluster.state.replaced_keys import (
    ALL_CLUSTERS,
    HOME_CLUSTER,
    find_successor,
    read_replacements,
    write_replacements,
)
from aurora_mysql.encryption.keyring import Keyring, unlock
from aurora_mysql.encryption.providers import KeyProvider, open_provider
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import AuroraError, ConfigError, CorruptRecordError, KeyUnavailableError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.util import path_checks
from aurora_mysql.util.threads import ThreadPool

log = logging.getLogger(__name__)


_SAMPLE_CONTEXT, _SAMPLE_BYTES = "sample", 32
#: A bucket that hangs delays the others by no more than its own timeout.
_PARALLEL_BUCKETS = 16
_MAX_REQUESTS = 4
#: An answer must fit into one line of the control protocol.
_MAX_PROBLEMS = 100


class MachineKeys:
    """Implements `KeysRpc` for the installation in `home`. `config` is the home cluster's."""

    def __init__(self, home: DataDir, config: ClusterConfig) -> None:
        self._home, self._config = home, config
        self._threads, self._requests = ThreadPool(_MAX_REQUESTS, "keys", min_threads=0), 0
        self.bindings = (
            KeysRpc.check_key.bind(self._in_thread(self.check_key)),
            KeysRpc.survey_keys.bind(self._in_thread(self.survey_keys)),
            KeysRpc.rotate_keys.bind(self._in_thread(self.rotate_keys)),
        )

    def _in_thread[**P, T](self, work: Callable[P, T]) -> Callable[P, Awaitable[T]]:
        """Keep a bucket or a key service that hangs away from the threads that a failover needs."""

        async def run(*args: P.args, **kwargs: P.kwargs) -> T:
            if self._requests >= _MAX_REQUESTS:
                raise ControlError("earlier `key` commands are still running")
            self._requests += 1
            try:
                return await asyncio.wrap_future(self._threads.submit(work, *args, **kwargs))
            except OSError as error:
                raise ControlError(str(error)) from error
            finally:
                self._requests -= 1

        return run

    def check_key(self, key: str, scope: str, sample: str) -> KeyCheck:
        is_api_cluster = scope not in (ALL_CLUSTERS, HOME_CLUSTER)
        data_dir = ManagerDir(self._home).clusters / scope if is_api_cluster else self._home.root
        provider = open_external_provider(data_dir, key)
        try:
            wrapped = provider.wrap(secrets.token_bytes(_SAMPLE_BYTES), _SAMPLE_CONTEXT)
            provider.unwrap(base64.b64decode(sample) or wrapped, _SAMPLE_CONTEXT)
            key_id = provider.identify(wrapped, _SAMPLE_CONTEXT)
        except KeyUnavailableError as error:
            return {"id": "", "sample": "", "problem": str(error)}
        return {"id": key_id, "sample": base64.b64encode(wrapped).decode(), "problem": ""}

    def survey_keys(self, scope: str, moved_key: str) -> Survey:
        moved_keys, inspector = self._list_moved_keys(moved_key), Inspector()
        places = self._find_places(scope, moved_keys)
        found: dict[str, KeyringStatus] = {}

        def add(kind: Kind, owner: str, place: str, versions: Sequence[Keyring]) -> None:
            reason, keys = "", [wrap.key for wrap in versions[0].wraps]
            try:  # the API's clusters don't know of a key that has moved
                inspector.find_moved_key(versions, moved_keys if owner == HOME_CLUSTER or kind == "export" else ())
            except KeyUnavailableError as error:
                reason = str(error)
            root_id, wraps = versions[0].root_id, inspector.inspect(versions)
            status = KeyringStatus(
                kind=kind, owner=owner, place=place, root_key=root_id, keys=keys, wraps=wraps, reason=reason
            )
            found[repr(status)] = status

        for local in places.local:
            for root_id in _list_root_ids(local):
                with _collect_failure(places.problems, local.owner, local.name):
                    is_other = local.kind == "cluster" and root_id != local.root_id
                    add("snapshots" if is_other else local.kind, local.owner, local.name, _read_all(local, root_id))
        for bucket, reading in _run_for_each(places.buckets, _read_bucket):
            with _collect_failure(places.problems, bucket.owner, bucket.backend.url):
                for keyring in reading.result():
                    add("bucket", bucket.owner, bucket.backend.url, [keyring])
        settings = {"[encryption] key": self._config.encryption_key, "[chunk_store] key": self._config.chunk_store_key}
        node_dir = NodeDirectory(self._home.root)
        return {
            "machines": [machine.name for machine in node_dir.roster.machines] if node_dir.exists else [],
            "keyrings": list(found.values()),
            "problems": _limit(places.problems),
            "unfinished": _limit(places.unfinished),
            "foreign": _limit(places.foreign),
            "replacements": read_replacements(self._home),
            "settings": {name: open_provider(key).name for name, key in settings.items() if key},
            "defaults": self._list_default_keys(),
        }

    def rotate_keys(self, rotation: Rotation, moved_key: str) -> list[Problem]:
        """Record the rotation, and then change the buckets before this machine's keyrings.

        A writer uploads its recovery file whenever its keyrings change. In this order, that upload is the last one.
        """
        failures: list[Problem] = []
        moved_keys = self._list_moved_keys(moved_key)
        self._home.run.mkdir(exist_ok=True)
        with (self._home.run / "key-rotation.lock").open("a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # the request of a command that was killed may still be running
            write_replacements(self._home, plan.add_replacements(read_replacements(self._home), rotation))
            places = self._find_places(rotation["scope"], moved_keys)
            rotator, without_file = _Rotator(self._home, rotation, moved_keys), []
            for bucket, rotating in _run_for_each(places.buckets, rotator.rotate_bucket):
                with _collect_failure(failures, bucket.owner, bucket.backend.url):
                    without_file += [] if rotating.result() else [bucket]
            for local in places.local:
                for root_id in local.keyrings.root_ids():
                    with _collect_failure(failures, local.owner, local.name):
                        rotator.rotate_local(local, root_id)
            for bucket, uploading in _run_for_each(without_file, _upload_recovery_file):
                with _collect_failure(failures, bucket.owner, bucket.backend.url):
                    uploading.result()
            for bucket in places.buckets:
                with _collect_failure(failures, bucket.owner, bucket.backend.url):
                    self._check_next_upload(bucket, rotation)
        return _limit(failures + (places.outdated if rotation["scope"] == ALL_CLUSTERS else []))

    def _check_next_upload(self, bucket: BucketPlace, rotation: Rotation) -> None:
        """An unencrypted cluster's writer makes the bucket's keyring anew, with a key that all clusters share."""
        if rotation["scope"] == ALL_CLUSTERS or bucket.directory is None or bucket.directory.load().root_key_id:
            return
        if key := find_successor(read_replacements(self._home), read_chunk_store_key(bucket.directory)):
            name = open_provider(key).name
            if name != rotation["new"]["key"] and any(old["key"] == name for old in rotation["old"]):
                raise ConfigError(f"the writer would use [chunk_store] key again: rotate {name} without --cluster")

    def _find_places(self, scope: str, moved_keys: Sequence[str]) -> Places:
        return find_places(self._home, scope, self._find_home_key(moved_keys), self._config)

    def _list_moved_keys(self, moved_key: str) -> list[str]:
        return list(filter(None, dict.fromkeys((moved_key, self._config.encryption_key))))

    def _find_home_key(self, moved_keys: Sequence[str]) -> str:
        """Return the one of `moved_keys` with which the manager's records can be read."""
        for key in moved_keys[:-1] if self._home.exists() else ():
            try:
                unlock_cluster(self._home, self._home.load(), key=key)
                return key
            except AuroraError as error:
                log.debug("%s doesn't unlock the home cluster: %s", key, error)
        return moved_keys[-1] if moved_keys else ""

    def _list_default_keys(self) -> list[str]:
        keys, default_file = [self._config.encryption_key], ManagerDir(self._home).root / DEFAULT_KEY_FILE
        if path_checks.exists(default_file):
            keys.append(f"local:{default_file}")
        if not any(keys) and not (self._home.exists() and self._home.load().root_key_id):
            keys.append(self._config.chunk_store_key)
        return [open_provider(key).name for key in keys if key]


class _Rotator:
    """Changes the keyrings that a rotation covers. Methods raise AuroraError or OSError."""

    def __init__(self, home: DataDir, rotation: Rotation, moved_keys: Sequence[str]) -> None:
        self._home, self._rotation, self._inspector = home, rotation, Inspector()
        self._provider = _CachingProvider(open_provider(rotation["new"]["key"]))
        self._roots: dict[str, RootKey] = {}
        self._moved_keys = list(dict.fromkeys((*moved_keys, *(old["key"] for old in rotation["old"]))))

    def rotate_local(self, place: LocalPlace, root_id: str) -> None:
        versions = place.keyrings.read(root_id)
        wraps = self._inspector.inspect(versions)
        # A cluster's keyring is written even if it is done, which renews a KMS key's wrap and repairs the zones.
        is_due = place.kind == "cluster" or plan.describe_remainder(self._rotation, wraps)
        if is_due and plan.is_covered(self._rotation, wraps):
            rotate_unlocked(place.keyrings, self._unlock(versions), self._provider, self._list_kept(versions))

    def rotate_bucket(self, place: BucketPlace) -> bool:
        """Return False if the bucket's recovery file is missing or damaged."""
        failures: list[KeyUnavailableError] = []

        def replace(keyring: Keyring) -> Keyring:
            wraps = self._inspector.inspect([keyring])
            if not (plan.is_covered(self._rotation, wraps) and plan.describe_remainder(self._rotation, wraps)):
                return keyring
            try:
                return rewrap(keyring, self._unlock([keyring]), self._provider, self._list_kept([keyring]))
            except KeyUnavailableError as error:  # the file's other keyrings are rotated all the same
                failures.append(error)
                return keyring

        has_file = replace_keyrings(place.backend.open_bucket(), replace, read_replacements(self._home))
        if failures:
            raise failures[0]
        return has_file

    def _unlock(self, versions: Sequence[Keyring]) -> RootKey:
        if (root_id := versions[0].root_id) not in self._roots:
            self._roots[root_id] = unlock(versions, also=self._inspector.find_moved_key(versions, self._moved_keys))
        return self._roots[root_id]

    def _list_kept(self, versions: Sequence[Keyring]) -> list[str]:
        wraps, keep_old = self._inspector.inspect(versions), self._rotation["keep_old"]
        return [wrap["key"] for wrap in wraps if keep_old or not plan.is_old(self._rotation, wrap)]


class _CachingProvider:
    """Wraps each root key once, so that a cluster's thousand snapshots cost no more requests to KMS than one."""

    def __init__(self, provider: KeyProvider) -> None:
        self.name, self._provider = provider.name, provider
        self._wrap, self._unwrap = functools.cache(provider.wrap), functools.cache(provider.unwrap)

    def wrap(self, secret: bytes, context: str) -> bytes:
        return self._wrap(secret, context)

    def unwrap(self, wrapped: bytes, context: str) -> bytes:
        return self._unwrap(wrapped, context)

    def identify(self, wrapped: bytes, context: str) -> str:
        return self._provider.identify(wrapped, context)


def _list_root_ids(place: LocalPlace) -> list[str]:
    """Return the ids of the root keys, the cluster's own first, even if its keyring is missing."""
    return list(filter(None, dict.fromkeys((place.root_id, *place.keyrings.root_ids()))))


def _read_all(place: LocalPlace, root_id: str) -> list[Keyring]:
    if not (versions := place.keyrings.read(root_id)):
        raise CorruptRecordError(f"the keyring of root key {root_id} in {place.path} is missing or damaged")
    return versions


def _read_bucket(place: BucketPlace) -> Sequence[Keyring]:
    file = RecoveryFile.try_read(place.backend.open_bucket())
    return () if file is None else file.keyrings


def _upload_recovery_file(place: BucketPlace) -> None:
    """Give a bucket the file that it lacks, since a stopped cluster has no writer to do that."""
    if (directory := place.directory) is not None:
        state, bucket = directory.load(), place.backend.open_bucket()
        try:
            owner = bucket.read_owner()
        except ValueError as error:
            raise ConfigError(f"its owner can't be read: {error}") from None
        if owner == state.cluster_id:
            RecoveryUploader(directory, unlock_cluster(directory, state)).upload(bucket)


def _run_for_each[T](
    buckets: Sequence[BucketPlace], work: Callable[[BucketPlace], T]
) -> list[tuple[BucketPlace, Future[T]]]:
    with ThreadPoolExecutor(_PARALLEL_BUCKETS, "keys-bucket") as threads:
        return [(bucket, threads.submit(work, bucket)) for bucket in buckets]


@contextmanager
def _collect_failure(problems: list[Problem], owner: str, place: str) -> Iterator[None]:
    """Add the block's failure to `problems`, so that one place can't hold up the others."""
    try:
        yield
    except (AuroraError, OSError) as error:
        problems.append({"owner": owner, "text": f"{place}: {error}"})


def _limit(problems: list[Problem]) -> list[Problem]:
    if len(problems) <= _MAX_PROBLEMS:
        return problems
    return [*problems[:_MAX_PROBLEMS], {"owner": "", "text": f"{len(problems) - _MAX_PROBLEMS} more"}]
