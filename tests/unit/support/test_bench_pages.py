"""Test how benchmark results become the tables of docs/reference/benchmarks.md and the README."""

from __future__ import annotations

import pytest

from tests.support.bench_pages import PAGE_PARTS, Result, format_number, render_pages, replace_blocks


def make_page(*names: str) -> str:
    return "".join(f"Before {name}.\n<!-- begin {name} -->\nstale\n<!-- end {name} -->\n" for name in names)


def make_costs(cpu_us: float) -> dict[str, float]:
    costs = {"load, peak MiB": 600, "files after the load, MB": 53.2}
    for phase in ("load", "lookup", "insert", "update"):
        costs |= {f"{phase}, µs": cpu_us, f"{phase}, bytes written": 2500}
    return costs


def make_results() -> dict[str, Result]:
    patterns = [
        {"group": "lookups", "name": "by id", "us_s": 1e-5, "peer_s": 8e-5},
        {"group": "lookups", "name": "by UUID", "us_s": 4e-5, "peer_s": 2e-5},
    ]
    sizes = [{"rows": rows, "us": make_costs(us), "peer": make_costs(120)} for rows, us in ((1000, 40), (9000, 60))]
    insert = {"script": "oltp_insert", "us": [3000], "peer": [1000], "cpu_us": {"us": [50], "peer": [250]}}
    conditions = [
        {"name": "A transaction", "mark": "", "us": 300, "peer": 100, "ratio": 3},
        {"name": "... that only reads", "mark": "counted", "us": 400, "peer": 100, "ratio": 4},
    ]
    queries = [{"query": n, "us_s": [0.01], "peer_s": [ratio / 100], "ratio": ratio} for n, ratio in ((1, 50), (2, 2))]
    phase = {"mean_latency_ms": [0.1, 0.25], "planning_share": 0.01, "plan_count": 3, "shape_count": 90}
    ratios = {"wordpress": {"first": 0.6, "steady": 2}, "gitea": {"first": 0.9, "steady": 8}}
    replicated = {
        "us": [{"rate": rate, "cpu_us": 200, "writer_cpu_us": 50, "lag_p99_ms": 4} for rate in (100, 900, 800)],
        "peer": [{"rate": rate, "cpu_us": 600, "writer_cpu_us": 250, "lag_p99_ms": None} for rate in (50, 450, 100)],
    }
    planning = {"alone": 1000, "beside": 900, "queries": 100}
    figures = {
        "applications": [
            phase | {"application": application, "phase": name, "ratio": ratio}
            for application, phases in ratios.items()
            for name, ratio in phases.items()
        ],
        "realistic": {"rows": 5000, "patterns": patterns},
        "growth": {"memory_mib": 256, "sizes": sizes},
        "sysbench": [insert | {"threads": 1, "ratio": 3}, insert | {"threads": 8, "ratio": 2.5}],
        "commits": [insert | {"threads": 32, "ratio": 3}],
        "planning": {"us": [planning | {"beside": 700}], "peer": [planning]},
        "machines": [replicated | {"layout": "readers", "script": "oltp_insert", "threads": 1}],
        "lag": [{"readers": 2, "rate": 500, "p50": 1, "p99": 3.21}],
        "pgbench": [insert | {"script": "tpcb-like", "mode": "simple", "clients": 1}],
        "conditions": {"clients": 8, "conditions": conditions, "first_executions": {"us_s": [1], "peer_s": [0.8]}},
        "tpch": {"scale": 0.1, "queries": queries, "us_s": 0.02, "peer_s": 0.52, "total_ratio": 26},
        "schema": [{"name": "TRUNCATE", "us_ms": 5, "peer_ms": 4}],
        "failover": {"killed_s": [0.3, 0.4, 0.9], "stopped_s": [1.0], "restarted_s": []},
        "bulk": [{"test": "load", "rows": 1000, "us_s": [0.1], "peer_s": [0.3], "ratio": 3}],
    }
    run = {"date": "2030-01-02", "commit": "abc", "machine": "2 CPUs", "peer": "MySQL 8", "is_quick": False}
    return {part: Result(command=f"run {part}", took_s=60, figures=one, **run) for part, one in figures.items()}


def render(results: dict[str, Result]) -> tuple[str, str]:
    return render_pages(make_page("run", *PAGE_PARTS), make_page("headlines"), results)


