"""Render the results of scripts/bench/all as the tables of docs/reference/benchmarks.md and the README, without I/O.

A page has a block between `<!-- begin NAME -->` and `<!-- end NAME -->` for each table. The figures of a part are the
JSON document that its script writes with `--json`, or for the applications with `--summary`.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from statistics import geometric_mean, median
from typing import Any, NamedTuple, TypedDict

from tests.support.applications.phases import PHASES

_CPU_TIME, _RATE, _ELAPSED = "CPU time", "Throughput", "Elapsed time"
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
_HEADLINE_SCRIPTS = ("oltp_point_select", "oltp_read_write")


class Result(TypedDict):
    """Holds a part's figures, and how they were measured."""

    command: str
    date: str
    commit: str
    machine: str
    peer: str
    is_quick: bool
    took_s: float
    figures: Any


class Comparison(NamedTuple):
    """Holds the ratio of one workload. Above 1, the cluster is faster than MySQL."""

    workload: str
    measure: str
    ratio: float


class Section(NamedTuple):
    """Holds a part's Markdown, all of its ratios, and the workload, measure and ratio of its rows in the README."""

    text: str
    comparisons: Sequence[Comparison] = ()
    headlines: Sequence[tuple[str, str, str]] = ()


def format_number(value: float, digits: int = 3) -> str:
    """Round to `digits` significant digits, but keep all digits before the point."""
    if not value:
        return "0"
    exponent = math.floor(math.log10(float(f"{value:.{digits}g}")))
    return f"{value:,.{max(0, digits - 1 - exponent)}f}"


def _format_ratio(ratio: float) -> str:
    return format_number(ratio, 2)


def _format_range(comparisons: Iterable[Comparison]) -> str:
    ratios = [one.ratio for one in comparisons]
    return f"{_format_ratio(min(ratios))} to {_format_ratio(max(ratios))}"


def _format_mean(comparisons: Iterable[Comparison]) -> str:
    return _format_ratio(geometric_mean(one.ratio for one in comparisons))


def _format_figures(ours: float, theirs: float, ratio: float) -> list[str]:
    return [format_number(ours), format_number(theirs), _format_ratio(ratio)]


def _format_table(headings: Sequence[str], rows: Iterable[Sequence[str]], *, text_columns: int = 1) -> str:
    """Format a table whose columns after the first `text_columns` have numbers."""
    rule = "|" + "---|" * text_columns + "--:|" * (len(headings) - text_columns)
    heading, *lines = (f"| {' | '.join(cells)} |" for cells in (headings, *rows))
    return "\n".join((heading, rule, *lines))


def _capitalize(text: str) -> str:
    return text[0].upper() + text[1:]


def _name_application(key: str) -> str:
    return _APPLICATION_NAMES.get(key) or _capitalize(key)


def _format_phases(figures: Any, title: str, format_cell: Callable[[Any], str], *last_rows: list[str]) -> str:
    """Format a table with a row for each application, and a column for each phase."""
    cells = defaultdict(list)
    for summary in figures:
        cells[_name_application(summary["application"])].append(format_cell(summary))
    phases = dict.fromkeys(f"`{summary['phase']}`" for summary in figures)
    return _format_table([title, *phases], [*([name, *row] for name, row in cells.items()), *last_rows])


def _render_applications(figures: Any) -> Section:
    by_phase = defaultdict(list)
    by_application = defaultdict(dict)
    for summary in figures:
        name = _name_application(summary["application"])
        phase = summary["phase"]
        if summary["ratio"] is None:
            raise ValueError(f"the phase {phase} of {name} took less CPU time than an idle server")
        by_phase[phase].append(Comparison(f"{name}: {_name_phase(phase)}", _CPU_TIME, summary["ratio"]))
        by_application[name][phase] = summary["ratio"]
    means = ["Geometric mean", *map(_format_mean, by_phase.values())]
    planning = max(summary["planning_share"] for summary in figures if summary["phase"] == "steady")
    parts = [
        _format_phases(figures, "Ratio of CPU time", lambda one: _format_ratio(one["ratio"]), means),
        _format_phases(figures, "Latency, ms / MySQL", lambda one: "{:.2f} / {:.2f}".format(*one["mean_latency_ms"])),
        _format_phases(figures, "Plans / shapes", lambda one: f"{one['plan_count']} / {one['shape_count']}"),
        f"In steady use, planning takes at most {planning:.1%} of an application's CPU time.",
    ]
    overall = f"{len(by_application)} real applications in steady use, geometric mean"
    headlines = [(overall, _CPU_TIME, _format_mean(by_phase["steady"]))]
    for name, ratios in by_application.items():
        weakest = min(ratios, key=ratios.get)
        pair = f"{_format_ratio(ratios['steady'])} / {_format_ratio(ratios[weakest])}"
        headlines.append((f"{name}: steady use / its weakest phase, {_name_phase(weakest)}", _CPU_TIME, pair))
    return Section("\n\n".join(parts), [one for found in by_phase.values() for one in found], headlines)


