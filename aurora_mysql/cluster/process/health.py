"""Derive the cluster's overall health from the status document. This module does no I/O."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from aurora_mysql.cluster.process.region_reports import find_region_problems
from aurora_mysql.cluster.process.status_document import Health, MachinesStatus, StatusDocument, VolumeDocument
from aurora_mysql.cluster.state.auto_pause import PAUSED
from aurora_mysql.engine.throttle import MIN_SLOWING_RUNS
from aurora_mysql.network.roster import ZONE_QUORUM, ZONES
from aurora_mysql.storage.checkpoints.shortening import describe_cause
from aurora_mysql.util.discarded import describe_loss

if TYPE_CHECKING:
    from aurora_mysql.backup.archiver import ArchiveDocument

#: A commit needs this many of the six storage copies.
_WRITE_QUORUM = 4
_MAX_ARCHIVE_LAG_S = 60
#: Restores treat a larger difference between two writers' clocks as a jump.
_MAX_SKEW_MS = 1000
#: A proof keeps its checkpoint and all later redo, and a lost object should be found while a backup can replace it.
_MAX_PROOF_DAYS, _MAX_SCRUB_DAYS = 7, 30
#: A smaller database is not what fills a disk.
_MIN_GROWN_BYTES = 1 << 30
_SERVING = ("available", PAUSED)


def assess_health(document: StatusDocument) -> Health:
    """Return the `health` object of `aurora-mysql status`: a state and the problems, most serious first.

    The state is "unavailable" if the cluster can't accept writes, "degraded" for any other problem, and otherwise "ok".
    """
    outages = list(_find_outages(document))
    problems = [*outages, *_find_faults(document)]
    return {"state": "unavailable" if outages else "degraded" if problems else "ok", "problems": problems}


def list_archive_problems(archive: ArchiveDocument | None) -> list[str]:
    """Return the problems of the `archive` object of the volume's status."""
    if not archive:
        return []
    problems = list(archive.get("problems", ()))
    if archive["lag_s"] > _MAX_ARCHIVE_LAG_S:
        cause = f": {archive['error']}" if archive["error"] and archive["error"] not in problems else ""
        problems.append(f"the backup is {archive['lag_s']:.0f} s behind{cause}")
    return problems


def describe_uneven_copies(machines: MachinesStatus) -> str:
    """Return a sentence with the remedy if one machine has so many copies that writes depend on it, or else ""."""
    rows = machines["list"]
    if (holder := next((row for row in rows if len(row["keeps"]) >= ZONE_QUORUM), None)) is None:
        return ""
    occupied = {row["zone"] for row in rows if row["region"] == machines["region"] and not row["leaving"]}
    remedy = "wait until they have moved to the other machines"
    if vacant := [zone for zone in ZONES if zone not in occupied]:
        remedy = (
            f"add a machine in {' and in '.join(vacant)}"
            " (start a peer with an empty data directory, or run `aurora-mysql machine add`)"
        )
    return f"{holder['name']} keeps {2 * len(holder['keeps'])} of the 6 copies, so writes stop if it fails; {remedy}"


def describe_missing_redundancy(machines: MachinesStatus) -> str:
    """Return :func:`describe_uneven_copies`, unless the cluster is meant to have one machine."""
    # A supervisor of release 0.6 doesn't say.
    return "" if machines.get("is_standalone", len(machines["list"]) == 1) else describe_uneven_copies(machines)


def _find_outages(document: StatusDocument) -> Iterator[str]:
    encryption, volume = document["encryption"], document["volume"]
    if encryption["enabled"] and encryption["state"] != "available":
        yield "the encryption key is unavailable"
    # A secondary region is available while it can store redo. Its other problems follow.
    has_writer = any(
        (item["role"] == "writer" and item["state"] in _SERVING) or item.get("is_leader")
        for item in document["instances"]
    )
    # Without a supervisor, the document lists only this machine's instances, and the writer may be elsewhere.
    if not has_writer:
        yield "there is no writer" + ("" if document.get("supervisor", True) else " on this machine")
    if volume is None:
        return
    usable = sum(copy["state"] not in ("missing", "corrupt") for copy in volume["copies"])
    if usable < _WRITE_QUORUM:
        yield f"only {usable} storage copies are usable, and writes need {_WRITE_QUORUM}"
    if volume.get("disk", {}).get("is_full"):
        yield "the disk is full"
    elif usable >= _WRITE_QUORUM and not volume["is_writable"]:
        yield "the volume has no write quorum"


def _find_discarded_commits(document: StatusDocument) -> Iterator[str]:
    copies = () if document["volume"] is None else document["volume"]["copies"]
    holders = [(f"copy {copy['id']}", copy.get("machine"), copy.get("discarded", ())) for copy in copies]
    holders += [(item["id"], item.get("machine"), item.get("discarded", ())) for item in document["instances"]]
    for name, machine, ranges in holders:
        yield from (describe_loss(one, name, machine) for one in ranges)


def _find_clock_faults(document: StatusDocument) -> Iterator[str]:
    if (machines := document.get("machines")) is not None:
        for row in machines["list"]:
            if (skew_ms := abs(row["clock_offset_ms"] or 0)) > _MAX_SKEW_MS:
                yield f"the clocks of {row['name']} and {machines['own']} differ by {skew_ms / 1000:.0f} s"
    if document["volume"] is not None and (clock := document["volume"].get("clock")) is not None:
        if ahead_s := clock["commits_ahead_s"]:
            yield (
                f"commit times are ahead of the clock by {ahead_s:.0f} s, so some times can't be restored:"
                " synchronise the clock with NTP, and restore those times with --to-lsn"
            )
        if held_s := clock["expiry_held_s"]:
            yield (
                f"the clock has jumped ahead by {held_s:.0f} s, which the expiry of backups ignores:"
                " synchronise the clock with NTP"
            )