@pytest.mark.parametrize(
    "line",
    [
        "Measured on 2030-01-02 at commit abc, against MySQL 8.",
        "run growth",
        "| Geometric mean | 0.73 | 4.0 |",
        "| Gitea | 3 / 90 | 3 / 90 |",
        "| Lookups | By UUID | 0.50 | 2 | 2.0 |",
        "| By UUID | 40.0 | 20.0 | 0.50 |",
        "| A lookup, CPU µs | 40.0 | 120 | 3.0 | 60.0 | 120 | 2.0 |",
        "| An UPDATE, KB written | 2.50 | 2.50 |  | 2.50 | 2.50 |  |",
        "| `oltp_insert` | 1 | 3,000 | 1,000 | 3.0 | 50.0 | 250 |",
        "| `oltp_insert` | 32 | 3,000 | 1,000 | 3.0 | 50.0 | 250 | 5.0 |",
        "| Share of the rate that is kept | 70% | 90% |  |",
        "| One machine with two readers: `oltp_insert` | 1 | 800 | 100 | 2.0 | 200 | 600 | 3.0 | 5.0 | 4.0 |",
        "| 2 | 500 | 1.0 | 3.2 |",
        "| `tpcb-like`, simple | 1 | 3,000 | 1,000 | 3.0 | 50.0 | 250 | 5.0 |",
        "| ... that only reads | 400 | 100 | 4.0 |",
        "| Query 2, the weakest | 10.0 | 20.0 | 2.0 |",
        "| Geometric mean |  |  | 10 |",
        "| TRUNCATE | 5.00 | 4.00 | 0.80 |",
        "| The writer is killed (`kill -9`) | 3 | 0.40 | 0.90 |",
        "| LOAD DATA | 1,000 | 100 | 300 | 3.0 |",
    ],
)
def test_page_has_the_figures(line: str) -> None:
    assert line in render(make_results())[0].splitlines()


def test_readme_starts_with_the_applications_and_their_weakest_phases() -> None:
    rows = [line for line in render(make_results())[1].splitlines() if line.startswith("| [")]
    link = "(docs/reference/benchmarks.md#real-applications)"
    assert rows[:2] == [
        f"| [2 real applications in steady use, geometric mean]{link} | CPU time | 4.0 |",
        f"| [WordPress: steady use / its weakest phase, first use]{link} | CPU time | 2.0 / 0.60 |",
    ]


def test_readme_has_the_weakest_result_of_any_part() -> None:
    results = make_results()
    weakest = "[Lookups: by UUID](docs/reference/benchmarks.md#skewed-data) | CPU time | 0.50, or 2.0 times slower |"
    assert weakest in render(results)[1]
    results["conditions"]["figures"]["conditions"][1]["ratio"] = 0.04
    link = "[A transaction that only reads](docs/reference/benchmarks.md#outside-sysbench)"
    weakest = f"{link} | Throughput | 0.040, or 25 times"
    assert weakest in render(results)[1]


def test_pages_disclose_a_part_from_another_commit_or_a_quick_run() -> None:
    results = make_results()
    assert not any("--quick" in page for page in render(results))
    results["tpch"] |= {"commit": "def", "is_quick": True}
    assert all("commit abc and def" in page and "--quick" in page for page in render(results))


def test_part_without_a_result_loses_its_old_table() -> None:
    results = make_results()
    benchmarks, readme = render_pages(*render(results), {"tpch": results["tpch"]})
    assert benchmarks.count("has no result") == len(PAGE_PARTS) - 1
    assert "oltp_insert" not in benchmarks + readme
    with pytest.raises(ValueError, match="no result compares"):
        render({"failover": results["failover"]})


def test_rendering_replaces_only_the_blocks_and_can_be_repeated() -> None:
    benchmarks, readme = render(make_results())
    assert "stale" not in benchmarks + readme
    assert all(f"Before {part}.\n" in benchmarks for part in PAGE_PARTS)
    assert render_pages(benchmarks, readme, make_results()) == (benchmarks, readme)


@pytest.mark.parametrize("page", ["", "<!-- begin a -->\n", "<!-- end a -->\n<!-- begin a -->\n"])
def test_missing_marker_is_an_error(page: str) -> None:
    with pytest.raises(ValueError, match="no markers for the block a"):
        replace_blocks(page, {"a": "text"})


@pytest.mark.parametrize(("value", "text"), [(0, "0"), (0.0612, "0.061"), (0.999, "1.0"), (12345.6, "12,346")])
def test_numbers_have_significant_digits(value: float, text: str) -> None:
    assert format_number(value, 2) == text
