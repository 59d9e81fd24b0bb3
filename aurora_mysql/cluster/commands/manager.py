"""The `api` and `env` commands."""

from __future__ import annotations

import argparse
import importlib
import os
import re
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Callable

from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import MANAGER_MODULE, ManagerDir
from aurora_mysql.errors import ConfigError
from aurora_mysql.util.aws_environment import RECORD_VARIABLE, format_record

_VERSION_TIMEOUT_S = 10.0
_RESET_TIMEOUT_S, _POLL_INTERVAL_S = 15.0, 0.05
#: Older versions ignore AWS_ENDPOINT_URL, for some services and regions or for all.
_MIN_AWS_CLI = (2, 13)
#: These would combine the manager's key with another session's token or expiry, or make tools ignore its address.
_CONFLICTING_VARIABLES = (
    *("AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN", "AWS_CREDENTIAL_EXPIRATION"),
    "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS",
)


def _reset_key(directory: ManagerDir) -> None:
    """Ask the running manager for a new key, and wait for it. Raises ConfigError."""
    if directory.find_url() is None:
        raise ConfigError("--reset-key needs a running manager: run `aurora-mysql start` or `aurora-mysql api`")
    deadline_s = time.monotonic() + _RESET_TIMEOUT_S
    directory.key_reset_path.touch()
    try:
        while directory.key_reset_path.exists():
            if time.monotonic() > deadline_s:
                raise ConfigError(
                    "the manager did not reset the key: see its log; among several machines, use the writer's machine"
                )
            time.sleep(_POLL_INTERVAL_S)
    finally:
        directory.key_reset_path.unlink(missing_ok=True)


def _find_aws_cli_version() -> tuple[int, int] | None:
    """Return the major and minor version of the `aws` on the PATH, or None if there is none."""
    if (program := shutil.which("aws")) is None:
        return None
    try:
        done = subprocess.run([program, "--version"], capture_output=True, timeout=_VERSION_TIMEOUT_S, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return None  # a program that doesn't run sends nothing
    match = re.search(rb"aws-cli/([0-9]+)\.([0-9]+)", done.stdout + done.stderr)
    return None if match is None else (int(match[1]), int(match[2]))


class ManagerCommands:
    """Adds the commands to the parser, and runs them."""

    def __init__(self, load_config: Callable[[argparse.Namespace], ClusterConfig]) -> None:
        self._load_config = load_config

    def add_to(self, command: Callable[..., argparse.ArgumentParser]) -> None:
        api = command("api", self.api, "Run the manager, which serves the AWS API and the console, without a cluster.")
        api.set_defaults(show_warnings=True)
        text = "port of the manager; 0 picks a free one (default: from the configuration, or 3309)"
        api.add_argument("--port", dest="manager_port", type=int, metavar="N", help=text)
        text = "Print shell commands that point AWS's tools at the manager, as its administrator."
        env = command("env", self.env, text)
        text = "first give the IAM user admin every permission again, and replace its access keys with a new one"
        env.add_argument("--reset-key", action="store_true", help=text)

    def api(self, options: argparse.Namespace) -> int:
        config = self._load_config(options)
        directory = DataDir(config.data_dir)
        if not directory.exists():
            directory.check_unused()
        # Loaded by name because the manager is above this package, and would slow down every other command.
        importlib.import_module(MANAGER_MODULE).run(config, is_foreground=True)
        if any(cluster.find_process("supervisor") for cluster in ManagerDir(directory).list_cluster_dirs()):
            print("the manager's clusters keep running; `aurora-mysql stop` stops them")
        return 0

    def env(self, options: argparse.Namespace) -> int:
        config = self._load_config(options)
        directory = ManagerDir(DataDir(config.data_dir))
        directory.home.check_owner()
        address = directory.read_address()
        if address is None:
            raise ConfigError(
                f"no manager has run on {directory.home.root}: run `aurora-mysql start` or `aurora-mysql api`"
            )
        if options.reset_key:
            _reset_key(directory)
        key = directory.read_admin_key(directory.open_key(config.encryption_key, may_write=False))
        variables = {
            "AWS_ENDPOINT_URL": address["url"],
            "AWS_ACCESS_KEY_ID": key["id"],
            "AWS_SECRET_ACCESS_KEY": key["secret"],
            "AWS_DEFAULT_REGION": address["region"],
            "AWS_REGION": address["region"],
        }
        variables[RECORD_VARIABLE] = format_record(variables, os.environ)
        print("\n".join(f"export {name}={shlex.quote(value)}" for name, value in variables.items()))
        # Only if needed, because programs parse the output as a list of `export` commands.
        if conflicting := [name for name in _CONFLICTING_VARIABLES if name in os.environ]:
            print("unset", *conflicting)
        if (version := _find_aws_cli_version()) is not None and version < _MIN_AWS_CLI:
            print(
                f"aurora-mysql: warning: version {version[0]}.{version[1]} of the AWS CLI can send commands to AWS, not"
                ' to the manager: add --endpoint-url "$AWS_ENDPOINT_URL" to each, or install version'
                f" {_MIN_AWS_CLI[0]}.{_MIN_AWS_CLI[1]} or later",
                file=sys.stderr,
            )
        return 0
