"""Render each part of scripts/bench/all as a section of docs/reference/benchmarks.md, without I/O.

The figures of a part are the JSON document that its script writes with `--json`, or for the applications with
`--summary`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from statistics import median
from typing import Any, NamedTuple

from tests.support.applications.phases import PHASES
from tests.support.bench_figures import (
    CPU_TIME,
    ELAPSED,
    RATE,
    Comparison,
    average_rounds,
    divide_rounds,
    format_number,
    format_ratio,
    format_rounds,
    format_table,
)

_APPLICATION_NAMES = {"wordpress": "WordPress", "mediawiki": "MediaWiki", "django": "Django's admin site"}
_GROUPS = {
    "index-choice": "Choice of index and join order",
    "index-only": "Answers from an index alone",
    "large-results": "Large results",
    "recent-writes": "Reads after recent writes",
    "scans": "Scans and reports",
    "applications": "Statements typical of applications",
    "frameworks": "Statements of frameworks and drivers",
}
_PHASES = {"load": "A loaded row", "lookup": "A lookup", "insert": "An INSERT", "update": "An UPDATE"}
_FAULTS = {
    "killed_s": "The writer is killed (`kill -9`)",
    "stopped_s": "The writer hangs (SIGSTOP)",
    "restarted_s": "All processes are killed, and the cluster is started again",
    "writer killed": "Three machines: the writer is killed",
    "writer paused": "Three machines: the writer hangs",
    "machine paused": "Three machines: the writer's whole machine hangs",
}
_BULK_TESTS = {
    "load": "LOAD DATA",
    "result": "Reading all rows",
    "dump": "Loading a dump",
    "select": "INSERT ... SELECT",
    "upsert": "Upserts",
    "replace": "REPLACE",
    "update": "UPDATE",
    "delete": "DELETE",
}
#: The layouts of scripts/bench/machines.
LAYOUTS = {
    "local": "Three machines, from the writer's machine",
    "remote": "Three machines, from another machine",
    "readers": "One machine with two readers",
}
_FEATURES = {"cluster": "None", "two-readers": "Two readers", "encrypted": "Encryption", "binlog": "Binary log"}
_IDLE_SHAPES = {"one": "One machine with two readers", "three": "Three machines together", "mysql": "MySQL"}
_RATE_AND_COST_HEADINGS = ("Per second", "MySQL", "Ratio", "CPU µs per statement", "MySQL", "Ratio")


class Section(NamedTuple):
    """Holds a part's Markdown, all of its ratios to MySQL, the chart's ratios, and the README's."""

    text: str
    comparisons: Sequence[Comparison] = ()
    charted: Sequence[Comparison] = ()
    headlines: Sequence[Comparison] = ()


def _capitalize(text: str) -> str:
    return text[0].upper() + text[1:]


def _name_clients(count: int) -> str:
    return "1 client" if count == 1 else f"{count} clients"


def _choose_weakest(comparisons: Sequence[Comparison]) -> list[Comparison]:
    """Return the lowest ratio, if there is any. A headline shows the number of clients that suits the cluster least."""
    return sorted(comparisons, key=lambda one: one.ratio)[:1]


def _format_rates(ours: Sequence[float], theirs: Sequence[float]) -> list[str]:
    return [format_number(median(ours)), format_number(median(theirs)), format_rounds(divide_rounds(ours, theirs))]


def _format_costs(ours: Sequence[float], theirs: Sequence[float], factor: float = 1) -> list[str]:
    medians = (format_number(median(side) * factor) for side in (ours, theirs))
    return [*medians, format_rounds(divide_rounds(theirs, ours))]


def _format_rates_and_costs(run: Any) -> list[str]:
    return [*_format_rates(run["us"], run["peer"]), *_format_costs(run["cpu_us"]["us"], run["cpu_us"]["peer"])]


def _list_rounds(run: Any, key: str) -> list[list[float]]:
    """Return one figure of each round, for the cluster and for its peer."""
    return [[sample[key] for sample in run[side]] for side in ("us", "peer")]