def _find_log_faults(document: StatusDocument) -> Iterator[str]:
    for item in document["instances"]:
        yield from (f"{item['id']}: {problem}" for problem in item.get("log_problems", ()))
    for machine, problems in document.get("manager_problems", {}).items():
        yield from (f"the manager{machine and f' of {machine}'}: {problem}" for problem in problems)


def _find_size_problems(volume: VolumeDocument) -> Iterator[str]:
    if (passes := volume.get("passes")) is not None:
        if (days := passes["proof_s"] / 86_400) > _MAX_PROOF_DAYS:
            yield f"a proof of all rows takes {days:.0f} days: raise proof_bytes_per_s"
        if (days := (passes["scrub_s"] or 0) / 86_400) > _MAX_SCRUB_DAYS:
            yield f"scrubbing all chunks takes {days:.0f} days: raise scrub_bytes_per_s"
    data_bytes, archive = volume["usage"]["data_bytes"], volume.get("archive")
    if (archive and archive.get("url")) or data_bytes < _MIN_GROWN_BYTES:
        return
    # A merge of all runs needs their size again in each zone, because older checkpoints keep its inputs.
    for machine in dict.fromkeys(copy.get("machine", "") for copy in volume["copies"]):
        copies = [copy for copy in volume["copies"] if copy.get("machine", "") == machine]
        needed_bytes = len({copy["az"] for copy in copies}) * data_bytes
        if any(copy["free_bytes"] is not None and copy["free_bytes"] < needed_bytes for copy in copies):
            yield (
                f"the database is outgrowing the disk{f' of {machine}' if machine else ''}:"
                " add a bucket (see `aurora-mysql help bucket move`)"
            )


def _find_faults(document: StatusDocument) -> Iterator[str]:
    yield from _find_discarded_commits(document)
    if not document.get("supervisor", True):
        yield "no supervisor is running"
    if (router := document.get("router")) is not None and router["state"] not in _SERVING:
        yield f"the router is {router['state']}"
    if (machines := document.get("machines")) is not None:
        for row in machines["list"]:
            if row.get("is_deleted"):
                yield f"{row['name']}: its data directory was deleted"
            elif row["state"] != "ok":
                yield f"{row['name']}: {row['state']}"
        if not machines.get("etcd_available", True):
            yield "etcd is unavailable, so the writer can't move to another machine"
        elif machines["etcd"] != "ok":
            yield f"etcd: {machines['etcd'].removeprefix('degraded: etcd on ')}"
        if machines.get("held_up"):
            yield f"rebalancing is blocked: {machines['held_up']}"
        if problem := describe_missing_redundancy(machines):
            yield problem
    if (regions := document.get("regions")) is not None:
        yield from find_region_problems(regions)
    yield from (f"{item['id']} is {item['state']}" for item in document["instances"] if item["state"] not in _SERVING)
    for item in document["instances"]:
        yield from (f"{item['id']}: {problem}" for problem in item.get("postgresql_problems", ()))
        if problem := item.get("checkpoint_problem") or "":
            yield f"{item['id']} can't store its runs in a checkpoint: {problem}"
        if (cache := item.get("row_store_cache")) and cache.get("is_failing"):
            yield f"{item['id']} can't fetch rows from the chunk store"
        if cache and item["role"] == "writer" and (runs := cache.get("most_runs", 0)) > MIN_SLOWING_RUNS:
            yield f"commits are slowed until the merges have caught up: an index has {runs} runs"
    yield from _find_clock_faults(document)
    yield from _find_log_faults(document)
    for error in filter(None, (item.get("replication_error") for item in document["instances"])):
        outcome = "has stopped with" if error["is_stopped"] else "is trying to reconnect after"
        yield f"replication from the source {outcome} error {error['number']} (see SHOW REPLICA STATUS)"
    encryption, volume = document["encryption"], document["volume"]
    if encryption["enabled"] and encryption["state"] == "available" and encryption["reason"]:
        yield "the last check of the encryption key failed"
    if (backup := document.get("backup")) and (cause := backup.get("shortened_by")):
        yield describe_cause(cause)
    if reason := document.get("bucket_move_error"):
        yield f"the backups can't move to the bucket: {reason}"
    if volume is None:
        if any(item["role"] == "writer" or item.get("is_leader") for item in document["instances"]):
            yield "the writer did not report the state of its storage"
        return
    yield from (f"copy {copy['id']} is {copy['state']}" for copy in volume["copies"] if copy["state"] != "ok")
    if volume["usage"]["left_bytes"] <= 0:
        yield "the volume has reached its size limit (max_bytes)"
    yield from _find_size_problems(volume)
    yield from list_archive_problems(archive := volume.get("archive"))
    # The checks of a bucket tell whether a lost chunk matters, since an older checkpoint and its redo may replace it.
    if (lost := volume["chunk_scrub"]["lost"]) and not (archive and archive.get("url") and "problems" in archive):
        yield f"unrecoverable chunks: {lost}"
