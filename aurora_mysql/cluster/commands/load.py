"""The `load` command, which prints the history of load."""

from __future__ import annotations

import argparse
import dataclasses
import json
import re
import sys
import time
from collections.abc import Callable

from aurora_mysql.backup.times import parse_instant
from aurora_mysql.cluster.commands.load_text import PlanDocument, format_plan, format_report, format_statement
from aurora_mysql.cluster.commands.subcommands import CallSupervisor
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.errors import ConfigError
from aurora_mysql.load_history.advice import build_plan_request, find_plan_obstacle
from aurora_mysql.load_history.model import MAX_STATEMENTS, Statement
from aurora_mysql.load_history.report import Report, build_report
from aurora_mysql.load_history.summary import Grid, Histories, Selection, Summary
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.query_logs.escaping import escape_line

#: The chart has a line for each step.
_MAX_STEPS = 30
_SUMMARY_TIMEOUT_S, _PLAN_TIMEOUT_S = 60.0, 10.0


class LoadCommand:
    """Adds and runs `aurora-mysql load`."""

    def __init__(self, load_config: Callable[[argparse.Namespace], ClusterConfig], call: CallSupervisor) -> None:
        self._load_config, self._call_supervisor = load_config, call

    def add_to(self, command: Callable[..., argparse.ArgumentParser]) -> None:
        text = "Show what the sessions ran and waited for in the past, and who blocked them."
        parser = command("load", self.show, text)
        text = "a time ago such as 15m or 2d, or a time such as 22:40 or 2026-01-31T12:00:00Z (default: %(default)s)"
        parser.add_argument("--since", default="15m", metavar="TIME", help=text)
        parser.add_argument("--until", default="now", metavar="TIME", help="likewise (default: %(default)s)")
        parser.add_argument("--instance", default="", metavar="ID", help="show only this instance")
        text = "show one statement, with its plan and why it was slow; the digest's beginning is enough"
        parser.add_argument("--statement", default="", metavar="DIGEST", help=text)
        text = f"the rows of each list, 1 to {MAX_STATEMENTS} (default: %(default)s)"
        parser.add_argument("--top", type=int, default=5, metavar="N", help=text)
        parser.add_argument("--json", action="store_true", help="print JSON")
        parser.add_argument("--key", help="the location of the encryption key, if it has moved")

    def show(self, options: argparse.Namespace) -> int:
        """Print the report. Return 1 if a part of the history could not be read."""
        if not 1 <= options.top <= MAX_STATEMENTS:
            raise ConfigError(f"--top must be between 1 and {MAX_STATEMENTS}")
        selection = Selection(*_choose_grid(options.since, options.until), options.instance)
        summary = self._summarize(options, selection)
        if options.instance and options.instance not in summary.instances:
            known = ", ".join(sorted(summary.instances)) or "none"
            raise ConfigError(f"there is no history of {options.instance!r}; these instances have one: {known}")
        if options.statement:
            selection = selection._replace(statement=_complete_digest(summary, options.statement))
            summary = self._summarize(options, selection)
        report, statement = build_report(summary.total, options.top), summary.total.statements.get(selection.statement)
        plan = None if statement is None else self._explain(options, statement)
        if options.json:
            print(json.dumps(_to_document(summary, report) | ({} if plan is None else {"plan": plan}), indent=2))
        else:
            print(format_report(summary, report))
            if statement is not None and plan is not None:
                print(format_statement(statement), format_plan(plan), sep="\n")
        for name, problem in sorted(summary.problems.items()):
            print(f"aurora-mysql: data of {name} is missing: {escape_line(problem)}", file=sys.stderr)
        if not self._load_config(options).load_sampling:
            print("aurora-mysql: sampling is off; see [load] enabled in the configuration", file=sys.stderr)
        return int(bool(summary.problems))

    def _summarize(self, options: argparse.Namespace, selection: Selection) -> Summary:
        """Ask the supervisor, which also asks the other machines, or else read this machine's files."""
        config = self._load_config(options)
        directory = DataDir(config.data_dir)
        state = directory.load()
        try:
            message = self._call_supervisor(
                options, SupervisorRpc.load(selection=selection), timeout_s=_SUMMARY_TIMEOUT_S
            )
        except ControlError as error:
            root = unlock_cluster(directory, state, key=options.key or config.encryption_key)
            summary = Histories(directory.load_histories, root).summarize(selection)
            if NodeDirectory(directory.root).exists:
                summary.problems["the other machines"] = str(error)
        else:
            summary = Summary(selection.grid)
            summary.add_message(message)
        return summary

    def _explain(self, options: argparse.Namespace, statement: Statement) -> PlanDocument:
        """Return the `columns` and `rows` of the example's current plan, or the `problem` that prevents that."""
        if (obstacle := find_plan_obstacle(statement)) is not None:
            return {"problem": obstacle}
        try:
            plan = self._call_supervisor(
                options, SupervisorRpc.run_sql(**build_plan_request(statement)), timeout_s=_PLAN_TIMEOUT_S
            )
        except ControlError as error:
            return {"problem": f"There is no plan: {error}"}
        return {"columns": plan["columns"], "rows": plan["rows"]}


def _choose_grid(since: str, until: str) -> Grid:
    now_us = time.time_ns() // 1000
    start_s, end_s = (
        parse_instant(f"-{text}" if re.fullmatch(r"[\d.]+\s*[smhdw]", text) else text, now_us) / 1e6
        for text in (since, until)
    )
    if start_s >= end_s:
        raise ConfigError("--since must be earlier than --until")
    return Grid.choose(start_s, end_s, _MAX_STEPS, now_us / 1e6)


def _complete_digest(summary: Summary, beginning: str) -> str:
    found = [digest for digest in summary.total.statements if digest.startswith(beginning.lower())]
    if len(found) != 1:
        raise ConfigError(
            f"{len(found) or 'no'} statements of this period have a digest that begins with {beginning!r}"
        )
    return found[0]


def _to_document(summary: Summary, report: Report) -> dict[str, object]:
    fields: dict[str, object] = {**summary.grid._asdict(), "points": dict(summary.points), "problems": summary.problems}
    return fields | {name: _to_plain(value) for name, value in dataclasses.asdict(report).items()}


def _to_plain(value: object) -> object:
    """Give the fields of named tuples their names, which JSON would drop."""
    if isinstance(value, tuple) and hasattr(value, "_asdict"):
        value = value._asdict()
    if isinstance(value, dict):
        return {name: _to_plain(item) for name, item in value.items()}
    return [_to_plain(item) for item in value] if isinstance(value, list | tuple) else value
