"""Test how benchmark results become the tables of docs/reference/benchmarks.md and the README."""

from __future__ import annotations

from xml.etree import ElementTree

import pytest

from tests.support.bench_chart import draw_chart
from tests.support.bench_figures import RATE, Comparison, format_number
from tests.support.bench_pages import (
    PAGE_FILES,
    SAVED_RESULTS,
    Pages,
    Result,
    list_headlines,
    read_results,
    render_pages,
    replace_blocks,
)
from tests.support.bench_sections import PARTS, render_part

MIN_HEADLINE_ROUNDS = 5


def make_page(*names: str) -> str:
    return "".join(f"Before {name}.\n<!-- begin {name} -->\nstale\n<!-- end {name} -->\n" for name in names)


def make_costs(cpu_us: float) -> dict[str, float]:
    costs = {"load, peak MiB": 600, "files after the load, MB": 53.2}
    for phase in ("load", "lookup", "insert", "update"):
        costs |= {f"{phase}, µs": cpu_us, f"{phase}, bytes written": 2500}
    return costs


def make_results() -> dict[str, Result]:
    patterns = [
        {"group": "lookups", "name": "by id", "us_s": [1e-5] * 3, "peer_s": [8e-5] * 3},
        {"group": "lookups", "name": "by UUID", "us_s": [4e-5, 16e-5, 2e-5], "peer_s": [2e-5] * 3},
    ]
    sizes = [{"rows": rows, "us": make_costs(us), "peer": make_costs(120)} for rows, us in ((1000, 40), (9000, 60))]
    insert = {"script": "oltp_insert", "us": [3000], "peer": [1000], "cpu_us": {"us": [50], "peer": [250]}}
    conditions = [
        {"name": "A transaction", "mark": "", "us": 300, "peer": 100, "ratio": 3},
        {"name": "... that only reads", "mark": "counted", "us": 400, "peer": 100, "ratio": 4},
    ]
    queries = [{"query": n, "us_s": [0.01], "peer_s": [ratio / 100], "ratio": ratio} for n, ratio in ((1, 50), (2, 2))]
    phase = {"mean_latency_ms": [0.1, 0.25], "planning_share": 0.01}
    ratios = {
        "wordpress": {"install": [1], "first": [0.6, 0.6, 0.6], "steady": [2, 8, 0.5]},
        "gitea": {"install": [4], "first": [0.9, 0.9, 0.9], "steady": [8, 8, 18]},
    }
    replicated = {
        "us": [{"rate": rate, "cpu_us": 200, "writer_cpu_us": 50, "lag_p99_ms": 4} for rate in (100, 900, 800)],
        "peer": [{"rate": rate, "cpu_us": 600, "writer_cpu_us": 250, "lag_p99_ms": None} for rate in (50, 450, 100)],
    }
    planning = {"alone": 1000, "beside": 900, "queries": 100}
    keys = (
        "p95 ms",
        "worst ms",
        "machine CPU %",
        "writer peak",
        "reader peak",
        "instances MB",
        "volume MB",
        "bucket MB",
    )
    samples = [dict.fromkeys(keys, value) for value in (600, 6000, 1200)]
    figures = {
        "applications": [
            phase | {"application": application, "phase": name, "ratio": ratio}
            for application, phases in ratios.items()
            for name, runs in phases.items()
            for ratio in runs
        ],
        "realistic": {"rows": 5000, "patterns": patterns},
        "growth": {"memory_mib": 256, "sizes": sizes},
        "sysbench": [insert | {"threads": 1}, insert | {"script": "oltp_read_write", "threads": 32}],
        "features": [insert | {"threads": 32, "variant": "binlog"}],
        "machine-failover": {"machine paused": [1.5, 1.2, 2]},
        "planning": {"us": [planning | {"beside": 700}], "peer": [planning]},
        "machines": [
            replicated | {"layout": layout, "script": "oltp_insert", "threads": 1} for layout in ("readers", "remote")
        ],
        "lag": [{"readers": 2, "rate": 500, "p50": 1, "p99": 3.21}],
        "pgbench": [insert | {"script": "tpcb-like", "mode": "simple", "clients": 1}],
        "conditions": {"clients": 8, "conditions": conditions, "first_executions": {"us_s": [1], "peer_s": [0.8]}},
        "tpch": {"scale": 0.1, "queries": queries},
        "schema": [{"name": "TRUNCATE", "us_ms": 5, "peer_ms": 4}],
        "failover": {"killed_s": [0.3, 0.4, 0.9], "stopped_s": [1.0], "restarted_s": []},
        "bulk": [{"test": "load", "rows": 1000, "us_s": [0.1], "peer_s": [0.3], "ratio": 3}],
        "sizing": {"rows": 9000, "memory_mib": 256, "minutes": 4, "rate": 100, "samples": samples},
        "processes": {"resident_mib": {"instance-1": 140, "instance-2": 150}, "connections": 10, "connection_kib": 20},
        "idle": {shape: {"total": {"cpu_percent": 2.5}} for shape in ("mysql", "one", "three")},
    }
    run = {"date": "2030-01-02", "commit": "abc", "machine": "2 CPUs", "peer": "MySQL 8", "is_quick": False}
    return {part: Result(command=f"run {part}", took_s=60, figures=one, **run) for part, one in figures.items()}


