"""The output of `key show` and `key rotate`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TypedDict

from aurora_mysql.cluster.keys import plan
from aurora_mysql.cluster.keys.rotation import Outcome
from aurora_mysql.cluster.keys.rpc import KeyringStatus, Survey
from aurora_mysql.cluster.state.replaced_keys import ALL_CLUSTERS, HOME_CLUSTER

#: Scripts take the rows with these values of `of` for those of the one selected cluster.
_OWN_VOLUME = ("cluster", "snapshots")
_OTHER_VOLUME = "api"


class KeyRow(TypedDict):
    """One entry of `key show --json`. `machines` is empty in an installation on one machine."""

    root_key: str
    of: str
    keys: list[str]
    usable: bool
    reason: str
    place: str
    machines: list[str]


def list_rows(surveys: Mapping[str, Survey], scope: str) -> list[KeyRow]:
    """Return one row for each keyring that is equal on its machines. Those of the selected cluster come first."""
    selected, rows = HOME_CLUSTER if scope == ALL_CLUSTERS else scope, dict[str, KeyRow]()
    for machine, survey in surveys.items():
        for keyring in survey["keyrings"]:
            is_other = keyring["kind"] in _OWN_VOLUME and keyring["owner"] != selected
            row: KeyRow = {
                "root_key": keyring["root_key"],
                "of": _OTHER_VOLUME if is_other else keyring["kind"],
                # After an interrupted rotation, one zone may still have a key that the newest version lacks.
                "keys": list(dict.fromkeys(wrap["key"] for wrap in keyring["wraps"])),
                "usable": not keyring["reason"],
                "reason": keyring["reason"],
                "place": _describe_place(keyring),
                "machines": [],
            }
            machines = rows.setdefault(repr(row), row)["machines"]
            if machine and machine not in machines:
                machines.append(machine)
    return sorted(rows.values(), key=lambda row: (row["of"] not in _OWN_VOLUME, row["of"] != "cluster", row["place"]))


def format_row(row: KeyRow, machine_count: int) -> str:
    usable = "usable" if row["usable"] else f"not usable: {row['reason']}"
    details = [] if row["of"] in _OWN_VOLUME else [row["place"]]
    if 0 < len(row["machines"]) < machine_count:
        details.append(f"on {', '.join(row['machines'])}")
    suffix = f"  ({' '.join(details)})" if details else ""
    return f"{row['of']:<10} root key {row['root_key']}  {', '.join(row['keys'])}  {usable}{suffix}"


def format_rotation(outcome: Outcome, other_regions: Iterable[str] = ()) -> list[str]:
    """Return the lines that describe a complete rotation."""
    rotation, covered = outcome.rotation, outcome.list_keyrings(is_covered=True)
    new_key = rotation["new"]["key"]
    own = plan.list_own_keyrings(outcome.surveys.values(), rotation["scope"])
    subject = "this cluster" if any(keyring in covered for keyring in own) else "the following"
    kept = sorted({wrap["key"] for keyring in covered for wrap in keyring["wraps"]} - {new_key})
    note = f"; {', '.join(kept)} still does" if rotation["keep_old"] and kept else ""
    count = len({keyring["root_key"] for keyring in covered})
    lines = [f"{new_key} now unlocks {subject}{note} ({count} root keys, no data was written)"]
    lines += [f"verified: {place}" for place in _list_once(map(_describe_place, covered))]
    if len(outcome.surveys) > 1:
        lines.append(f"machines: {', '.join(sorted(outcome.surveys))}")
    lines += _list_once(
        f"not changed: {_describe_place(keyring)} keeps its own key {', '.join(keyring['keys'])}"
        + (f", which is not usable: {keyring['reason']}" if keyring["reason"] else "")
        for keyring in outcome.list_keyrings(is_covered=False)
    )
    foreign = (problem["text"] for survey in outcome.surveys.values() for problem in survey["foreign"])
    lines += _list_once(f"not changed: {text}, which need the key of their time" for text in foreign)
    lines += [f"not changed: region {name}, which may need the old key: rotate it there too" for name in other_regions]
    if rotation["scope"] == ALL_CLUSTERS:
        old_keys = {old["key"] for old in rotation["old"]} - {new_key}
        settings = (item for survey in outcome.surveys.values() for item in survey["settings"].items())
        lines += _list_once(
            f'set {setting} = "{new_key}" in each configuration file; until then, {key} stands for the new key'
            for setting, key in settings
            if key in old_keys
        )
        elsewhere = (
            "exports, clones and copies outside the data directory, and for paths in buckets that are not listed"
        )
    else:
        elsewhere = "the other clusters, including this one's clones, and exports or copies outside this installation"
    return [*lines, f"the old key may still be needed for {elsewhere}"]


def _describe_place(keyring: KeyringStatus) -> str:
    return f"a snapshot in {keyring['place']}" if keyring["kind"] == "snapshots" else keyring["place"]


def _list_once(texts: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(texts))
