"""Test the output of `aurora-mysql status`."""

from __future__ import annotations

from typing import Any

import pytest

from aurora_mysql.cluster.commands.status import format_machines, format_size, format_status
from aurora_mysql.cluster.commands.versions import describe_versions
from aurora_mysql.cluster.instance.check_passes import ProofState, estimate_passes
from aurora_mysql.cluster.process.health import assess_health
from aurora_mysql.storage.chunks.scrubber import ChunkScrubStatus


@pytest.mark.parametrize(
    ("size_bytes", "text"),
    [
        (0, "0 bytes"),
        (1023, "1023 bytes"),
        (1024, "1.0 KiB"),
        (16 << 20, "16.0 MiB"),
        (128 << 40, "128.0 TiB"),
        (5000 << 40, "5000.0 TiB"),
    ],
)
def test_sizes_are_formatted_with_units(size_bytes: int, text: str) -> None:
    assert format_size(size_bytes) == text


def test_status_without_a_volume() -> None:
    document = {
        "cluster_id": "c1",
        "endpoints": {"cluster": "127.0.0.1:1", "reader": "127.0.0.1:2", "instances": {"instance-1": "127.0.0.1:3"}},
        "instances": [
            {"id": "instance-1", "role": "reader", "state": "starting", "applied_lsn": 7, "lag_ms": None},
        ],
        "encryption": {"enabled": True, "key": "local:k", "state": "unavailable", "reason": "no key"},
        "volume": None,
        "backup": None,
    }
    assert format_status(document).splitlines() == [
        "health            unavailable: the encryption key is unavailable; there is no writer; instance-1 is starting",
        "cluster endpoint  127.0.0.1:1",
        "reader endpoint   127.0.0.1:2",
        "cluster id        c1",
        "encryption        local:k  unavailable: no key",
        "",
        "INSTANCE    ENDPOINT     ROLE    STATE     LSN  LAG",
        "instance-1  127.0.0.1:3  reader  starting  7    -",
    ]


def make_machines(state: str = "ok", etcd: str = "ok") -> dict[str, Any]:
    row = {"address": "::1", "port": 3310, "region": "main", "zone": "az-a", "leaving": False, "etcd": None}
    rows = [
        {**row, "name": "m1", "state": "ok", "keeps": ["az-a", "az-b"], "clock_offset_ms": 0, "release": "0.6.0"},
        {**row, "name": "m2", "state": state, "keeps": [], "clock_offset_ms": None, "release": ""},
    ]
    return {"own": "m1", "region": "main", "list": rows, "etcd": etcd, "settled": True}


def test_machines_are_a_table_without_empty_columns() -> None:
    assert format_machines(make_machines("lost")) == [
        "MACHINE  ADDRESS     REGION  ZONE  STATE  STORES     RELEASE  NOTES",
        "m1       [::1]:3310  main    az-a  ok     az-a,az-b  0.6.0    this machine",
        "m2       [::1]:3310  main    az-a  lost   -          -        -",
        "",
        "etcd              ok",
    ]


def test_processes_are_grouped_by_machine_and_release() -> None:
    versions = {"instance-1": "0.5", "machine.router": "0.6.0", "machine.router.7": "0.5", "supervisor": "0.6.0"}
    document = {
        "endpoints": {"postgresql": "127.0.0.1:1"},
        "instances": [{"id": "instance-1"}],
        "processes": [{"name": name, "version": version, "machine": "m1"} for name, version in versions.items()],
        "formats": {"oldest_release": None, "pending": ["new"]},
    }
    assert describe_versions(document) == [
        ("release", "0.5 on m1: instance-1, retired router, PostgreSQL endpoint"),
        ("release", "0.6.0 on m1: supervisor, router"),
        ("data format", "off until every process on every machine is upgraded: new"),
    ]


def make_volume(missing: int = 0, **overrides: Any) -> dict[str, Any]:
    copies = [{"id": number, "state": "missing" if number <= missing else "ok"} for number in range(1, 7)]
    usage = {"left_bytes": 1, "data_bytes": 0}
    return {"copies": copies, "is_writable": True, "usage": usage, "chunk_scrub": {"lost": 0}, **overrides}


