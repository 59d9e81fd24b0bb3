"""Test help, shell completion, the sample files, and how `client` passes arguments to mysql."""

from __future__ import annotations

import shlex
import subprocess
from pathlib import Path

import pytest

from aurora_mysql.cluster import cli
from aurora_mysql.cluster.commands.backup import join_relative_times
from aurora_mysql.cluster.commands.help import EXAMPLES, SAMPLES
from aurora_mysql.cluster.commands.service import separate_client_arguments
from aurora_mysql.cluster.commands.subcommands import walk_commands
from tests.support.cluster import ROOT


@pytest.mark.parametrize(
    ("arguments", "code", "text"),
    [
        ([], 0, "aurora-mysql start --detach"),
        (["help", "start"], 0, "3306"),
        (["help", "snapshot", "restore"], 0, "usage: aurora-mysql snapshot restore"),
        (["help", "strat"], 2, "invalid choice: 'strat'"),
    ],
)
def test_help(arguments: list[str], code: int, text: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as exited:
        cli.main(arguments)
    assert exited.value.code == code and text in capsys.readouterr()[bool(code)]


@pytest.mark.parametrize("arguments", [["--d", "here"], ["--d=here"], ["--da", "here"]])
def test_start_accepts_abbreviations_of_data_dir(arguments: list[str]) -> None:
    options = cli._build_parser().parse_args(["start", *arguments])
    assert (str(options.data_dir), options.detach) == ("here", False)


def test_every_command_has_examples_that_parse() -> None:
    root = cli._build_parser()
    for name, parser in walk_commands(root):
        assert f"examples:\n  aurora-mysql {name}" in parser.format_help()
    for line in (line for lines in EXAMPLES.values() for line in lines):
        words = shlex.split(line.partition(" > ")[0].partition(" < ")[0])
        assert callable(root.parse_args(separate_client_arguments(join_relative_times(words))).run), line


@pytest.mark.parametrize(
    ("line", "for_mysql"),
    [
        ("client --reader --data-dir d", []),
        ("client -e 'SELECT 1' --reader --data-dir d", ["-e", "SELECT 1"]),
        ("client shop --data=d -N --read --database=x", ["shop", "-N", "--database=x"]),
        ("client --reader --data-dir d -- -h other --help", ["-h", "other", "--help"]),
    ],
)
def test_client_passes_unknown_arguments_to_mysql(line: str, for_mysql: list[str]) -> None:
    options = cli._build_parser().parse_args(separate_client_arguments(shlex.split(line)))
    assert (options.arguments, options.reader, options.data_dir) == (for_mysql, True, Path("d"))


@pytest.mark.parametrize(
    ("typed", "offered"),
    [
        ("sta", "start status"),
        ("start --d", "--data-dir --detach"),
        ("snapshot --data-dir d re", "restore"),
        ("snapshot restore --f", "--from"),
        ("snapshot --config re", ""),
        ("reader a", "add"),
        ("sample ha", "haproxy.cfg"),
        ("help fa", "failover"),
    ],
)
def test_bash_completion(typed: str, offered: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["completion", "bash"]) == 0
    script = f"{capsys.readouterr().out}COMP_WORDS=(aurora-mysql {typed}) COMP_CWORD={len(typed.split())}\n"
    done = subprocess.run(
        ["bash", "-c", script + '_aurora_mysql; echo "${COMPREPLY[*]}"'], capture_output=True, text=True
    )
    assert (done.stdout.strip(), done.stderr) == (offered, "")


def test_every_file_of_conf_is_printed(capsys: pytest.CaptureFixture[str]) -> None:
    # The subdirectories and the site's settings are used from a checkout.
    assert {*SAMPLES, "constraints.txt", "site.toml"} == {
        path.name for path in (ROOT / "conf").iterdir() if path.is_file()
    }
    for name in SAMPLES:
        assert cli.main(["sample", name]) == 0
        assert capsys.readouterr().out == (ROOT / "conf" / name).read_text()
