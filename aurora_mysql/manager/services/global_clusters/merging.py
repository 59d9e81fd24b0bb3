"""Merge two regions' tables of global clusters, so that all copies converge in any order. This module does no I/O."""

from __future__ import annotations

import copy
from collections.abc import Mapping

from aurora_mysql.manager.services.rds.names import add_suffix
from aurora_mysql.manager.tables.global_clusters import GlobalMember, GlobalRecord, is_removed, mark_removed

#: Deleted global clusters and removed members stay in the table, for the regions that have yet to learn of them.
#: With these limits, the table fits into one control message.
MAX_DELETED, MAX_REMOVED = 40, 12

#: By resource id.
type Table = dict[str, GlobalRecord]


def list_members(record: GlobalRecord) -> dict[str, GlobalMember]:
    """Return the members that are not removed, oldest first."""
    ordered = sorted(record["members"].items(), key=lambda item: (item[1]["joined_s"], item[0]))
    return {resource_id: member for resource_id, member in ordered if not is_removed(member)}


def list_existing(table: Mapping[str, GlobalRecord]) -> Table:
    """Return the global clusters, oldest first. One stays if a region has added a member during its deletion."""
    ordered = sorted(table.items(), key=lambda item: (item[1]["created_s"], item[0]))
    return {key: record for key, record in ordered if not record["settings"]["deleted_s"] or list_members(record)}


def merge_tables(own: Mapping[str, GlobalRecord], other: Mapping[str, GlobalRecord]) -> Table:
    """Return a new table with the newer of each part."""
    table = copy.deepcopy(dict(own))
    for key, record in copy.deepcopy(dict(other)).items():
        _merge_record(table.setdefault(key, record), record)
    for record in table.values():
        _remove_strangers(record)
    _separate_names(table)
    return _prune(table)


def _merge_record(record: GlobalRecord, other: GlobalRecord) -> None:
    both = record["settings"], other["settings"]
    record["settings"] = max(both, key=lambda settings: (settings["version"], settings["author"], settings["name"]))
    for resource_id, theirs in other["members"].items():
        ours = record["members"].get(resource_id, theirs)
        newer = max(ours, theirs, key=lambda member: member["version"])
        removals, removed_s = max((one["removals"], one["removed_s"]) for one in (ours, theirs))
        record["members"][resource_id] = {**newer, "removals": removals, "removed_s": removed_s}


def _remove_strangers(record: GlobalRecord) -> None:
    """If two regions have each added a first member, the later one leaves, and keeps its data."""
    members = list(list_members(record).values())
    for member in members:
        if member["origin"] != members[0]["origin"]:
            mark_removed(member, member["joined_s"])


def _separate_names(table: Table) -> None:
    """If two regions have given out the same name, the later global cluster gets a suffix."""
    taken = set()
    for key, record in list_existing(table).items():
        if (settings := record["settings"])["name"] in taken:
            settings["name"] = add_suffix(settings["name"], f"-{key[-8:].lower()}")
            settings["version"] += 1
        taken.add(settings["name"])


def _prune(table: Table) -> Table:
    for record in table.values():
        removed = sorted((one["removed_s"], key) for key, one in record["members"].items() if is_removed(one))
        for _, key in removed[:-MAX_REMOVED]:
            del record["members"][key]
    deleted = sorted((table[key]["settings"]["deleted_s"], key) for key in table.keys() - list_existing(table).keys())
    for _, key in deleted[:-MAX_DELETED]:
        del table[key]
    return table
