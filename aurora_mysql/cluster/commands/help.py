"""The commands that need no cluster (`help`, `completion` and `sample`), and the examples that ``--help`` shows."""

from __future__ import annotations

import argparse
import sys
import textwrap
from functools import partial
from pathlib import Path

from aurora_mysql.cluster.commands.subcommands import RunCommand, walk_commands

#: A symbolic link to conf/ in the repository, and a copy of its files in a wheel (see tool.maturin in pyproject.toml).
_SAMPLE_DIR = Path(__file__).with_name("samples")
SAMPLES = {
    "cluster.toml": "configuration file with every setting and its default",
    "aurora-mysql.service": "systemd unit",
    "aurora-mysql.logrotate": "logrotate configuration",
    "alerts.yml": "Prometheus alert rules",
    "haproxy.cfg": "HAProxy configuration for a multi-machine cluster",
    "keepalived.conf": "keepalived configuration for a virtual IP address",
    "kubernetes.yaml": "Kubernetes manifest that connects applications to a cluster",
}

#: command -> example command lines, without the program's name.
EXAMPLES = {
    "": ("start --detach", "client -e 'SELECT VERSION()'", "status", "stop", "help restore"),
    "start": (
        "start --engine-version 8.4",
        "start --detach --port 3316 --reader-port 3317 --readers 1",
        "start --address 10.0.0.1",
    ),
    "init": ("init --engine-version 8.4 --lower-case-table-names 1", "init --token-file join-token"),
    "restart": ("restart", "restart --config new.toml"),
    "reload": ("reload", "reload --config new.toml"),
    "stop": ("stop --data-dir /var/lib/aurora-mysql/data",),
    "status": ("status", "status --json"),
    "client": ("client", "client -e 'SHOW DATABASES'", "client --cluster shop", "client shop < dump.sql"),
    "url": ("url shop", "url --reader --sqlalchemy shop", "url --user app --host db.example.com shop"),
    "api": ("api", "api --data-dir ~/aurora --port 0"),
    "env": ("env", "env --data-dir ~/aurora"),
    "manager": (
        "manager export /mnt/backup/manager",
        "manager import /mnt/backup/manager",
        "manager move --from data.old",
    ),
    "failover": ("failover", "failover --target instance-2"),
    "reader": ("reader add", "reader remove instance-3"),
    "engine-version": ("engine-version 8.4",),
    "upgrade": ("upgrade",),
    "verify": ("verify", "verify shop shop.item"),
    "logs": ("logs audit", "logs slow --instance instance-1", "logs general --follow"),
    "load": ("load --since 15m", "load --since 22:40 --until 22:45", "load --since 1h --statement 4f2a9c"),
    "password": ("password reset",),
    "restore": (
        "restore --to -10m restored",
        "restore --to 22:40 restored",
        "restore --to now restored",
        "restore --from s3://backups/shop --to now restored",
    ),
    "bucket": ("bucket move s3://backups/shop --credentials-file /etc/aurora/bucket.env", "bucket reclaim"),
    "backup": (
        "backup verify",
        "backup verify --all-snapshots",
        "backup verify --from s3://backups/shop --credentials-file bucket.env --to -1h",
    ),
    "backtrack": ("backtrack --to -90s", "backtrack --to 2026-01-31T12:00:00Z"),
    "clone": ("clone staging",),
    "snapshot": (
        "snapshot create nightly",
        "snapshot list",
        "snapshot restore nightly restored",
        "snapshot restore --from /mnt/backup/nightly restored",
        "snapshot copy nightly encrypted --key local:/etc/aurora/shop.key",
        "snapshot export nightly /mnt/backup/nightly",
        "snapshot import /mnt/backup/nightly",
        "snapshot delete nightly",
    ),
    "export-parquet": (
        "export-parquet /mnt/warehouse/monday",
        "export-parquet s3://warehouse/shop/monday --snapshot nightly --only shop.item",
    ),
    "compare": ("compare mysql://admin@127.0.7.1:3306",),
    "migrate": (
        "migrate check mysql://migration@db.example.com",
        "migrate start mysql://migration@db.example.com/shop --ssl-mode required",
        "migrate status",
        "migrate compare",
        "migrate cutover --way-back 10.0.0.1",
        "migrate revert",
        "migrate finish",
    ),
    "copy": ("copy replace 3 --path /mnt/new-disk/copy", "copy cancel"),
    "key": (
        "key create /etc/aurora/shop.key",
        "key show",
        "key rotate --key local:/etc/aurora/new.key",
        "key admin-password",
    ),
    "machine": (
        "machine add --address 10.0.0.1",
        "machine list",
        "machine remove machine-2",
        "machine revoke --all",
        "machine recover",
    ),
    "region": ("region list", "region switch west", "region promote", "region remove west"),
    "sample": ("sample", "sample cluster.toml > my-cluster.toml"),
    "completion": ("completion bash > ~/.local/share/bash-completion/completions/aurora-mysql",),
    "help": ("help snapshot restore",),
}

