"""The `region` commands."""

from __future__ import annotations

import argparse
import json
import time
from collections.abc import Callable

from aurora_mysql.backup.times import format_instant
from aurora_mysql.cluster.commands.machine_coverage import ApiClusters
from aurora_mysql.cluster.commands.status import format_regions
from aurora_mysql.cluster.commands.subcommands import CallSupervisor, add_action
from aurora_mysql.cluster.process.region_reports import FailoverOutcome, RegionsStatus
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.supervisor_rpc import MachinesRpc
from aurora_mysql.cluster.state.config import ClusterConfig

_POLL_S = 0.05
_REQUEST_TIMEOUT_S, _WRITER_WAIT_S = 700.0, 60.0


class RegionCommands:
    """`ask` sends a request to the supervisor."""

    def __init__(self, load_config: Callable[[argparse.Namespace], ClusterConfig], ask: CallSupervisor) -> None:
        self._load_config, self._call_supervisor = load_config, ask

    def add_to(self, command: Callable[..., argparse.ArgumentParser]) -> None:
        region = command("region", None, "List the regions, or move the writer to another one.")
        actions = region.add_subparsers(required=True, metavar="ACTION")
        listing = add_action(actions, "list", "List the regions, with their roles and their lag.", self._list)
        listing.add_argument("--json", action="store_true", help="print JSON")
        switch = add_action(actions, "switch", "Switch over to REGION without data loss.", self._switch)
        switch.add_argument("name", metavar="REGION")
        text = "Fail over to this machine's region after losing the writer's region. Unreplicated commits are lost."
        promote = add_action(actions, "promote", text, self._promote)
        promote.add_argument("--force", action="store_true", help="fail over although the writer is reachable")
        remove = add_action(actions, "remove", "Remove a secondary region, which keeps its data.", self._remove)
        remove.add_argument("name", metavar="REGION")

    def _list(self, options: argparse.Namespace) -> int:
        if (regions := self._call_supervisor(options, MachinesRpc.regions())) is None:
            raise ControlError("this cluster has no second region")
        print(json.dumps(regions, indent=2) if options.json else "\n".join(format_regions(regions)))
        return 0

    def _switch(self, options: argparse.Namespace) -> int:
        self._call_supervisor(options, MachinesRpc.region_switch(region=options.name), timeout_s=_REQUEST_TIMEOUT_S)
        self._wait_for_writer(options, options.name)
        self._warn_of_api_clusters(options, "switch each over with `aws rds switchover-global-cluster`")
        return 0

    def _promote(self, options: argparse.Namespace) -> int:
        request = MachinesRpc.region_promote(force=True) if options.force else MachinesRpc.region_promote()
        outcome = self._call_supervisor(options, request, timeout_s=_REQUEST_TIMEOUT_S)
        print(*_describe_failover(outcome), sep="\n", flush=True)
        self._warn_of_api_clusters(options, "fail each over with `aws rds failover-global-cluster --allow-data-loss`")
        if (regions := self._wait_for_writer(options, outcome["region"])) is not None:
            check = f"/writer?cluster_id={regions['database_id']}&generation={regions['generation']}"
            print(f"the old primary may still accept writes, so make the load balancers check {check}")
        return 0

    def _remove(self, options: argparse.Namespace) -> int:
        self._call_supervisor(options, MachinesRpc.region_remove(region=options.name))
        print(f"region {options.name} is removed, and stays read-only until `aurora-mysql region promote` runs there")
        return 0

    def _wait_for_writer(self, options: argparse.Namespace, region: str) -> RegionsStatus | None:
        deadline_s = time.monotonic() + _WRITER_WAIT_S
        while (regions := self._call_supervisor(options, MachinesRpc.regions())) is not None:
            states = {one["name"]: one["state"] for one in regions["list"]}
            if regions["primary"] == region and states.get(region) == "writing":
                break
            if time.monotonic() > deadline_s:
                raise ControlError(
                    f"region {region} has not begun to write, and does so as soon as it can. If it is lost, run"
                    " `aurora-mysql region promote` in another region"
                )
            time.sleep(_POLL_S)
        print(f"region {region} has the writer", flush=True)
        return regions

    def _warn_of_api_clusters(self, options: argparse.Namespace, advice: str) -> None:
        config = self._load_config(options)
        ApiClusters(config, lambda: self._call_supervisor(options, MachinesRpc.cluster_parts())).warn_of_uncovered(
            advice
        )


def _describe_failover(outcome: FailoverOutcome) -> list[str]:
    region, lsn = outcome["region"], outcome["lsn"]
    if not outcome["time_us"]:
        return [f"region {region} resumes at LSN {lsn} as an independent cluster, with a new id"]
    missed = f", at least {outcome['missed']} records" if outcome["missed"] else ""
    if outcome["level_us"] < outcome["time_us"]:
        missed = " in the last primary; this region keeps its own later commits, which that one never had"
    return [
        f"region {region} resumes at LSN {lsn}, committed {format_instant(outcome['time_us'])}",
        f"lost: whatever was committed after {format_instant(outcome['level_us'])}{missed}",
        "when the old primary returns, it keeps those commits in a snapshot, and follows this region",
    ]
