"""Checks of a release that is upgraded, resized, uninstalled or restored."""

from __future__ import annotations

import json

import pytest

from tests.support.cluster import wait_for
from tests.support.kubernetes import bucket
from tests.support.kubernetes.load import Load, write_rows
from tests.support.kubernetes.release import STEP_S, CommandError, Release

#: The tag of the image to upgrade to, and the module that only this image has.
SECOND_TAG = "second"
SECOND_MODULE = "second_build"


def check_upgrade(release: Release) -> None:
    """Upgrade to another build under writes."""
    release.install()
    secrets = release.list_secrets()
    assert len(secrets) == 5
    load = Load(release)
    with load.run():
        release.upgrade(f"image.tag={SECOND_TAG}")
    for number in range(3):
        release.execute(number, "python", "-c", f"import aurora_mysql.{SECOND_MODULE}")
    assert release.list_secrets() == secrets
    release.wait_for_health()
    load.check_rows(release)
    load.check_pauses()


def check_wrong_setting(release: Release) -> None:
    """A value that only the product can refuse stops the rollout at one pod, and the others keep their settings."""
    release.install()
    release.change("settings.sessions.max_connections=0")
    wait_for(lambda: "max_connections is 0" in _describe_last_pod(release), STEP_S, "the last pod to fail", every_s=2)
    # A restarted container reads the configuration again, and so does every command.
    release.execute(0, "sh", "-c", "kill 1")
    wait_for(lambda: _has_restarted(release), STEP_S, "the first pod's container to restart", every_s=2)
    release.execute(0, "aurora-mysql", "client", "-e", "CREATE DATABASE written")
    release.change("settings.sessions.max_connections=500")
    release.kubectl("delete", f"pod/{release.name}-2", "--wait=false")
    release.wait_for_rollout()
    assert release.open_client().query("SELECT @@max_connections") == ((500,),)


def _describe_last_pod(release: Release) -> str:
    return json.dumps(release.list_pods().get(f"{release.name}-2", {}).get("status", {}))


def _has_restarted(release: Release) -> bool:
    [container] = release.list_pods()[f"{release.name}-0"]["status"]["containerStatuses"]
    return container["restartCount"] > 0 and container["ready"]


def check_readers(release: Release) -> None:
    """Add a reader, remove it, and add it again with its old volume. The other pods keep running."""
    release.install("settings.machines.remove_lost_after_s=20")
    pods = release.list_pod_ids()
    load = Load(release)
    with load.run():
        for readers in (3, 2, 3):
            release.upgrade(f"readers={readers}")
            _wait_for_machines(release, readers + 1)
            assert len(release.wait_for_health()["instances"]) == readers + 1
    assert pods.items() <= release.list_pod_ids().items()
    load.check_rows(release)
    load.check_pauses()


def _wait_for_machines(release: Release, count: int) -> None:
    wait_for(lambda: len(release.read_status()["machines"]["list"]) == count, STEP_S, f"{count} machines", every_s=3)


def check_reinstall(release: Release) -> None:
    """Uninstall and install again. Without the key's Secret, the chart refuses instead of generating another key."""
    release.install()
    secrets = release.list_secrets()
    load = write_rows(release)
    release.uninstall()
    assert release.list_secrets() == secrets
    release.install()
    assert release.list_secrets() == secrets
    load.check_rows(release)

    release.uninstall()
    release.create_secret("saved", {"key": release.read_secret("encryption", "key")})
    release.kubectl("delete", "secret", "db-encryption")
    with pytest.raises(CommandError, match="The volume data-db-0 exists, but the Secret db-encryption"):
        release.install()
    release.install("encryption.existingSecret=saved")
    load.check_rows(release)


def check_restore(release: Release) -> None:
    """Delete a release with its volumes and Secrets, and restore the bucket into a new one with the saved key."""
    url = f"{bucket.BUCKET_URL}/{release.namespace}"
    release.install(*bucket.prepare_values(release), f"backup.url={url}/old")
    load = write_rows(release)
    bucket.wait_for_backup(release)
    key = release.read_secret("encryption", "key")
    release.uninstall()
    release.kubectl("delete", "pvc,secrets", "--all")

    restored = Release("restored", release.namespace, release.directory)
    restored.create_secret("saved", {"key": key})
    values = [f"backup.url={url}/new", f"restore.from={url}/old", "encryption.existingSecret=saved"]
    restored.install(*bucket.prepare_values(restored), *values)
    restored.execute(0, "aurora-mysql", "password", "reset")
    load.check_rows(restored)
    restored.wait_for_health()
    bucket.wait_for_backup(restored)
    assert f"{url}/new is ok" in restored.execute(1, "aurora-mysql", "backup", "verify")


def check_bucket_move(release: Release) -> None:
    """Give a bucket to a release that had none."""
    url = f"{bucket.BUCKET_URL}/{release.namespace}"
    release.install(*bucket.prepare_values(release))
    load = write_rows(release)
    release.wait_for_health()
    options = ["--endpoint", bucket.ENDPOINT, "--region", "us-east-1", "--allow-http"]
    options += ["--credentials-file", "/etc/aurora-mysql/bucket/credentials"]
    release.execute(0, "aurora-mysql", "bucket", "move", url, *options)
    release.upgrade(f"backup.url={url}")
    bucket.wait_for_backup(release)
    assert f"{url} is ok" in release.execute(1, "aurora-mysql", "backup", "verify")
    load.check_rows(release)