def _name_phase(phase: str) -> str:
    return PHASES[phase][0].lower() + PHASES[phase][1:]


def _render_realistic(figures: Any) -> Section:
    groups, comparisons, slower = defaultdict(list), [], []
    for pattern in sorted(figures["patterns"], key=lambda one: one["peer_s"] / one["us_s"]):
        name, ratio = _capitalize(pattern["name"]), pattern["peer_s"] / pattern["us_s"]
        group = _GROUPS.get(pattern["group"]) or _capitalize(pattern["group"].replace("-", " "))
        groups[group].append(Comparison(name, _CPU_TIME, ratio))
        comparisons.append(Comparison(f"{group}: {pattern['name']}", _CPU_TIME, ratio))
        if ratio < 1:
            slower.append([name, *_format_figures(pattern["us_s"] * 1e6, pattern["peer_s"] * 1e6, ratio)])
    rows = [
        [group, found[0].workload, _format_ratio(found[0].ratio), str(len(found)), _format_mean(found)]
        for group, found in groups.items()
    ]
    size, mean = f"{figures['rows']:,} rows", _format_mean(comparisons)
    parts = [
        f"On {size}, the geometric mean of all {len(comparisons)} patterns is {mean}.",
        _format_table(["Group", "Weakest pattern", "Its ratio", "Patterns", "Geometric mean"], rows, text_columns=2),
    ]
    if slower:
        parts.append(_format_table(["Patterns that are slower than on MySQL", "CPU µs", "MySQL", "Ratio"], slower))
    headline = f"{len(comparisons)} statement patterns on {size} of skewed data, geometric mean"
    return Section("\n\n".join(parts), comparisons, [(headline, _CPU_TIME, mean)])


def _render_growth(figures: Any) -> Section:
    sizes = figures["sizes"]

    def compare(size: Any, phase: str) -> Comparison:
        workload = f"{_PHASES[phase]} in a table of {size['rows']:,} rows with random keys"
        return Comparison(workload, _CPU_TIME, size["peer"][f"{phase}, µs"] / size["us"][f"{phase}, µs"])

    def list_costs(key: str, unit: float = 1) -> list[str]:
        return [cell for size in sizes for cell in (*(format_number(size[s][key] / unit) for s in ("us", "peer")), "")]

    rows = []
    for phase, name in _PHASES.items():
        cells = list_costs(f"{phase}, µs")
        cells[2::3] = [_format_ratio(compare(size, phase).ratio) for size in sizes]
        rows.append([f"{name}, CPU µs", *cells])
    for phase in ("load", "insert", "update"):
        rows.append([f"{_PHASES[phase]}, KB written", *list_costs(f"{phase}, bytes written", 1000)])
    rows.append(["Peak memory during the load, MiB", *list_costs("load, peak MiB")])
    rows.append(["The table's files after the load, MB", *list_costs("files after the load, MB")])
    headings = [cell for size in sizes for cell in (f"{size['rows']:,} rows", "MySQL", "Ratio")]
    largest, memory = max(sizes, key=lambda size: size["rows"]), f"{figures['memory_mib']:,} MiB of memory"
    headline = f"Load / lookup / INSERT / UPDATE with random keys, {largest['rows']:,} rows and {memory}"
    return Section(
        _format_table([f"With {memory}", *headings], rows),
        [compare(size, phase) for size in sizes for phase in _PHASES],
        [(headline, _CPU_TIME, " / ".join(_format_ratio(compare(largest, phase).ratio) for phase in _PHASES))],
    )