def _render_applications(figures: Any) -> Section:
    runs = defaultdict(lambda: defaultdict(list))
    for summary in figures:
        name = _APPLICATION_NAMES.get(summary["application"]) or _capitalize(summary["application"])
        if summary["ratio"] is None:
            raise ValueError(f"the phase {summary['phase']} of {name} took less CPU time than an idle server")
        runs[summary["phase"]][name].append(summary)
    names = list(runs["steady"])
    by_phase = {
        phase: [
            Comparison(f"{name}: {PHASES[phase].lower()}", CPU_TIME, [run["ratio"] for run in found])
            for name, found in applications.items()
        ]
        for phase, applications in runs.items()
    }

    def list_ratios(phase: str) -> list[str]:
        return [*(format_rounds(one.ratios) for one in by_phase[phase]), format_rounds(average_rounds(by_phase[phase]))]

    def list_latencies(phase: str) -> list[str]:
        sides = (zip(*(run["mean_latency_ms"] for run in found), strict=True) for found in runs[phase].values())
        return [*(" / ".join(f"{median(side):.2f}" for side in pair) for pair in sides), ""]

    labels = [*names, "Geometric mean"]
    columns = [list_cells(phase) for phase in ("steady", "first") for list_cells in (list_ratios, list_latencies)]
    headings = ["Application", "Ratio in `steady`", "Latency, ms / MySQL", "Ratio in `first`", "Latency, ms / MySQL"]
    parts = [format_table(headings, zip(labels, *columns, strict=True))]
    if others := [phase for phase in by_phase if phase not in ("steady", "first")]:
        rows = zip(labels, *map(list_ratios, others), strict=True)
        parts.append(format_table(["Ratio in one run", *(f"`{phase}`" for phase in others)], rows))
    planning = max(run["planning_share"] for found in runs["steady"].values() for run in found)
    parts.append(f"In steady use, planning takes at most {planning:.1%} of an application's CPU time.")
    headlines = [
        Comparison(
            f"{len(names)} real applications in {phase} use, geometric mean", CPU_TIME, average_rounds(by_phase[phase])
        )
        for phase in ("steady", "first")
    ]
    return Section("\n\n".join(parts), [one for found in by_phase.values() for one in found], headlines, headlines)


def _render_realistic(figures: Any) -> Section:
    def compare(pattern: Any) -> Comparison:
        return Comparison(_capitalize(pattern["name"]), CPU_TIME, divide_rounds(pattern["peer_s"], pattern["us_s"]))

    groups = defaultdict(list)
    slower = []
    for pattern in sorted(figures["patterns"], key=lambda one: compare(one).ratio):
        comparison = compare(pattern)
        groups[_GROUPS.get(pattern["group"]) or _capitalize(pattern["group"].replace("-", " "))].append(comparison)
        if comparison.ratio < 1:
            slower.append([comparison.workload, *_format_costs(pattern["us_s"], pattern["peer_s"], 1e6)])
    rows = [
        [group, found[0].workload, format_ratio(found[0].ratio), str(len(found)), format_rounds(average_rounds(found))]
        for group, found in groups.items()
    ]
    comparisons = [one for found in groups.values() for one in found]
    count = len(comparisons)
    mean = Comparison(f"{count} statement patterns on skewed data", CPU_TIME, average_rounds(comparisons))
    parts = [
        f"On {figures['rows']:,} rows, the geometric mean of all {count} patterns is {format_rounds(mean.ratios)}.",
        format_table(["Group", "Weakest pattern", "Its ratio", "Patterns", "Geometric mean"], rows, text_columns=2),
    ]
    if slower:
        parts.append(format_table(["Patterns that are slower than on MySQL", "CPU µs", "MySQL", "Ratio"], slower))
    return Section("\n\n".join(parts), comparisons, [mean])


