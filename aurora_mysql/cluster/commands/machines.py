"""The `machine` commands."""

from __future__ import annotations

import argparse
import time
from collections.abc import Callable

from aurora_mysql.cluster.commands.machine_coverage import ApiClusters
from aurora_mysql.cluster.commands.recover import recover_machine
from aurora_mysql.cluster.commands.status import format_machines
from aurora_mysql.cluster.commands.status_command import fetch_api_clusters
from aurora_mysql.cluster.commands.subcommands import CallSupervisor, add_action
from aurora_mysql.cluster.fleet.join import NodeOptions, Token, hash_secret
from aurora_mysql.cluster.process.cluster_summary import describe_quorums
from aurora_mysql.cluster.process.health import describe_missing_redundancy, describe_uneven_copies
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.status_document import MachinesStatus
from aurora_mysql.cluster.process.supervisor_rpc import MachinesRpc, SupervisorRpc
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.config_values import parse_amount
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.peer_list import normalize_address
from aurora_mysql.errors import ConfigError

_POLL_S = 0.3
#: After a move has been blocked for this long, the command prints the reason, and later gives up waiting.
_REPORT_BLOCKED_S, _GIVE_UP_S = 5.0, 60.0


def add_node_options(parser: argparse.ArgumentParser) -> None:
    text = "IP address or host name at which the other machines reach this one"
    parser.add_argument("--address", default="", metavar="HOST", help=text)
    parser.add_argument("--name", default="", help="name of this machine (default: machine-1, machine-2, ...)")
    parser.add_argument("--zone", default="", help="az-a, az-b or az-c (default: the zone with the fewest machines)")
    parser.add_argument("--region", default="", help="region of this machine (default: that of the joined cluster)")


def parse_node_options(options: argparse.Namespace) -> NodeOptions:
    return NodeOptions(normalize_address(options.address), options.name, options.zone, options.region)


class FleetCommands:
    """The multi-machine commands. `ask` sends a request to the supervisor."""

    def __init__(self, load_config: Callable[[argparse.Namespace], ClusterConfig], ask: CallSupervisor) -> None:
        self._load_config, self._call_supervisor = load_config, ask

    def add_to(self, command: Callable[..., argparse.ArgumentParser]) -> None:
        machine = command("machine", None, "Add, remove and list the cluster's machines.")
        actions = machine.add_subparsers(required=True, metavar="ACTION")
        text = "Print the command that joins a new machine. The first time, pass this machine's --address."
        add = add_action(actions, "add", text, self._add)
        add_node_options(add)
        add.add_argument("--valid", default="1h", metavar="TIME", help="lifetime of the join token (default: 1h)")
        remove = add_action(actions, "remove", "Move a machine's data to the others, then remove it.", self._remove)
        remove.add_argument("name", metavar="NAME", help="machine to remove; it may be unreachable")
        add_action(actions, "list", "List the machines.", self._list)
        revoke = add_action(actions, "revoke", "Revoke a join token before it expires.", self._revoke)
        which = revoke.add_mutually_exclusive_group(required=True)
        which.add_argument("token", nargs="?", metavar="TOKEN")
        which.add_argument("--all", action="store_true", help="revoke all join tokens")
        text = "Recover from this machine's data after permanently losing two of three machines. Commits may be lost."
        recover = add_action(actions, "recover", text, self._recover)
        recover.add_argument(
            "--accept-data-loss", action="store_true", help="recover (default: only show what may be lost)"
        )

    def _add(self, options: argparse.Namespace) -> int:
        valid_s = parse_amount(options.valid, "s")
        if not valid_s:
            raise ConfigError(f'--valid is {options.valid!r}; it must be a time such as "10m" or "1d"')
        own = parse_node_options(options)
        self._call_supervisor(
            options, SupervisorRpc.found(address=own.address, name=own.name, zone=own.zone, region=own.region)
        )
        token = self._call_supervisor(options, MachinesRpc.invite(valid_s=valid_s))["token"]
        print(f"aurora-mysql start --join {token}")
        return 0

    def _list(self, options: argparse.Namespace) -> int:
        machines, config = self._call_supervisor(options, MachinesRpc.machines()), self._load_config(options)
        others = fetch_api_clusters(DataDir(config.data_dir), config.encryption_key)
        print(*format_machines(machines, describe_quorums(machines, others)), sep="\n")
        clusters = self._open_api_clusters(options)
        clusters.warn_of_dependence(describe_missing_redundancy(machines))
        clusters.warn_of_missing_copies(machines)
        return 0

    def _open_api_clusters(self, options: argparse.Namespace) -> ApiClusters:
        return ApiClusters(
            self._load_config(options), lambda: self._call_supervisor(options, MachinesRpc.cluster_parts())
        )

    def _revoke(self, options: argparse.Namespace) -> int:
        digest = None if options.all else hash_secret(Token.parse(options.token).secret)
        self._call_supervisor(options, MachinesRpc.machines())  # raises a helpful error on a single-machine cluster
        self._call_supervisor(options, MachinesRpc.revoke(digest=digest))
        print("all join tokens are revoked" if options.all else "the join token is revoked")
        return 0

    def _recover(self, options: argparse.Namespace) -> int:
        return recover_machine(options, self._load_config(options))

    def _remove(self, options: argparse.Namespace) -> int:
        name, machines = options.name, self._call_supervisor(options, MachinesRpc.machines())
        if machines["own"] == name:
            raise ControlError(f"this is {name}: remove it from another machine")
        clusters = self._open_api_clusters(options)

        def is_listed(machines: MachinesStatus) -> bool:
            return any(row["name"] == name for row in machines["list"])

        # A repeated command may find that only clusters of the API still have the machine.
        if is_listed(machines) or not clusters.list_dependent(machines, name):
            self._call_supervisor(options, MachinesRpc.machine_remove(name=name))
        print(f"{name} is moving its data to the other machines", flush=True)
        self._wait(
            options,
            lambda machines: not is_listed(machines) and not clusters.list_dependent(machines, name),
            lambda machines: clusters.describe_blocked(machines, name),
        )
        print(f"{name} is removed; its data directory is no longer needed")
        machines = self._call_supervisor(options, MachinesRpc.machines())
        clusters.warn_of_missing_copies(machines)
        clusters.warn_of_dependence(describe_uneven_copies(machines))
        return 0

    def _wait(
        self,
        options: argparse.Namespace,
        done: Callable[[MachinesStatus], bool],
        describe_blocked: Callable[[MachinesStatus], str] = lambda _: "",
    ) -> None:
        """Wait for `done` unless the move stays blocked. The cluster continues the move after the command exits."""
        progress_at_s, last_reason = time.monotonic(), ""
        while not done(machines := self._call_supervisor(options, MachinesRpc.machines())):
            reason, now_s = machines.get("held_up", "") or describe_blocked(machines), time.monotonic()
            if not reason:
                progress_at_s = now_s
            elif now_s - progress_at_s > _GIVE_UP_S:
                raise ControlError(f"the move is blocked ({reason}); it resumes automatically once the cause is fixed")
            elif now_s - progress_at_s > _REPORT_BLOCKED_S and reason != last_reason:
                print(f"blocked: {reason}", flush=True)
                last_reason = reason
            time.sleep(_POLL_S)