def _render_sysbench(figures: Any, headline_scripts: Sequence[str] = _HEADLINE_SCRIPTS) -> Section:
    rows, comparisons, scripts = [], [], defaultdict(dict)
    for run in figures:
        script, clients, ratio = f"`{run['script']}`", str(run["threads"]), run["ratio"]
        costs = (format_number(median(run["cpu_us"][side])) for side in ("us", "peer"))
        rows.append([script, clients, *_format_figures(median(run["us"]), median(run["peer"]), ratio), *costs])
        comparisons.append(Comparison(f"sysbench {script}, clients: {clients}", _RATE, ratio))
        scripts[run["script"]][clients] = _format_ratio(ratio)
    headings = ["Workload", "Clients", "Transactions per second", "MySQL", "Ratio", "CPU µs per statement", "MySQL"]
    headlines = [
        (f"sysbench `{script}`, clients: {' / '.join(ratios)}", _RATE, " / ".join(ratios.values()))
        for script, ratios in scripts.items()
        if script in headline_scripts
    ]
    return Section(_format_table(headings, rows), comparisons, headlines)


def _compute_ratio(dividends: Sequence[float], divisors: Sequence[float]) -> float:
    """Return the median of the rounds' ratios."""
    return median(a / b for a, b in zip(dividends, divisors, strict=True))


def _format_rates(ours: Sequence[float], theirs: Sequence[float]) -> list[str]:
    return _format_figures(median(ours), median(theirs), _compute_ratio(ours, theirs))


def _format_costs(ours: Sequence[float], theirs: Sequence[float]) -> list[str]:
    return _format_figures(median(ours), median(theirs), _compute_ratio(theirs, ours))


def _format_rates_and_costs(run: Any) -> list[str]:
    return [*_format_rates(run["us"], run["peer"]), *_format_costs(run["cpu_us"]["us"], run["cpu_us"]["peer"])]


def _list_rounds(run: Any, key: str) -> list[list[float]]:
    """Return one figure of each round, for the cluster and for its peer."""
    return [[sample[key] for sample in run[side]] for side in ("us", "peer")]


def _render_commits(figures: Any) -> Section:
    rows = [[f"`{run['script']}`", str(run["threads"]), *_format_rates_and_costs(run)] for run in figures]
    headings = ["Workload", "Clients", "Commits per second", "MySQL", "Ratio", "CPU µs per statement", "MySQL", "Ratio"]
    # The headline for inserts is from this part, because a short round leaves out most of the background work.
    summary = _render_sysbench(figures, headline_scripts=["oltp_insert"])
    return Section(_format_table(headings, rows), summary.comparisons, summary.headlines)


def _render_planning(figures: Any) -> Section:
    alone, beside, queries = (_list_rounds(figures, key) for key in ("alone", "beside", "queries"))
    kept = [f"{_compute_ratio(*rates):.0%}" for rates in zip(beside, alone, strict=True)]
    rows = [
        ["Commits per second, alone", *_format_rates(*alone)],
        ["Commits per second, beside the other session", *_format_rates(*beside)],
        ["Share of the rate that is kept", *kept, ""],
        ["The other session's queries per second", *_format_rates(*queries)],
    ]
    comparisons = [
        Comparison("Commits beside a session that plans", _RATE, _compute_ratio(*beside)),
        Comparison("Queries that each need a new plan, beside commits", _RATE, _compute_ratio(*queries)),
    ]
    return Section(_format_table(["Measure", "aurora-mysql", "MySQL", "Ratio"], rows), comparisons)


def _render_machines(figures: Any) -> Section:
    rows = []
    comparisons = []
    local = defaultdict(dict)
    for run in figures:
        name = f"{LAYOUTS[run['layout']]}: `{run['script']}`"
        clients = str(run["threads"])
        rates = _list_rounds(run, "rate")
        costs = _format_costs(*_list_rounds(run, "cpu_us"))
        *_, writer_ratio = _format_costs(*_list_rounds(run, "writer_cpu_us"))
        lag_ms = median(sample["lag_p99_ms"] for sample in run["us"])
        rows.append([name, clients, *_format_rates(*rates), *costs, writer_ratio, format_number(lag_ms, 2)])
        comparisons.append(Comparison(f"{name}, clients: {clients}", _RATE, _compute_ratio(*rates)))
        if run["layout"] == "local":
            local[run["script"]][clients] = _format_ratio(comparisons[-1].ratio)
    headings = ["Workload", "Clients", "Commits per second", "MySQL", "Ratio", "CPU µs per statement", "MySQL", "Ratio"]
    headlines = [
        (f"sysbench `{script}` on three machines, clients: {' / '.join(ratios)}", _RATE, " / ".join(ratios.values()))
        for script, ratios in local.items()
    ]
    return Section(_format_table([*headings, "Ratio of the writers' CPU", "Lag p99, ms"], rows), comparisons, headlines)