def _render_growth(figures: Any) -> Section:
    sizes = figures["sizes"]

    def compare(size: Any, phase: str) -> Comparison:
        workload = f"{_PHASES[phase]} in a table of {size['rows']:,} rows with random keys"
        return Comparison(workload, CPU_TIME, [size["peer"][f"{phase}, µs"] / size["us"][f"{phase}, µs"]])

    def list_costs(key: str, unit: float = 1) -> list[str]:
        return [cell for size in sizes for cell in (*(format_number(size[s][key] / unit) for s in ("us", "peer")), "")]

    rows = []
    for phase, name in _PHASES.items():
        cells = list_costs(f"{phase}, µs")
        cells[2::3] = [format_ratio(compare(size, phase).ratio) for size in sizes]
        rows.append([f"{name}, CPU µs", *cells])
    for phase in ("load", "insert", "update"):
        rows.append([f"{_PHASES[phase]}, KB written", *list_costs(f"{phase}, bytes written", 1000)])
    rows.append(["Peak memory during the load, MiB", *list_costs("load, peak MiB")])
    rows.append(["The table's files after the load, MB", *list_costs("files after the load, MB")])
    headings = [cell for size in sizes for cell in (f"{size['rows']:,} rows", "MySQL", "Ratio")]
    table = format_table([f"With {figures['memory_mib']:,} MiB of memory", *headings], rows)
    return Section(table, [compare(size, phase) for size in sizes for phase in _PHASES])


def _render_sysbench(figures: Any) -> Section:
    rows = [[f"`{run['script']}`", str(run["threads"]), *_format_rates_and_costs(run)] for run in figures]
    comparisons = {
        (run["script"], run["threads"]): Comparison(
            f"sysbench `{run['script']}`, {_name_clients(run['threads'])}", RATE, divide_rounds(run["us"], run["peer"])
        )
        for run in figures
    }
    headlines = _choose_weakest([one for (script, _), one in comparisons.items() if script == "oltp_read_write"])
    table = format_table(["Workload", "Clients", *_RATE_AND_COST_HEADINGS], rows)
    return Section(table, list(comparisons.values()), list(comparisons.values()), headlines)


def _render_features(figures: Any) -> Section:
    rows = []
    comparisons = []
    for run in figures:
        name = f"{_FEATURES[run['variant']]}: `{run['script']}`"
        rows.append([name, str(run["threads"]), *_format_rates_and_costs(run)])
        comparisons.append(Comparison(name, RATE, divide_rounds(run["us"], run["peer"])))
    return Section(format_table(["Feature and workload", "Clients", *_RATE_AND_COST_HEADINGS], rows), comparisons)


def _render_planning(figures: Any) -> Section:
    alone, beside, queries = (_list_rounds(figures, key) for key in ("alone", "beside", "queries"))
    kept = [f"{median(divide_rounds(*rates)):.0%}" for rates in zip(beside, alone, strict=True)]
    rows = [
        ["Commits per second, alone", *_format_rates(*alone)],
        ["Commits per second, beside the other session", *_format_rates(*beside)],
        ["Share of the rate that is kept", *kept, ""],
        ["The other session's queries per second", *_format_rates(*queries)],
    ]
    comparisons = [
        Comparison("Commits beside a session that plans", RATE, divide_rounds(*beside)),
        Comparison("Queries that each need a new plan, beside commits", RATE, divide_rounds(*queries)),
    ]
    return Section(format_table(["Measure", "aurora-mysql", "MySQL", "Ratio"], rows), comparisons)


def _render_machines(figures: Any) -> Section:
    rows = []
    comparisons = []
    remote = []
    for run in figures:
        name = f"{LAYOUTS[run['layout']]}: `{run['script']}`"
        clients = _name_clients(run["threads"])
        rates = _list_rounds(run, "rate")
        costs = _format_costs(*_list_rounds(run, "cpu_us"))
        ours_us, theirs_us = _list_rounds(run, "writer_cpu_us")
        writer_ratio = format_ratio(median(divide_rounds(theirs_us, ours_us)))
        lag_ms = format_number(median(sample["lag_p99_ms"] for sample in run["us"]), 2)
        rows.append([name, str(run["threads"]), *_format_rates(*rates), *costs, writer_ratio, lag_ms])
        comparisons.append(Comparison(f"{name}, {clients}", RATE, divide_rounds(*rates)))
        # Applications rarely run on the writer's machine, and this layout is the slowest.
        if run["layout"] == "remote":
            remote.append(comparisons[-1]._replace(workload=f"sysbench `{run['script']}` on three machines, {clients}"))
    headings = ["Workload", "Clients", *_RATE_AND_COST_HEADINGS, "Ratio of the writers' CPU", "Lag p99, ms"]
    return Section(format_table(headings, rows), comparisons, remote, _choose_weakest(remote))