def render(results: dict[str, Result]) -> Pages:
    return render_pages(make_page("headlines", "run", *PARTS), make_page("headlines"), results)


@pytest.mark.parametrize(
    "line",
    [
        "Measured on 2030-01-02 at commit abc, against MySQL 8, in 18 minutes.",
        "run growth",
        "| WordPress | 2.0 (0.50 to 8.0) | 0.10 / 0.25 | 0.60 (0.60 to 0.60) | 0.10 / 0.25 |",
        "| Geometric mean | 4.0 (3.0 to 8.0) |  | 0.73 (0.73 to 0.73) |  |",
        "| Geometric mean | 2.0 |",
        "| Lookups | By UUID | 0.50 | 2 | 2.0 (1.0 to 2.8) |",
        "| By UUID | 40.0 | 20.0 | 0.50 (0.12 to 1.0) |",
        "| A lookup, CPU µs | 40.0 | 120 | 3.0 | 60.0 | 120 | 2.0 |",
        "| An UPDATE, KB written | 2.50 | 2.50 |  | 2.50 | 2.50 |  |",
        "| `oltp_insert` | 1 | 3,000 | 1,000 | 3.0 | 50.0 | 250 | 5.0 |",
        "| Share of the rate that is kept | 70% | 90% |  |",
        "| One machine with two readers: `oltp_insert` | 1 | 800 | 100 | 2.0 (2.0 to 8.0) | 200 | 600"
        " | 3.0 (3.0 to 3.0) | 5.0 | 4.0 |",
        "| 2 | 500 | 1.0 | 3.2 |",
        "| `tpcb-like`, simple | 1 | 3,000 | 1,000 | 3.0 | 50.0 | 250 | 5.0 |",
        "| ... that only reads | 400 | 100 | 4.0 |",
        "| All 2 queries | 20.0 | 520 | 26 |",
        "| Query 2, the weakest | 10.0 | 20.0 | 2.0 |",
        "| Geometric mean |  |  | 10 |",
        "| TRUNCATE | 5.00 | 4.00 | 0.80 |",
        "| The writer is killed (`kill -9`) | 3 | 0.40 (0.30 to 0.90) |",
        "| Three machines: the writer's whole machine hangs | 3 | 1.5 (1.2 to 2.0) |",
        "| Binary log: `oltp_insert` | 32 | 3,000 | 1,000 | 3.0 | 50.0 | 250 | 5.0 |",
        "| LOAD DATA | 1,000 | 100 | 300 | 3.0 |",
        "| Files of each instance, GB | 0.600 | 3.00 |",
        "| Instance | 150 MiB |",
        "| Three machines together | 2.5% |",
    ],
)
def test_page_has_the_figures(line: str) -> None:
    assert line in render(make_results()).benchmarks.splitlines()


