"""Support for nested commands such as `snapshot create` and `key rotate`."""

from __future__ import annotations

import argparse
import shlex
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Protocol

from aurora_mysql.cluster.process.methods import Request
from aurora_mysql.cluster.state.config_values import parse_amount

CONFIG_HELP = "configuration file (default: conf/cluster.toml, if present)"
DATA_DIR_HELP = "data directory (default: data_dir in the configuration, or ./data)"

#: Runs a command, and returns its exit code.
RunCommand = Callable[[argparse.Namespace], int]


class CallSupervisor(Protocol):
    """Sends a request to the supervisor of the cluster that `options` name. Raises ControlError."""

    def __call__[R](self, options: argparse.Namespace, request: Request[R], /, *, timeout_s: float = ...) -> R: ...


def add_action(
    actions: argparse._SubParsersAction[argparse.ArgumentParser], name: str, text: str, run: RunCommand | None = None
) -> argparse.ArgumentParser:
    """Add a sub-parser to `actions`. `run` overrides the parent command's handler."""
    sub = actions.add_parser(name, help=text, description=text)
    if run is not None:
        sub.set_defaults(run=run)
    # These options may come before or after the action. SUPPRESS keeps a value that was given before it.
    sub.add_argument("--config", type=Path, default=argparse.SUPPRESS, help=CONFIG_HELP)
    sub.add_argument("--data-dir", type=Path, default=argparse.SUPPRESS, help=DATA_DIR_HELP)
    return sub


def move_leading_options(arguments: list[str]) -> list[str]:
    """Rewrite ``--cluster shop client`` as ``client --cluster shop``, and likewise `--config` and `--data-dir`."""
    index = 0
    while index < len(arguments) and arguments[index].partition("=")[0] in ("--cluster", "--config", "--data-dir"):
        index += 1 if "=" in arguments[index] else 2
    return [*arguments[index : index + 1], *arguments[:index], *arguments[index + 1 :]]


def format_command(options: argparse.Namespace, *arguments: str) -> str:
    """Return a command to paste into a shell, which acts on the cluster that `options` name."""
    words = ["aurora-mysql", *arguments]
    # --cluster has replaced the paths that the user typed with those of the selected cluster.
    paths = getattr(options, "typed_paths", (options.config, options.data_dir))
    if getattr(options, "cluster", None) is not None and not options.selected.is_home:
        words += ["--cluster", options.selected.name]
    for flag, path in zip(("--config", "--data-dir"), paths, strict=True):
        if path is not None:
            words += [flag, f"./{path}" if str(path).startswith("-") else str(path)]
    return shlex.join(words)


def parse_duration(text: str) -> float:
    """Convert an option's value to seconds."""
    if not (seconds := parse_amount(text, "s")):
        raise argparse.ArgumentTypeError(f'{text!r} is not a duration such as "30s" or "10m"')
    return seconds


def walk_commands(parser: argparse.ArgumentParser, name: str = "") -> Iterator[tuple[str, argparse.ArgumentParser]]:
    """Yield `parser` and all parsers below it, each with its full name: "", "snapshot", "snapshot create", ..."""
    yield name, parser
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for word, child in action.choices.items():
                yield from walk_commands(child, f"{name} {word}".strip())