def _render_lag(figures: Any) -> Section:
    rows = [[str(run["readers"]), *(format_number(run[key], 2) for key in ("rate", "p50", "p99"))] for run in figures]
    return Section(_format_table(["Readers", "Commits per second", "Median lag, ms", "99th percentile"], rows))


def _render_pgbench(figures: Any) -> Section:
    rows = [
        [f"`{run['script']}`, {run['mode']}", str(run["clients"]), *_format_rates_and_costs(run)] for run in figures
    ]
    headings = ["Transactions per second", "PostgreSQL", "Ratio", "CPU µs per transaction", "PostgreSQL", "Ratio"]
    return Section(_format_table(["Workload and protocol", "Clients", *headings], rows))


def _render_conditions(figures: Any) -> Section:
    rows, comparisons, counted, previous = [], [], [], ""
    for condition in figures["conditions"]:
        name, ratio = condition["name"], condition["ratio"]
        rows.append([name, *_format_figures(condition["us"], condition["peer"], ratio)])
        # Such a name continues the last complete one.
        if name.startswith("..."):
            name = previous + name.removeprefix("...")
        else:
            previous = name
        comparisons.append(Comparison(name, _RATE, ratio))
        if condition["mark"] == "counted":
            counted.append(comparisons[-1])
    ours_ms, theirs_ms = (median(figures["first_executions"][side]) * 1000 for side in ("us_s", "peer_s"))
    comparisons.append(Comparison("The first execution of a short query", _ELAPSED, theirs_ms / ours_ms))
    queries, mean = f"{len(counted)} short queries of applications", _format_mean(counted)
    summary = (
        f"Over {queries}, the geometric mean of the ratios is {mean}. The median time of a query's first execution is "
        f"{format_number(ours_ms, 2)} ms,\nagainst {format_number(theirs_ms, 2)} ms on MySQL."
    )
    clients = f"{figures['clients']} clients"
    table = _format_table([f"Work of {clients}", "Per second", "MySQL", "Ratio"], rows)
    return Section(f"{summary}\n\n{table}", comparisons, [(f"{queries}, {clients}, geometric mean", _RATE, mean)])


def _render_tpch(figures: Any) -> Section:
    queries = sorted(figures["queries"], key=lambda query: query["ratio"])
    name = f"TPC-H at scale factor {figures['scale']:g}"
    comparisons = [Comparison(f"Query {one['query']} of {name}", _ELAPSED, one["ratio"]) for one in queries]
    total = _format_figures(figures["us_s"] * 1000, figures["peer_s"] * 1000, figures["total_ratio"])
    rows = [[f"All {len(queries)} queries", *total]]
    for rank, query in (("weakest", queries[0]), ("strongest", queries[-1])):
        times_ms = (median(query[side]) * 1000 for side in ("us_s", "peer_s"))
        rows.append([f"Query {query['query']}, the {rank}", *_format_figures(*times_ms, query["ratio"])])
    mean = _format_mean(comparisons)
    rows.append(["Geometric mean", "", "", mean])
    headline = f"{name}, geometric mean of the {len(queries)} queries", _ELAPSED, mean
    return Section(_format_table([name, "Milliseconds", "MySQL", "Ratio"], rows), comparisons, [headline])


def _render_schema(figures: Any) -> Section:
    rows, comparisons = [], []
    for step in figures:
        ratio = step["peer_ms"] / step["us_ms"]
        rows.append([_capitalize(step["name"]), *_format_figures(step["us_ms"], step["peer_ms"], ratio)])
        comparisons.append(Comparison(f"A step of a small migration: {step['name']}", _CPU_TIME, ratio))
    headline = f"{len(rows)} steps of a migration on a small table", _CPU_TIME, _format_range(comparisons)
    return Section(_format_table(["Step", "CPU ms", "MySQL", "Ratio"], rows), comparisons, [headline])


def _render_failover(figures: Any) -> Section:
    rows = [
        [fault, str(len(times_s)), f"{median(times_s):.2f}", f"{max(times_s):.2f}"]
        for key, fault in _FAULTS.items()
        if (times_s := figures[key])
    ]
    return Section(_format_table(["Fault", "Rounds", "Median seconds", "Maximum"], rows))


def _render_bulk(figures: Any) -> Section:
    rows, comparisons = [], []
    for test in figures:
        name, count = _BULK_TESTS[test["test"]], f"{test['rows']:,}"
        times_ms = (median(test[side]) * 1000 for side in ("us_s", "peer_s"))
        rows.append([name, count, *_format_figures(*times_ms, test["ratio"])])
        comparisons.append(Comparison(f"{name}, {count} rows", _ELAPSED, test["ratio"]))
    headline = f"{len(rows)} bulk operations, such as LOAD DATA", _ELAPSED, _format_range(comparisons)
    table = _format_table(["Operation", "Approximate rows", "Milliseconds", "MySQL", "Ratio"], rows)
    return Section(table, comparisons, [headline])