def test_readme_has_the_median_and_the_range_of_each_headline() -> None:
    rows = [line for line in render(make_results()).readme.splitlines() if line.startswith("| [")]
    page = "docs/reference/benchmarks.md"
    assert rows == [
        f"| [2 real applications in steady use, geometric mean]({page}#real-applications) | CPU time"
        " | 4.0 | 3.0 to 8.0 | 3 |",
        f"| [2 real applications in first use, geometric mean]({page}#real-applications) | CPU time"
        " | 0.73 | 0.73 to 0.73 | 3 |",
        f"| [sysbench `oltp_read_write`, 32 clients]({page}#sysbench) | Throughput | 3.0 | 3.0 to 3.0 | 1 |",
        f"| [sysbench `oltp_insert` on three machines, 1 client]({page}#commits-with-replicas) | Throughput | 2.0"
        " | 2.0 to 8.0 | 3 |",
        f"| [TPC-H at scale factor 0.1, geometric mean]({page}#tpc-h) | Elapsed time | 10 | 10 to 10 | 1 |",
        f"| [The weakest of all benchmarks: By UUID]({page}#skewed-data) | CPU time | 0.50 | 0.12 to 1.0 | 3 |",
    ]


def test_weakest_result_can_be_from_any_part() -> None:
    results = make_results()
    results["conditions"]["figures"]["conditions"][1]["ratio"] = 0.04
    pages = render(results)
    assert (
        "A transaction that only reads](docs/reference/benchmarks.md#outside-sysbench) | Throughput | 0.040"
        in pages.readme
    )
    assert "A transaction that only reads" in pages.chart


def test_chart_has_a_logarithmic_axis_and_keeps_text_as_text() -> None:
    comparisons = [Comparison("a < b & c", RATE, [0.1]), Comparison("d", RATE, [3, 10, 30])]
    chart = ElementTree.fromstring(draw_chart(comparisons))
    places = {text.text: float(text.get("x")) for text in chart.findall("{*}text[@text-anchor='middle']")}
    lines = [(float(line.get("x1")), float(line.get("x2"))) for line in chart.findall("{*}line")]
    assert places["1"] - places["0.1"] == pytest.approx(places["10"] - places["1"], abs=0.2)
    assert lines[-4] == (places["1"], places["0.1"])
    assert lines[-2:] == [(places["1"], places["10"]), (places["3"], places["30"])]
    assert "a < b & c" in chart.itertext()


def test_the_repositorys_pages_show_its_saved_results() -> None:
    """If this fails, run `scripts/bench/all --write-pages --saved`."""
    results = read_results(SAVED_RESULTS)
    pages = Pages(*(file.read_text() for file in PAGE_FILES))
    assert results.keys() >= PARTS.keys()
    assert render_pages(pages.benchmarks, pages.readme, results) == pages


def test_the_saved_headlines_have_enough_rounds_of_committed_code() -> None:
    results = read_results(SAVED_RESULTS)
    headlines = list_headlines({part: render_part(part, results[part]["figures"]) for part in PARTS})
    assert min(len(one.ratios) for _, one in headlines) >= MIN_HEADLINE_ROUNDS
    assert not [part for part, one in results.items() if one["is_quick"] or "uncommitted" in one["commit"]]


def test_pages_disclose_a_part_from_another_commit_or_a_quick_run() -> None:
    results = make_results()
    assert not any("--quick" in page for page in render(results))
    results["tpch"] |= {"commit": "def", "is_quick": True}
    benchmarks, readme, _ = render(results)
    assert "commit abc and def" in benchmarks and "--quick" in benchmarks and "--quick" in readme


def test_part_without_a_result_loses_its_old_table() -> None:
    results = make_results()
    benchmarks, readme, _ = render_pages(*render(results)[:2], {"tpch": results["tpch"]})
    assert benchmarks.count("has no result") == len(PARTS) - 1
    assert "oltp_insert" not in benchmarks + readme
    with pytest.raises(ValueError, match="no result compares"):
        render({"failover": results["failover"]})


def test_rendering_replaces_only_the_blocks_and_can_be_repeated() -> None:
    benchmarks, readme, chart = render(make_results())
    assert "stale" not in benchmarks + readme
    assert all(f"Before {part}.\n" in benchmarks for part in PARTS)
    assert render_pages(benchmarks, readme, make_results()) == (benchmarks, readme, chart)


@pytest.mark.parametrize("page", ["", "<!-- begin a -->\n", "<!-- end a -->\n<!-- begin a -->\n"])
def test_missing_marker_is_an_error(page: str) -> None:
    with pytest.raises(ValueError, match="no markers for the block a"):
        replace_blocks(page, {"a": "text"})


@pytest.mark.parametrize(("value", "text"), [(0, "0"), (0.0612, "0.061"), (0.999, "1.0"), (12345.6, "12,346")])
def test_numbers_have_significant_digits(value: float, text: str) -> None:
    assert format_number(value, 2) == text