#: zsh runs the same function through bashcompinit. Where it offers no word, the shell completes a file name.
_COMPLETION_SCRIPT = """\
_aurora_mysql() {{
    local i name="" flags="" with_value="" choices="" current="${{COMP_WORDS[COMP_CWORD]}}"
    for ((i = 1; i < COMP_CWORD; i++)); do
        case "$name ${{COMP_WORDS[i]}}" in
            {names}) name="$name ${{COMP_WORDS[i]}}" ;;
        esac
    done
    case "$name" in
{cases}
    esac
    case " $with_value " in *" ${{COMP_WORDS[COMP_CWORD - 1]}} "*) return ;; esac
    case "$current" in -*) choices="$flags" ;; esac
    COMPREPLY=($(compgen -W "$choices" -- "$current"))
}}
complete -o default -F _aurora_mysql aurora-mysql
"""
_ZSH_PREAMBLE = """\
(( $+functions[compdef] )) || { autoload -Uz compinit && compinit; }
autoload -Uz bashcompinit && bashcompinit
"""


def add_help_commands(
    root: argparse.ArgumentParser, commands: argparse._SubParsersAction[argparse.ArgumentParser]
) -> None:
    """Add this module's commands, then add the examples to the help of every command. Call this last."""

    def command(name: str, run: RunCommand, text: str) -> argparse.ArgumentParser:
        parser: argparse.ArgumentParser = commands.add_parser(name, help=text, description=text)
        parser.set_defaults(run=run)
        return parser

    sample = command("sample", _print_sample, "Print a sample configuration file, or list the samples.")
    sample.add_argument("name", nargs="?", choices=SAMPLES, metavar="NAME", help=", ".join(SAMPLES))
    text = 'Print a shell completion script. To load it, run: eval "$(aurora-mysql completion SHELL)"'
    completion = command("completion", partial(_print_completion, root), text)
    completion.add_argument("shell", choices=("bash", "zsh"), metavar="SHELL", help="bash or zsh")
    helping = command("help", partial(_print_help, root), "Show the options of a command, with examples.")
    helping.add_argument("words", nargs="*", metavar="COMMAND", help="default: list all commands")
    for name, parser in walk_commands(root):
        examples = [line for line in EXAMPLES[name.partition(" ")[0]] if line.startswith(name)]
        parser.epilog = "examples:" + "".join(f"\n  {root.prog} {line}" for line in examples)
        # This formatter keeps the examples' line breaks, but does not wrap the description either.
        parser.formatter_class = argparse.RawDescriptionHelpFormatter
        parser.description = textwrap.fill(parser.description or "", 78, break_on_hyphens=False)


def _print_help(root: argparse.ArgumentParser, options: argparse.Namespace) -> int:
    # The parser prints the help and exits, or reports an unknown command together with the valid ones.
    root.parse_args([*options.words, "--help"])
    return 0


def _print_sample(options: argparse.Namespace) -> int:
    if options.name is None:
        print(*(f"{name:<24}{text}" for name, text in SAMPLES.items()), sep="\n")
    else:
        sys.stdout.buffer.write((_SAMPLE_DIR / options.name).read_bytes())
    return 0


def _print_completion(root: argparse.ArgumentParser, options: argparse.Namespace) -> int:
    parsers = {f" {name}".rstrip(): parser for name, parser in walk_commands(root)}
    cases = []
    for name, parser in parsers.items():
        source = root if name == " help" else parser
        actions = [action for action in source._actions if action.help != argparse.SUPPRESS]
        flags = " ".join(flag for action in actions for flag in action.option_strings)
        with_value = " ".join(flag for action in actions if action.nargs != 0 for flag in action.option_strings)
        choices = " ".join(word for action in actions if not action.option_strings for word in action.choices or ())
        cases.append(f'        "{name}") flags="{flags}" with_value="{with_value}" choices="{choices}" ;;')
    script = _COMPLETION_SCRIPT.format(names="|".join(f'"{name}"' for name in parsers if name), cases="\n".join(cases))
    print(_ZSH_PREAMBLE + script if options.shell == "zsh" else script, end="")
    return 0