#: Each part's renderer, and the anchor of its section in docs/reference/benchmarks.md.
_PARTS: dict[str, tuple[Callable[[Any], Section], str]] = {
    "applications": (_render_applications, "real-applications"),
    "realistic": (_render_realistic, "skewed-data"),
    "growth": (_render_growth, "growth-with-random-keys"),
    "sysbench": (_render_sysbench, "sysbench"),
    "commits": (_render_commits, "commits"),
    "planning": (_render_planning, "commits-beside-planning"),
    "machines": (_render_machines, "commits-with-replicas"),
    "lag": (_render_lag, "replica-lag"),
    "pgbench": (_render_pgbench, "pgbench"),
    "conditions": (_render_conditions, "outside-sysbench"),
    "tpch": (_render_tpch, "tpc-h"),
    "schema": (_render_schema, "small-schema-changes"),
    "failover": (_render_failover, "failover"),
    "bulk": (_render_bulk, "large-transactions"),
}
PAGE_PARTS = tuple(_PARTS)


def render_part(part: str, figures: Any) -> str:
    return _PARTS[part][0](figures).text


def _describe_run(results: Sequence[Result]) -> str:
    """Say when and where the parts ran. If a repeated part differs from the others, the text has both values."""
    date, commit, machine, peer = (
        " and ".join(dict.fromkeys(result[key] for result in results)) for key in ("date", "commit", "machine", "peer")
    )
    text = f"Measured on {date} at commit {commit}, against {peer}.\nThe clients and all servers shared {machine}."
    if any(result["is_quick"] for result in results):
        text += "\n**These figures are from `--quick`, and mean nothing.**"
    return text


def _render_headlines(sections: Mapping[str, Section]) -> str:
    def link(part: str, workload: str) -> str:
        return f"[{workload}](docs/reference/benchmarks.md#{_PARTS[part][1]})"

    rows = [[link(part, name), *rest] for part, section in sections.items() for name, *rest in section.headlines]
    comparisons = [(part, one) for part, section in sections.items() for one in section.comparisons]
    part, (workload, measure, ratio) = min(comparisons, key=lambda found: found[1].ratio)
    slower = f", or {_format_ratio(1 / ratio)} times slower" if ratio < 1 else ""
    title = f"**The weakest of all {len(comparisons)} results.** {link(part, workload)}"
    rows.append([title, measure, _format_ratio(ratio) + slower])
    return _format_table(["Workload", "Compared by", "Ratio"], rows, text_columns=2)


def replace_blocks(page: str, blocks: Mapping[str, str]) -> str:
    """Replace the text between each block's markers. Raises ValueError if the page lacks a marker."""
    for name, text in blocks.items():
        before, begin, rest = page.partition(f"<!-- begin {name} -->\n")
        _, end, after = rest.partition(f"<!-- end {name} -->\n")
        if not end:
            raise ValueError(f"the page has no markers for the block {name}")
        page = f"{before}{begin}\n{text}\n\n{end}{after}"
    return page


def render_pages(benchmarks: str, readme: str, results: Mapping[str, Result]) -> tuple[str, str]:
    """Return the texts of both pages with new tables. The block of a part without a result says so."""
    shown = {part: results[part] for part in _PARTS if part in results}
    sections = {part: _PARTS[part][0](result["figures"]) for part, result in shown.items()}
    if not any(section.comparisons for section in sections.values()):
        raise ValueError("no result compares the cluster with MySQL")
    run = _describe_run(list(shown.values()))
    blocks = {part: f"This part has no result. `scripts/bench/all --parts {part}` measures it." for part in _PARTS}
    blocks |= {part: f"```text\n{shown[part]['command']}\n```\n\n{one.text}" for part, one in sections.items()}
    blocks["run"] = f"{run}\nThe run took {sum(result['took_s'] for result in shown.values()) / 60:.0f} minutes."
    headlines = [_render_headlines(sections), run]
    if "failover" in shown:
        median_s = median(shown["failover"]["figures"]["killed_s"])
        headlines.append(f"After the writer is killed, clients commit again in {median_s:.2f} s (median).")
    return replace_blocks(benchmarks, blocks), replace_blocks(readme, {"headlines": "\n\n".join(headlines)})