def _render_lag(figures: Any) -> Section:
    rows = [[str(run["readers"]), *(format_number(run[key], 2) for key in ("rate", "p50", "p99"))] for run in figures]
    return Section(format_table(["Readers", "Commits per second", "Median lag, ms", "99th percentile"], rows))


def _render_pgbench(figures: Any) -> Section:
    rows = [
        [f"`{run['script']}`, {run['mode']}", str(run["clients"]), *_format_rates_and_costs(run)] for run in figures
    ]
    headings = ["Transactions per second", "PostgreSQL", "Ratio", "CPU µs per transaction", "PostgreSQL", "Ratio"]
    return Section(format_table(["Workload and protocol", "Clients", *headings], rows))


def _render_conditions(figures: Any) -> Section:
    rows = []
    comparisons = []
    counted = []
    previous = ""
    for condition in figures["conditions"]:
        name = condition["name"]
        rates = (format_number(condition[side]) for side in ("us", "peer"))
        rows.append([name, *rates, format_ratio(condition["ratio"])])
        # Such a name continues the last complete one.
        if name.startswith("..."):
            name = previous + name.removeprefix("...")
        else:
            previous = name
        comparisons.append(Comparison(name, RATE, [condition["ratio"]]))
        if condition["mark"] == "counted":
            counted.append(comparisons[-1])
    ours_ms, theirs_ms = (median(figures["first_executions"][side]) * 1000 for side in ("us_s", "peer_s"))
    comparisons.append(Comparison("The first execution of a short query", ELAPSED, [theirs_ms / ours_ms]))
    summary = (
        f"Over {len(counted)} short queries of applications, the geometric mean of the ratios is "
        f"{format_rounds(average_rounds(counted))}. The median time of a query's first execution is "
        f"{format_number(ours_ms, 2)} ms,\nagainst {format_number(theirs_ms, 2)} ms on MySQL."
    )
    table = format_table([f"Work of {figures['clients']} clients", "Per second", "MySQL", "Ratio"], rows)
    return Section(f"{summary}\n\n{table}", comparisons)


def _render_tpch(figures: Any) -> Section:
    queries = sorted(figures["queries"], key=lambda query: query["ratio"])
    name = f"TPC-H at scale factor {figures['scale']:g}"
    comparisons = [
        Comparison(f"Query {one['query']} of {name}", ELAPSED, divide_rounds(one["peer_s"], one["us_s"]))
        for one in queries
    ]
    totals_s = (list(map(sum, zip(*(one[side] for one in queries), strict=True))) for side in ("us_s", "peer_s"))
    rows = [[f"All {len(queries)} queries", *_format_costs(*totals_s, 1000)]]
    for rank, query in (("weakest", queries[0]), ("strongest", queries[-1])):
        rows.append([f"Query {query['query']}, the {rank}", *_format_costs(query["us_s"], query["peer_s"], 1000)])
    mean = Comparison(f"{name}, geometric mean", ELAPSED, average_rounds(comparisons))
    rows.append(["Geometric mean", "", "", format_rounds(mean.ratios)])
    return Section(format_table([name, "Milliseconds", "MySQL", "Ratio"], rows), comparisons, [mean], [mean])


def _render_schema(figures: Any) -> Section:
    rows = [[_capitalize(step["name"]), *_format_costs([step["us_ms"]], [step["peer_ms"]])] for step in figures]
    comparisons = [
        Comparison(f"A step of a small migration: {step['name']}", CPU_TIME, [step["peer_ms"] / step["us_ms"]])
        for step in figures
    ]
    return Section(format_table(["Step", "CPU ms", "MySQL", "Ratio"], rows), comparisons)


