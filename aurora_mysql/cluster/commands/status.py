"""Human-readable output of `aurora-mysql status`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from aurora_mysql.cluster.commands.engine_version import format_engine
from aurora_mysql.cluster.commands.versions import describe_versions
from aurora_mysql.cluster.process.clusters_document import ClusterHealth, ClusterStatus
from aurora_mysql.cluster.process.health import assess_health
from aurora_mysql.cluster.process.region_reports import RegionsStatus
from aurora_mysql.cluster.process.status_document import (
    CopyDocument,
    Health,
    InstanceStatus,
    MachinesStatus,
    StatusDocument,
    VolumeDocument,
)
from aurora_mysql.cluster.state.auto_pause import AUTO_PAUSE
from aurora_mysql.util.addresses import format_endpoint
from aurora_mysql.util.display import format_seconds

_UNITS = ("bytes", "KiB", "MiB", "GiB", "TiB")
#: Smaller clock offsets are not shown.
_MIN_CLOCK_OFFSET_MS = 100


def format_size(size_bytes: int) -> str:
    """Format a size in the largest unit that gives a value of at least 1."""
    size, unit = float(size_bytes), 0
    while size >= 1024 and unit < len(_UNITS) - 1:
        size, unit = size / 1024, unit + 1
    return f"{size_bytes} bytes" if unit == 0 else f"{size:.1f} {_UNITS[unit]}"


def _pluralize(number: int, noun: str) -> str:
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def _format_field(label: str, text: str) -> str:
    return f"{label:<18}{text}"


def _format_table(rows: Sequence[Mapping[str, str]]) -> list[str]:
    """Align `rows` under a header made of their keys. A column that is empty in every row is left out."""
    headers = [header for header in (rows[0] if rows else ()) if any(row[header] for row in rows)]
    cells = [headers, *([row[header] or "-" for header in headers] for row in rows)]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    return ["  ".join(map(str.ljust, line, widths, strict=False)).rstrip() for line in cells]


def _format_ms(value_ms: float | None) -> str:
    return "-" if value_ms is None else f"{value_ms:.1f} ms"


def format_health(health: Health | ClusterHealth) -> str:
    problems = f": {'; '.join(health['problems'])}" if health["problems"] else ""
    return _format_field("health", health["state"] + problems)


def format_clusters(clusters: Sequence[ClusterStatus]) -> list[str]:
    """Format the `clusters` of the status document."""
    return _format_table(
        [
            {
                "CLUSTER": one["name"],
                "KIND": one["kind"],
                "STATE": one["state"],
                "WRITER": one["writer"] or "-",
                "HEALTH": "-" if one["health"] is None else one["health"]["state"],
                "NOTES": "" if one["is_local"] else "not on this machine",
            }
            for one in clusters
        ]
    )


def format_machines(document: MachinesStatus, quorums: Mapping[str, str] | None = None) -> list[str]:
    """Format the `machines` object of the status document. `quorums` has each machine's place in the API's clusters."""
    rows = []
    for row in document["list"]:
        offset_ms = row["clock_offset_ms"] or 0
        notes = ["leaving"] if row["leaving"] else []
        notes += [f"clock {offset_ms:+.0f} ms"] if abs(offset_ms) >= _MIN_CLOCK_OFFSET_MS else []
        notes += ["this machine"] if row["name"] == document["own"] else []
        rows.append(
            {
                "MACHINE": row["name"],
                "ADDRESS": format_endpoint(row["address"], row["port"]),
                "REGION": row["region"],
                "ZONE": row["zone"],
                "STATE": row["state"],
                "STORES": ",".join(row["keeps"]),
                "ETCD": row.get("etcd") or "",
                "RELEASE": row["release"],
                "NOTES": ", ".join(notes),
                "API CLUSTERS": (quorums or {}).get(row["name"], ""),
            }
        )
    lines = [*_format_table(rows), "", _format_field("etcd", document["etcd"])]
    if not document["settled"]:
        reason = f" ({document['held_up']})" if document.get("held_up") else ""
        lines.append(_format_field("rebalancing", f"data or the writer is moving to another machine{reason}"))
    return lines


def format_regions(document: RegionsStatus) -> list[str]:
    """Format the `regions` object of the status document."""
    rows = [
        {
            "REGION": one["name"],
            "ROLE": one["role"],
            "STATE": one["state"],
            "DURABLE LSN": "-" if one["lsn"] is None else str(one["lsn"]),
            "LAG": _format_ms(one["lag_ms"]),
            "MACHINES": ",".join(one["addresses"]),
            "NOTES": ", ".join(filter(None, (one["problem"], "this region" if one["name"] == document["own"] else ""))),
        }
        for one in document["list"]
    ]
    summary = f"{document['database_id']}, generation {document['generation']}"
    return [*_format_table(rows), "", _format_field("global database", summary)]


def format_status(document: StatusDocument) -> str:
    """Format the status document, which ``--json`` prints unformatted."""
    lines = []
    if not document.get("supervisor", True):
        lines.append("no supervisor is running, so failover and restarts are disabled: run `aurora-mysql start`")
    endpoints, encryption = document["endpoints"], document["encryption"]
    lines += [
        format_health(document.get("health") or assess_health(document)),
        _format_field("cluster endpoint", endpoints["cluster"]),
        _format_field("reader endpoint", endpoints["reader"]),
    ]
    if routing := endpoints.get("routing"):
        lines.append(_format_field("routing endpoint", routing))
    if postgresql := endpoints.get("postgresql"):
        lines.append(_format_field("postgresql", f"{postgresql} (readers: {endpoints['postgresql_reader']})"))
    lines.append(_format_field("cluster id", document["cluster_id"]))
    writer_first = sorted(document["instances"], key=lambda item: item["role"] != "writer")
    if engine := next(filter(None, (item.get("engine") for item in writer_first)), None):
        lines.append(_format_field("engine version", format_engine(engine)))
    lines += [_format_field(label, text) for label, text in describe_versions(document)]
    if modes := [mode for item in document["instances"] for mode in item.get("modes", ())]:
        lines.append(_format_field("modes", ", ".join(modes)))
    if encryption["enabled"]:
        reason = f": {encryption['reason']}" if encryption["reason"] else ""
        lines.append(_format_field("encryption", f"{encryption['key']}  {encryption['state']}{reason}"))
    if (pause := document.get(AUTO_PAUSE)) is not None and pause["delay_s"] is not None:
        reasons = f", not while {'; '.join(pause['reasons'])}" if pause["reasons"] else ""
        text = f"after {pause['delay_s']:g} s{reasons}" if pause["state"] == "active" else pause["state"]
        lines.append(_format_field("auto-pause", text))
    lines += ["", *_format_instances(document["instances"], endpoints["instances"])]
    lines += [*_format_caches(document["instances"]), *_format_unfit_tables(document["instances"])]
    lines += _format_uncopied_tables(document["instances"])
    if "machines" in document:
        lines += ["", *format_machines(document["machines"])]
    if "regions" in document:
        lines += ["", *format_regions(document["regions"])]
    if (volume := document["volume"]) is not None:
        lines += ["", *_format_copies(volume["copies"]), "", *_format_volume(volume)]
    if (backup := document["backup"]) is not None:
        snapshots = _pluralize(len(backup["snapshots"]), "snapshot")
        changes = _pluralize(backup["backtrack"]["change_records"], "change record")
        lines.append(_format_field("backup", f"restorable from {backup['earliest_restorable']}, {snapshots}"))
        lines.append(_format_field("backtrack", f"possible from {backup['backtrack']['earliest']}, {changes}"))
    if volume is not None and (archive := volume.get("archive")) and (archive["url"] or archive["lag_s"]):
        lines.append(_format_field("archive", f"in {archive['url'] or 'the zones'}, {archive['lag_s']:.1f} s behind"))
    if any(one["kind"] == "api" for one in document.get("clusters", ())):
        lines += ["", *format_clusters(document["clusters"])]
    problems = document["health"]["problems"] if "health" in document else ()
    if warnings := [text for text in document.get("warnings", ()) if text not in problems]:
        lines += ["", *(_format_field("warning", text) for text in warnings)]
    return "\n".join(lines)


def _format_instances(instances: Sequence[InstanceStatus], addresses: Mapping[str, str]) -> list[str]:
    return _format_table(
        [
            {
                "INSTANCE": item["id"],
                "ENDPOINT": addresses[item["id"]],
                "MACHINE": item.get("machine", ""),
                "ROLE": item["role"] + (" (leader)" if item.get("is_leader") else ""),
                "STATE": item["state"],
                "LSN": str(item["applied_lsn"]),
                "LAG": _format_ms(item["lag_ms"]),
                "WARM": "" if item.get("warm_percent") is None else f"{item['warm_percent']:g}%",
                "ROW STORE": "" if item.get("row_store") == "ready" else item.get("row_store") or "",
            }
            for item in instances
        ]
    )


def _format_caches(instances: Sequence[InstanceStatus]) -> list[str]:
    return [
        f"{item['id']} has found {cache['hit_percent']:g}% of the row store's blocks on its disk, and has made"
        f" {_pluralize(cache['fetches'], 'request')} for the others; runs to merge: {cache['unmerged_runs']}"
        for item in instances
        if (cache := item.get("row_store_cache")) and cache["hit_percent"] is not None and cache["hit_percent"] < 100
    ]


def _format_unfit_tables(instances: Sequence[InstanceStatus]) -> list[str]:
    places: dict[tuple[str, str], list[str]] = {}
    for item in instances:
        for unfit in item.get("unfit_tables", ()):
            places.setdefault((unfit["table"], unfit["limit"]), []).append(item["id"])
    return [
        f"{table} doesn't fit in the row store of {', '.join(names)}, so its lookups are slow: increase {limit}"
        for (table, limit), names in places.items()
    ]


def _format_uncopied_tables(instances: Sequence[InstanceStatus]) -> list[str]:
    return [
        f"{item['id']} scans {one['table']} without a columnar copy: {one['reason']}"
        for item in instances
        for one in item.get("uncopied_tables", ())
    ]


def _format_copies(copies: Sequence[CopyDocument]) -> list[str]:
    return _format_table(
        [
            {
                "COPY": f"{copy['id']}{' (tail)' if copy['tail'] else ''}",
                "ZONE": copy["az"],
                "STATE": copy["state"] + ("" if copy["filled_percent"] == 100 else f" ({copy['filled_percent']:g}%)"),
                "LSN": str(copy["scl"]),
                "LATENCY": _format_ms(copy["latency_ms"]),
                "DISK FREE": "-" if copy["free_bytes"] is None else format_size(copy["free_bytes"]),
                "LOCATION": copy.get("machine") or copy["path"],
            }
            for copy in copies
        ]
    )


def _format_volume(volume: VolumeDocument) -> list[str]:
    usage, scrub, chunks = volume["usage"], volume["scrub"], volume["chunk_scrub"]
    disk = volume.get("disk", {})
    free_bytes = min((copy["free_bytes"] for copy in volume["copies"] if copy["free_bytes"] is not None), default=None)
    fields = [
        ("disk", "free space unknown" if free_bytes is None else f"{format_size(free_bytes)} free on the fullest disk")
    ]
    if disk.get("is_full"):
        fields.append(("disk", "full: new rows are refused (error 1114)"))
    if disk.get("windows_shortened_at"):
        fields.append(("disk", f"was full at {disk['windows_shortened_at']}: the restore window was shortened"))
    fields += [
        ("volume", f"{format_size(usage['used_bytes'])} used, size limit {format_size(usage['max_bytes'])}"),
        ("redo log", f"{format_size(volume['size_bytes'])}, durable LSN {volume['vdl']}, epoch {volume['epoch']}"),
    ]
    if volume["membership"]["change"]:
        fields.append(("copy replacement", volume["membership"]["change"]))
    activity = f"checking copy {scrub['copy']}" if scrub["copy"] else "idle"
    checked = f"{_pluralize(chunks['rounds'], 'round')}, {format_size(chunks['checked_bytes'])} checked"
    fields += [
        (
            "redo scrubbing",
            f"{activity}, {_pluralize(scrub['rounds'], 'round')}, {scrub['damaged']} copies found damaged",
        ),
        ("chunk scrubbing", f"{checked}, {chunks['repaired']} repaired, {chunks['lost']} unrecoverable"),
    ]
    if (passes := volume.get("passes")) is not None and passes["proof_s"]:
        done = "" if passes["proof_percent"] is None else f" ({passes['proof_percent']}% done)"
        text = f"a proof of all rows takes about {format_seconds(passes['proof_s'])}{done}"
        if passes["scrub_s"] is not None:
            text += f", and a round of chunk scrubbing {format_seconds(passes['scrub_s'])}"
        fields.append(("full checks", text))
    return [_format_field(label, text) for label, text in fields]
