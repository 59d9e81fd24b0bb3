"""Bring the rules of security groups to the processes that accept clients."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial

from aurora_mysql.cluster.process.instance_rpc import SettingsRpc
from aurora_mysql.cluster.process.status import try_call_process
from aurora_mysql.cluster.state.data_dir import ROUTER, DataDir
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.cluster.state.security_groups import API_RULES, FILE_RULES, RuleSettings
from aurora_mysql.network.firewall import Firewall, Rule

_RELOAD_TIMEOUT_S = 2.0


def follow_security_groups(managed: ManagedSettings, firewall: Firewall) -> None:
    """Keep `firewall` equal to the stored rules. Raises ConfigError if they are damaged, rather than allow everyone."""

    def apply(source: str, settings: RuleSettings | None) -> None:
        firewall.set_rules(source, None if settings is None else settings["rules"])

    for source in (API_RULES, FILE_RULES):
        managed.watch(source, partial(apply, source))


def store_file_rules(directory: DataDir, rules: Sequence[Rule] | None) -> None:
    """Store the configuration file's rules. Like the rest of the configuration, they are not encrypted."""
    ManagedSettings(directory, None).write(FILE_RULES, None if rules is None else {"rules": rules})


async def reload_rules(directory: DataDir) -> list[str]:
    """Make the running instances and the router read the rules. Return the names of those that did not confirm it."""
    names = [name for name in (ROUTER, *(spec.id for spec in directory.load().members)) if directory.find_process(name)]
    request = SettingsRpc.reload_settings()
    answers = await asyncio.gather(*(try_call_process(directory, name, request, _RELOAD_TIMEOUT_S) for name in names))
    return [name for name, answer in zip(names, answers, strict=True) if not answer]
