"""Put the results of scripts/bench/all into docs/reference/benchmarks.md, its chart and the README.

A page has a block between `<!-- begin NAME -->` and `<!-- end NAME -->` for each table.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple, TypedDict

from tests.support.bench_chart import draw_chart
from tests.support.bench_figures import Comparison, format_number, format_range, format_ratio, format_table
from tests.support.bench_sections import PARTS, Section, render_part

_ROOT = Path(__file__).parents[2]
_BENCHMARKS = "docs/reference/benchmarks.md"
#: The files that show the results, in the order of the fields of `Pages`.
PAGE_FILES = (_ROOT / _BENCHMARKS, _ROOT / "README.md", _ROOT / "docs/images/benchmarks.svg")
SAVED_RESULTS = _ROOT / "scripts/bench/results"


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


class Pages(NamedTuple):
    """Holds the texts of `PAGE_FILES`."""

    benchmarks: str
    readme: str
    chart: str


def read_results(directory: Path) -> dict[str, Result]:
    """Return the saved result of each part."""
    return {file.stem: json.loads(file.read_text()) for file in directory.glob("*.json")}


def _join_values(results: Sequence[Result], key: str) -> str:
    """Return a field of the results. If a repeated part differs from the others, the text has all values."""
    *others, last = dict.fromkeys(result[key] for result in results)
    return f"{', '.join(others)} and {last}" if others else last


def _warn_if_quick(results: Sequence[Result]) -> str:
    is_quick = any(result["is_quick"] for result in results)
    return "\n**These figures are from `--quick`, and mean nothing.**" if is_quick else ""


def _describe_run(results: Sequence[Result]) -> str:
    date, commit, machine, peer = (_join_values(results, key) for key in ("date", "commit", "machine", "peer"))
    minutes = sum(result["took_s"] for result in results) / 60
    return (
        f"Measured on {date} at commit {commit}, against {peer}, in {minutes:.0f} minutes.\n"
        f"The clients and all servers shared {machine}.{_warn_if_quick(results)}"
    )


def _find_weakest(sections: Mapping[str, Section]) -> tuple[str, Comparison]:
    """Return the lowest of all ratios with its part."""
    comparisons = [(part, one) for part, section in sections.items() for one in section.comparisons]
    part, weakest = min(comparisons, key=lambda found: found[1].ratio)
    return part, weakest._replace(workload=f"The weakest of all benchmarks: {weakest.workload}")


def list_headlines(sections: Mapping[str, Section]) -> list[tuple[str, Comparison]]:
    """Return the README's ratios with their parts."""
    return [*((part, one) for part, section in sections.items() for one in section.headlines), _find_weakest(sections)]


def _format_headlines(sections: Mapping[str, Section], page: str) -> str:
    """Format the table of the headlines, with links to the sections of `page`."""
    rows = [
        [
            f"[{one.workload}]({page}#{PARTS[part][1]})",
            one.measure,
            format_ratio(one.ratio),
            format_range(one.ratios),
            str(len(one.ratios)),
        ]
        for part, one in list_headlines(sections)
    ]
    return format_table(["Workload", "Compared by", "Times as fast", "Range", "Rounds"], rows, text_columns=2)


def _render_readme_block(sections: Mapping[str, Section], results: Mapping[str, Result]) -> str:
    shown = [results[part] for part in sections]
    text = f"The cluster, {_join_values(shown, 'peer')} and the clients shared {_join_values(shown, 'machine')}."
    if "machine-failover" in results:
        times_s = results["machine-failover"]["figures"]["machine paused"]
        text += (
            f"\nIf the writer's machine hangs, a cluster of three with small tables"
            f" [commits again]({_BENCHMARKS}#failover) after"
            f" {format_number(median(times_s), 2)} s ({format_range(times_s)} s in {len(times_s)} rounds)."
        )
    return f"{_format_headlines(sections, _BENCHMARKS)}\n\n{text}{_warn_if_quick(shown)}"


def replace_blocks(page: str, blocks: Mapping[str, str]) -> str:
    """Replace the text between each block's markers. Raises ValueError if the page lacks a marker."""
    for name, text in blocks.items():
        before, begin, rest = page.partition(f"<!-- begin {name} -->\n")
        _, end, after = rest.partition(f"<!-- end {name} -->\n")
        if not end:
            raise ValueError(f"the page has no markers for the block {name}")
        page = f"{before}{begin}\n{text}\n\n{end}{after}"
    return page


def render_pages(benchmarks: str, readme: str, results: Mapping[str, Result]) -> Pages:
    """Return both pages with new tables, and the chart. The block of a part without a result says so."""
    sections = {part: render_part(part, results[part]["figures"]) for part in PARTS if part in results}
    if not any(section.comparisons for section in sections.values()):
        raise ValueError("no result compares the cluster with MySQL")
    blocks = {part: f"This part has no result. Run `scripts/bench/all --write-pages --parts {part}`." for part in PARTS}
    blocks |= {part: f"```text\n{results[part]['command']}\n```\n\n{one.text}" for part, one in sections.items()}
    blocks["run"] = _describe_run([results[part] for part in sections])
    blocks["headlines"] = _format_headlines(sections, "")
    charted = [one for section in sections.values() for one in section.charted]
    return Pages(
        replace_blocks(benchmarks, blocks),
        replace_blocks(readme, {"headlines": _render_readme_block(sections, results)}),
        draw_chart([*charted, _find_weakest(sections)[1]]),
    )
