"""Benchmark targets, and the table that compares the results of a run with them."""

from __future__ import annotations

import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from tests.support.bench_figures import divide_rounds


@dataclass(frozen=True)
class Line:
    """One workload's result. `low` and `high` span the rounds; `at_least` or `at_most` is the target, if any."""

    work: str
    value: float
    low: float
    high: float
    unit: str = "x"
    at_least: float | None = None
    at_most: float | None = None

    @property
    def verdict(self) -> str:
        if self.at_least is not None:
            return "yes" if self.value >= self.at_least else "no"
        if self.at_most is not None:
            return "yes" if self.value <= self.at_most else "no"
        return ""

    @property
    def target(self) -> str:
        if self.at_least is not None:
            return f"≥ {self.at_least:g}"
        return f"≤ {self.at_most:g}" if self.at_most is not None else ""


#: The minimum ratio to the peer for each sysbench script.
_SYSBENCH = {
    "oltp_point_select": 0.8,
    "oltp_read_only": 0.5,
    "oltp_insert": 0.7,
    "oltp_update_index": 0.7,
    "oltp_update_non_index": 0.7,
    "oltp_write_only": 0.6,
    "oltp_read_write": 0.6,
    "tpcc": 0.5,
}
_BULK = {"result": 0.8, "load": 1.0, "dump": 1.0}


def _ratio(work: str, ours: Sequence[float], theirs: Sequence[float], least: float | None) -> Line:
    """Build a line from rates that were measured in the same rounds."""
    ratios = divide_rounds(ours, theirs)
    return Line(work, statistics.median(ratios), min(ratios), max(ratios), at_least=least)


def _sysbench(document: Any) -> list[Line]:
    return [
        _ratio(
            " ".join(str(row[k]) for k in ("script", "mode", "threads") if k in row),
            row["us"],
            row["peer"],
            _SYSBENCH.get(row["script"]),
        )
        for row in document
    ]


def _alone(document: Any) -> list[Line]:
    return [replace(line, work=f"{line.work}, no readers") for line in _sysbench(document)]


def _bulk(document: Any) -> list[Line]:
    return [_ratio(f"bulk {r['test']}", r["peer_s"], r["us_s"], _BULK.get(r["test"])) for r in document]


def _tpch(document: Any) -> list[Line]:
    lines = [_ratio(f"TPC-H query {r['query']}", r["peer_s"], r["us_s"], None) for r in document["queries"]]
    name = f"TPC-H SF{document['scale']:g}"
    # The fixed cost of a query dominates on smaller tables.
    least = 20 if document["scale"] >= 1 else None
    for what, key in (("geometric mean", "geometric_mean"), ("total", "total_ratio")):
        value = document[key]
        lines.append(Line(f"{name} {what}", value, value, value, at_least=least))
    beside = document.get("beside_writes")
    if beside is not None:
        slowed = [(1 - b / a) * 100 for a, b in zip(beside["alone"], beside["beside"], strict=True)]
        mean = beside["geometric_mean"]
        lines += [
            Line(f"{name} during writes, geometric mean", mean, mean, mean, at_least=least),
            Line("write slowdown during TPC-H", statistics.median(slowed), min(slowed), max(slowed), "%", at_most=20),
            Line("point read during TPC-H, p99", *[beside["point_p99_ms"]] * 3, unit="ms"),
        ]
    return lines


def _memory(document: Any) -> list[Line]:
    resident, shares = (
        [mib for name, mib in document[kind].items() if name != "supervisor"] for kind in ("resident_mib", "share_mib")
    )
    each = document["connection_kib"]
    grown = [(load["last"] / load["middle"] - 1) * 100 for load in document.get("loaded", {}).values()]
    under_load = [Line("memory growth under load", max(grown), min(grown), max(grown), "%", at_most=5)] if grown else []
    return [
        Line("idle instance, resident", max(resident), min(resident), max(resident), "MiB", at_most=150),
        Line("idle instance, proportional", max(shares), min(shares), max(shares), "MiB", at_most=150),
        Line("idle connection", each, each, each, "KiB", at_most=50),
        *under_load,
    ]


def _lag(document: Any) -> list[Line]:
    return [
        Line(
            f"lag p99, {r['readers']} readers, {r['rate']:.0f} tx/s",
            r["p99"],
            r["p50"],
            r["max"],
            "ms",
            at_most=10 if r["readers"] == 2 else None,
        )
        for r in document
    ]


def _scale(document: Any) -> list[Line]:
    costs = [read["cost_us"] for read in document["reads"]]
    gains = [two / one for one, two in document["reader_rates"].values()]
    # Factor out the cost of sharing the machine, measured with reads on another cluster.
    own, other = (document["beside_reads"][reads]["cost"] for reads in ("its reader", "another cluster"))
    write = ((1 + own) / (1 + other) - 1) * 100
    start = document["start_s"]
    return [
        Line("point read, CPU time", statistics.median(costs), min(costs), max(costs), "us"),
        Line("read throughput, two readers vs one", statistics.median(gains), min(gains), max(gains), ""),
        Line("extra CPU time per write during reads on a reader", write, write, write, "%", at_most=10),
        Line("restart with data", start, start, start, "s"),
    ]


def _statements(document: Any) -> list[Line]:
    ratios = [found["peer_s"] / found["us_s"] for found in document]
    return [Line("application statements", statistics.geometric_mean(ratios), min(ratios), max(ratios))]


_READERS = {"sysbench": _sysbench, "tpcc": _sysbench, "bulk": _bulk, "tpch": _tpch, "lag": _lag, "memory": _memory}
_READERS |= {"points": _sysbench, "alone": _alone}
_READERS |= {"scale": _scale, "statements": _statements}


def build_lines(documents: Mapping[str, Any]) -> list[Line]:
    """Convert each part's JSON document to table lines. The parts that check their own targets have no lines."""
    return [line for part, document in documents.items() if part in _READERS for line in _READERS[part](document)]


def markdown(lines: Sequence[Line]) -> str:
    """Format a Markdown table. Unit `x` is a ratio to the peer, where higher is better."""
    out = ["| work | median | spread | must be | reached |", "|---|---:|---:|---:|---|"]
    for line in lines:
        unit = "" if line.unit == "x" else f" {line.unit}"
        spread = f"{line.low:.2f}-{line.high:.2f}"
        out.append(f"| {line.work} | {line.value:.2f}{unit} | {spread} | {line.target} | {line.verdict} |")
    return "\n".join(out)