def _render_failover(figures: Any) -> Section:
    rows = [
        [_FAULTS[fault], str(len(times_s)), format_rounds(times_s)] for fault, times_s in figures.items() if times_s
    ]
    return Section(format_table(["Fault", "Rounds", "Seconds"], rows))


def _render_bulk(figures: Any) -> Section:
    rows = []
    comparisons = []
    for test in figures:
        name = _BULK_TESTS[test["test"]]
        count = f"{test['rows']:,}"
        rows.append([name, count, *_format_costs(test["us_s"], test["peer_s"], 1000)])
        comparisons.append(Comparison(f"{name}, {count} rows", ELAPSED, divide_rounds(test["peer_s"], test["us_s"])))
    return Section(format_table(["Operation", "Approximate rows", "Milliseconds", "MySQL", "Ratio"], rows), comparisons)


def _render_sizing(figures: Any) -> Section:
    samples = figures["samples"]

    def list_cells(key: str, factor: float = 1) -> list[str]:
        values = [sample[key] * factor for sample in samples]
        return [format_number(median(values)), format_number(max(values))]

    rows = [
        ["Latency in an interval's median second, ms", *list_cells("p95 ms")],
        ["Latency in an interval's worst second, ms", *list_cells("worst ms")],
        ["Busy CPUs, including the clients and the bucket", *list_cells("machine CPU %", 0.01)],
        ["Peak memory of the writer, MiB", *list_cells("writer peak")],
        ["Peak memory of the reader, MiB", *list_cells("reader peak")],
        ["Files of each instance, GB", *list_cells("instances MB", 0.001 / 2)],
        ["Files of each zone, GB", *list_cells("volume MB", 0.001 / 3)],
        ["Files of the bucket, GB", *list_cells("bucket MB", 0.001)],
    ]
    summary = (
        f"On {figures['rows']:,} rows, with {figures['memory_mib']:,} MiB of `memory_bytes`, the clients run "
        f"{figures['rate']:,} transactions per second for {figures['minutes']:g} minutes."
    )
    table = format_table([f"In {len(samples)} intervals", "Median", "Maximum"], rows)
    return Section(f"{summary}\n\n{table}")


def _render_processes(figures: Any) -> Section:
    sizes_mib = defaultdict(list)
    for name, mib in figures["resident_mib"].items():
        sizes_mib[name.removeprefix("machine.").partition("-")[0]].append(mib)
    rows = [[_capitalize(kind), f"{max(found):.0f} MiB"] for kind, found in sizes_mib.items()]
    rows.append([f"Each of {figures['connections']:,} connections", f"{figures['connection_kib']:.0f} KiB"])
    return Section(format_table(["Idle", "Resident memory"], rows))


def _render_idle(figures: Any) -> Section:
    rows = [[name, f"{figures[shape]['total']['cpu_percent']:.1f}%"] for shape, name in _IDLE_SHAPES.items()]
    return Section(format_table(["Idle", "Share of one CPU"], rows))


#: Each part's renderer, and the anchor of its section in docs/reference/benchmarks.md.
PARTS: dict[str, tuple[Callable[[Any], Section], str]] = {
    "applications": (_render_applications, "real-applications"),
    "realistic": (_render_realistic, "skewed-data"),
    "growth": (_render_growth, "growth-with-random-keys"),
    "sysbench": (_render_sysbench, "sysbench"),
    "features": (_render_features, "optional-features"),
    "planning": (_render_planning, "commits-beside-planning"),
    "machines": (_render_machines, "commits-with-replicas"),
    "lag": (_render_lag, "replica-lag"),
    "pgbench": (_render_pgbench, "pgbench"),
    "conditions": (_render_conditions, "outside-sysbench"),
    "tpch": (_render_tpch, "tpc-h"),
    "schema": (_render_schema, "small-schema-changes"),
    "failover": (_render_failover, "failover"),
    "machine-failover": (_render_failover, "failover"),
    "bulk": (_render_bulk, "large-transactions"),
    "sizing": (_render_sizing, "resources-under-load"),
    "processes": (_render_processes, "idle-resources"),
    "idle": (_render_idle, "idle-resources"),
}


def render_part(part: str, figures: Any) -> Section:
    return PARTS[part][0](figures)
