"""The managed settings with the values of a cluster's parameter groups."""

from __future__ import annotations

from typing import TypedDict

from aurora_mysql.cluster.state.managed_settings import SettingsName

#: The value of a system variable, as JSON stores it.
ParameterValue = bool | int | float | str


class ParameterEntry(TypedDict, total=False):
    """These are the parameters of a cluster, or of one instance."""

    values: dict[str, ParameterValue]
    #: The variables whose last change waits for a restart.
    deferred: list[str]
    #: The text of the values that are results of formulas. Only copies of the cluster use it.
    formulas: dict[str, str]
    #: False for an instance that has an entry only because of its own results of formulas.
    has_own_group: bool


class ParameterSettings(TypedDict, total=False):
    """An entry in `instances`, which is by instance id, replaces the entry `cluster` for that instance."""

    cluster: ParameterEntry
    instances: dict[str, ParameterEntry]
    forwards_writes: bool


PARAMETERS = SettingsName[ParameterSettings]("parameters")
