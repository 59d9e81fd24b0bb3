"""Formats the history of load for a terminal. Every text that a client has chosen is escaped."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Mapping, Sequence
from typing import TypedDict

from aurora_mysql.cluster.process.instance_rpc import SqlValue
from aurora_mysql.engine.waits import Wait
from aurora_mysql.load_history.model import Statement, rank
from aurora_mysql.load_history.report import Contributor, Report, TopBlocker, TopStatement, TopWait
from aurora_mysql.load_history.summary import Summary
from aurora_mysql.query_logs.escaping import escape_line
from aurora_mysql.util.display import compact_digest, format_ms, format_seconds, format_time

_WIDTH_CHARS, _BAR_CHARS, _DIGEST_CHARS = 120, 40, 12
#: A wait has the same mark in every chart.
_BAR_MARKS: dict[str, str] = {
    Wait.CPU: "#",
    Wait.PLANNING: "p",
    Wait.DUCKDB: "D",
    Wait.ROW_LOCK: "R",
    Wait.METADATA_LOCK: "M",
    Wait.NAMED_LOCK: "N",
    Wait.COMMIT: "c",
    Wait.THROTTLING: "t",
    Wait.DISK_READ: "d",
    Wait.CLIENT: ">",
    Wait.READER: "r",
    Wait.SLEEP: "z",
}
#: A line of the chart names its largest wait, and those with at least this share.
_MIN_NAMED_SHARE = 0.15
_INDENT = " " * 6


def format_report(summary: Summary, report: Report) -> str:
    grid = summary.grid
    heading = f"Load from {format_time(grid.start_s)} to {format_time(grid.end_s)} UTC"
    if summary.total.is_empty:
        return f"{heading}: no session was running or waiting."
    lines = [f"{heading}: on average {report.load:.2f} sessions were running or waiting."]
    if summary.resolution_s > grid.step_s:
        lines.append(f"For a part of this period, only the totals of each {summary.resolution_s} s are left.")
    sections = {
        "Sessions over time": _draw_chart(summary, report),
        "Waits": (line for wait in report.waits for line in _format_wait(wait)),
        "Statements": (line for statement in report.statements for line in _format_top_statement(statement, report)),
        "Blockers": (line for blocker in report.blockers for line in _format_blocker(blocker)),
        "Accounts": (_format_row(it, it.name or "(none)") for it in report.accounts),
        "Hosts": (_format_row(it, it.name or "(none)") for it in report.hosts),
        "Databases": (_format_row(it, it.name or "(none)") for it in report.databases),
        "Instances": (_format_row(it, it.name) for it in report.instances),
        f"Deadlocks: {report.deadlock_count}": _format_deadlocks(report),
    }
    for title, section in sections.items():
        if body := list(section):
            lines += ("", title, *body)
    return "\n".join(lines)


def _draw_chart(summary: Summary, report: Report) -> Iterator[str]:
    marks = {it.load.name: _BAR_MARKS.get(it.load.name, "?") for it in report.waits}
    steps = [{wait: summary.points[wait][index] for wait in marks} for index in range(len(summary.grid.times_s))]
    scale = _BAR_CHARS / max(1.0, *(sum(step.values()) for step in steps))
    for time_s, step in zip(summary.grid.times_s, steps, strict=True):
        bar, total = "", 0.0
        for wait, load in step.items():
            total += load
            bar = bar.ljust(round(total * scale), marks[wait])
        named = [
            wait for wait, load in rank(step) if load and load >= min(_MIN_NAMED_SHARE * total, max(step.values()))
        ]
        yield f"  {format_time(time_s)} {total:7.2f} |{bar:<{_BAR_CHARS}}| {', '.join(named)}".rstrip()
    if marks:
        yield "  " + "   ".join(f"[{mark}] {wait}" for wait, mark in marks.items())


def _format_row(load: Contributor, text: str) -> str:
    return _shorten(f"{load.share:5.0%} {format_seconds(load.seconds):>8}  {escape_line(text)}")


def _shorten(line: str) -> str:
    return line if len(line) <= _WIDTH_CHARS else f"{line[: _WIDTH_CHARS - 3]}..."


def _wrap(text: str, max_lines: int | None = None) -> list[str]:
    indent = " " * 16
    return textwrap.wrap(
        escape_line(text), _WIDTH_CHARS, initial_indent=indent, subsequent_indent=indent, max_lines=max_lines
    )


def _format_waits(waits: Mapping[str, float]) -> str:
    return ", ".join(f"{wait} {share:.0%}" for wait, share in waits.items())


def _format_wait(wait: TopWait) -> Iterator[str]:
    age = "" if wait.age_s is None else f", in statements that had run for {format_ms(1000 * wait.age_s)} on average"
    yield _format_row(wait.load, wait.load.name + age)
    yield from _wrap(wait.advice)


def _format_top_statement(statement: TopStatement, report: Report) -> Iterator[str]:
    load, details = statement.load, statement.details
    if details is None:
        yield _format_row(load, f"All other statements; at least {report.statement_count} different ones were sampled")
        yield from _wrap(_format_waits(load.waits))
        return
    yield _format_row(load, compact_digest(details.text))
    yield from _wrap(f"digest {load.name[:_DIGEST_CHARS]}; {_format_waits(load.waits)}")
    yield from _wrap(statement.cause or "")


def _format_blocker(blocker: TopBlocker) -> Iterator[str]:
    it = blocker.details
    name = (
        f"connection {it.connection_id}, {it.user}@{it.host}" if it.connection_id else "a transaction without a session"
    )
    yield _format_row(blocker.load, f"{name} on {it.instance}")
    age = (
        ""
        if it.transaction_age_s is None
        else f" Its transaction had been open for {format_seconds(it.transaction_age_s)}."
    )
    yield from _wrap(f"It was {blocker.state}.{age}")
    yield from _wrap(f"From {format_time(it.first_seen_s)} to {format_time(it.last_seen_s)}, it blocked {it.lock}.")
    if it.statement:
        yield from _wrap(f"Last statement: {it.statement}", max_lines=3)


def _format_deadlocks(report: Report) -> Iterator[str]:
    for deadlock in report.deadlocks:
        yield f"  {format_time(deadlock.time_s)} on {deadlock.instance}"
        for it in deadlock.participants:
            outcome = ", and was rolled back" if it.is_victim else ""
            yield _shorten(
                _INDENT + escape_line(f"Connection {it.connection_id}, {it.user}@{it.host}, wanted {it.lock}{outcome}")
            )
            yield from _wrap(it.statement, max_lines=3)


def format_statement(statement: Statement) -> str:
    where = f" in the database {statement.database}" if statement.database else ""
    heading = f"The execution that had run longest, {format_ms(1000 * statement.elapsed_s)}{where}"
    return "\n".join(("", *map(escape_line, (heading, f"  {statement.example}"))))


class PlanDocument(TypedDict, total=False):
    """The `columns` and `rows` of EXPLAIN, or the `problem` that prevents them."""

    columns: list[str]
    rows: list[list[SqlValue]]
    problem: str


def format_plan(plan: PlanDocument) -> str:
    """Format the rows of EXPLAIN as a table, or the reason why there are none."""
    if "problem" in plan:
        return f"\n{escape_line(plan['problem'])}"
    rows: Sequence[Sequence[object]] = [plan["columns"], *plan["rows"]]
    cells = [["NULL" if value is None else escape_line(str(value)) for value in row] for row in rows]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    lines = ("  ".join(map(str.ljust, row, widths, strict=False)).rstrip() for row in cells)
    return "\n".join(("", "Its plan now", *(f"  {line}" for line in lines)))