@pytest.mark.parametrize(
    ("overrides", "state", "first_problem"),
    [
        ({}, "ok", None),
        ({"supervisor": False}, "degraded", "no supervisor is running"),
        ({"volume": make_volume(missing=2)}, "degraded", "copy 1 is missing"),
        ({"volume": make_volume(missing=3)}, "unavailable", "only 3 storage copies are usable, and writes need 4"),
        ({"volume": make_volume(is_writable=False)}, "unavailable", "the volume has no write quorum"),
        ({"volume": make_volume(disk={"is_full": True})}, "unavailable", "the disk is full"),
        ({"volume": make_volume(chunk_scrub={"lost": 2})}, "degraded", "unrecoverable chunks: 2"),
        (
            {"volume": make_volume(usage={"left_bytes": 0, "data_bytes": 0})},
            "degraded",
            "the volume has reached its size limit (max_bytes)",
        ),
        (
            {"volume": make_volume(archive={"lag_s": 61, "error": "slow"})},
            "degraded",
            "the backup is 61 s behind: slow",
        ),
        (
            {"instances": [{"id": "one", "role": "writer", "state": "available", "checkpoint_problem": "no room"}]},
            "degraded",
            "one can't store its runs in a checkpoint: no room",
        ),
        ({"router": {"state": "starting"}}, "degraded", "the router is starting"),
        ({"volume": None}, "degraded", "the writer did not report the state of its storage"),
        ({"machines": make_machines("lost")}, "degraded", "m2: lost"),
        ({"machines": make_machines(etcd="degraded: etcd on m2 is failing")}, "degraded", "etcd: m2 is failing"),
    ],
)
def test_health_names_the_problem(overrides: dict[str, Any], state: str, first_problem: str | None) -> None:
    instances = [{"id": "instance-1", "role": "writer", "state": "available"}]
    health = assess_health(
        {"instances": instances, "encryption": {"enabled": False}, "volume": make_volume(), **overrides}
    )
    assert (health["state"], next(iter(health["problems"]), None)) == (state, first_problem)


@pytest.mark.parametrize(
    ("keeps", "is_standalone", "expected"),
    [
        (["a", "b", "c"], False, ""),
        (["abc"], True, ""),
        (["abc"], False, "m0 keeps 6 of the 6 copies, so writes stop if it fails; add a machine in az-b and in az-c"),
        (["ac", "b"], False, "m0 keeps 4 of the 6 copies, so writes stop if it fails; add a machine in az-c"),
        (["ac", "b", ""], False, "m0 keeps 4 of the 6 copies, so writes stop if it fails; wait until"),
    ],
)
def test_health_is_degraded_while_writes_depend_on_one_machine(keeps, is_standalone: bool, expected: str) -> None:
    row = {"state": "ok", "clock_offset_ms": 0, "region": "main", "leaving": False}
    rows = [
        {**row, "name": f"m{index}", "zone": f"az-{'abc'[index]}", "keeps": [f"az-{letter}" for letter in letters]}
        for index, letters in enumerate(keeps)
    ]
    machines = {"own": "m0", "region": "main", "etcd": "ok", "list": rows, "is_standalone": is_standalone}
    instances = [{"id": "instance-1", "role": "writer", "state": "available"}]
    health = assess_health(
        {"instances": instances, "encryption": {"enabled": False}, "volume": make_volume(), "machines": machines}
    )
    assert health["state"] == ("degraded" if expected else "ok")
    assert "".join(health["problems"]).startswith(expected)


def list_problems(data_bytes=0, free_bytes=1 << 60, machines="aaa", archive=None, passes=None, most_runs=0):
    places = zip(("az-a", "az-b", "az-c") * 2, machines * 2, strict=True)
    copies = [{"id": 1, "az": az, "machine": name, "state": "ok", "free_bytes": free_bytes} for az, name in places]
    volume = {"copies": copies, "is_writable": True, "usage": {"data_bytes": data_bytes, "left_bytes": 1}}
    volume |= {"chunk_scrub": {"lost": 0}, "archive": archive, "passes": passes}
    writer = {"id": "instance-1", "role": "writer", "state": "available", "row_store_cache": {"most_runs": most_runs}}
    return assess_health({"encryption": {"enabled": False}, "instances": [writer], "volume": volume})["problems"]


def test_the_health_asks_for_a_bucket_before_a_disk_is_full() -> None:
    advice = "the database is outgrowing the disk of {}: add a bucket (see `aurora-mysql help bucket move`)"
    assert list_problems(100 << 30, 250 << 30) == [advice.format("a")]
    assert list_problems(100 << 30, 150 << 30, "abb") == [advice.format("b")]
    assert list_problems(100 << 30, 150 << 30, "abc") == list_problems(100 << 20, 1 << 20) == []
    assert list_problems(100 << 30, 1 << 30, archive={"url": "s3://b/p", "lag_s": 0}) == []


def test_the_health_reports_slow_checks_and_merges() -> None:
    def estimate(data_bytes, scrub=ChunkScrubStatus(), rates=(8 << 20, 64 << 20)):
        return estimate_passes(data_bytes, 1, scrub, ProofState(), rates)

    assert list_problems(passes=estimate(10 << 40), most_runs=48) == []
    assert list_problems(passes=estimate(128 << 40), most_runs=60) == [
        "commits are slowed until the merges have caught up: an index has 60 runs",
        "a proof of all rows takes 24 days: raise proof_bytes_per_s",
        "scrubbing all chunks takes 194 days: raise scrub_bytes_per_s",
    ]
    assert estimate(1 << 40, ChunkScrubStatus(checked_bytes=1 << 30, active_s=1000))["scrub_s"] == 1024 * 1000
    assert estimate(1 << 40, rates=(0, 1 << 30)) == {"scrub_s": None, "proof_s": 1024, "proof_percent": None}
