"""Known differences from MySQL 8.0: the catalogue of their names, and the lists that tie them to statements.

`tests/golden/known_differences.toml` describes each name. A ``.known`` file beside a file of recorded answers says
which statements differ, in which aspect, and what we answer there:

    computed-column-metadata length=1020: 3 7-12
    negative-zero rows=#3fa01c: 30

Statements count from 1. The values of column fields are given by position where a result has several columns, and
rows by a digest. A statement passes only if its differences are exactly those listed, so a new, a changed and a fixed
difference all fail. ``scripts/compare --refresh`` rewrites the lists.
"""

from __future__ import annotations

import hashlib
import itertools
import json
import os
import re
import tomllib
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher
from functools import cache
from pathlib import Path

from tests.rig.differences import COLUMN_FIELDS, Difference

CATALOGUE = Path(__file__).parents[1] / "golden" / "known_differences.toml"
#: Stands for a name that a person has yet to choose. It is not in the catalogue, so the statement fails.
UNNAMED = "unnamed"
_DEPRECATIONS = frozenset(("1287", "1681", "3090", "3135", "3719", "3720", "3778", "4095", "4096"))
_LINE = re.compile(r"(\S+) ([^=]+)=(.*): ([\d -]+)")


@dataclass(frozen=True, slots=True)
class Entry:
    """One known difference of a statement: its name, and our answer in that aspect."""

    name: str
    ours: str


#: The known differences of one statement, by aspect.
Entries = Mapping[str, Entry]


@cache
def catalogue() -> dict[str, str]:
    """Return the description of every name."""
    return tomllib.loads(CATALOGUE.read_text())


def summarise(found: Iterable[Difference]) -> dict[str, str]:
    """Return our answer in each aspect that differs, in the short form of a list."""
    values: dict[str, list[str]] = defaultdict(list)
    for difference in found:
        position = f"[{difference.column + 1}]" if difference.column else ""
        values[_aspect(difference)].append(position + _short_value(difference))
    return {aspect: "".join(parts) for aspect, parts in values.items()}


def _aspect(difference: Difference) -> str:
    return f"warning {difference.place}" if difference.what == "warning" else difference.what


def _short_value(difference: Difference) -> str:
    if difference.what not in ("rows", "order"):
        return str(difference.ours)
    rows = [json.dumps(row) for row in difference.ours]
    text = "\n".join(sorted(rows) if difference.what == "rows" else rows)
    return "#" + hashlib.sha256(text.encode()).hexdigest()[:6]


def problems(found: Sequence[Difference], known: Entries) -> list[str]:
    """Describe how the differences `found` in a statement's answer depart from those that are `known`."""
    now = summarise(found)
    # The number of a warning's repetitions follows DuckDB's plan, which differs for a scan of the runs.
    optional = ("warning-repetitions",) if os.environ.get("AURORA_MYSQL_TEST_WITHOUT_COPIES") else ()
    gone = {aspect: entry for aspect, entry in known.items() if aspect not in now and entry.name not in optional}
    lines = [f"{aspect} no longer differs ({entry.name})" for aspect, entry in gone.items()]
    for difference in found:
        entry = known.get(_aspect(difference))
        if entry is None:
            lines.append(str(difference))
        elif entry.ours != now[_aspect(difference)]:
            lines.append(f"{difference} (listed as {entry.name} with {entry.ours})")
        elif entry.name not in catalogue():
            lines.append(f"{difference} ({entry.name} is not in {CATALOGUE.name})")
    return lines


def update_entries(found: Sequence[Difference], known: Entries) -> dict[str, Entry]:
    """Return the entries for the differences `found`.

    An entry that is still exact keeps its name. Column metadata and warnings get a name by their aspect. Any other new
    or changed difference is :data:`UNNAMED`, so that no wrong result is accepted unseen.
    """
    entries = {}
    for aspect, ours in summarise(found).items():
        before = known.get(aspect)
        if before is not None and before.ours == ours:
            entries[aspect] = before
        else:
            entries[aspect] = Entry(_default_name([d for d in found if _aspect(d) == aspect]), ours)
    return entries


def _default_name(found: Sequence[Difference]) -> str:
    first = found[0]
    if first.what == "warning":
        if first.place in _DEPRECATIONS and not first.ours:
            return "deprecation-warnings"
        if first.ours and first.reference:
            return "warning-repetitions"
        return "extra-warnings" if first.ours else "missing-warnings"
    if first.what in COLUMN_FIELDS and first.what != "name":
        return "computed-column-metadata" if all(d.computed for d in found) else "table-column-metadata"
    return UNNAMED


def load(path: Path) -> dict[int, dict[str, Entry]]:
    """Return the entries of a list by statement number. A missing file lists nothing."""
    known: dict[int, dict[str, Entry]] = defaultdict(dict)
    for line in path.read_text().splitlines() if path.exists() else ():
        parts = _LINE.fullmatch(line)
        if parts is None:
            raise ValueError(f"{path}: not a known difference: {line}")
        name, aspect, ours, numbers = parts.groups()
        for number in parse_ranges(numbers):
            known[number][aspect] = Entry(name, ours)
    return dict(known)


def save(path: Path, known: Mapping[int, Entries]) -> None:
    """Write a list, or remove its file if it is empty."""
    numbers: dict[str, list[int]] = defaultdict(list)
    for number, entries in known.items():
        for aspect, entry in entries.items():
            numbers[f"{entry.name} {aspect}={entry.ours}"].append(number)
    if numbers:
        path.write_text("".join(f"{key}: {format_ranges(found)}\n" for key, found in sorted(numbers.items())))
    else:
        path.unlink(missing_ok=True)


def refresh(path: Path, found: Mapping[int, tuple[str, Sequence[Difference]]]) -> int:
    """Rewrite a list from the text and the differences of every statement, and print what changes.

    Return the number of entries whose name is not in the catalogue.
    """
    before = load(path)
    after = {number: update_entries(differences, before.get(number, {})) for number, (_, differences) in found.items()}
    save(path, after)
    unnamed = 0
    for number, (sql, differences) in found.items():
        unnamed += sum(entry.name not in catalogue() for entry in after[number].values())
        if lines := problems(differences, before.get(number, {})):
            names = sorted({entry.name for entry in after[number].values()}) or ["nothing"]
            print(f"{path.parent.name}/{path.name}:{number}: {sql}", *lines, f"now: {', '.join(names)}", sep="\n    ")
    return unnamed


def renumber(path: Path, before: Sequence[str], after: Sequence[str]) -> None:
    """Move the entries of a list along with their statements, when these change from `before` to `after`."""
    blocks = SequenceMatcher(None, before, after, autojunk=False).get_matching_blocks()
    moved = {old + i + 1: new + i + 1 for old, new, size in blocks for i in range(size)}
    save(path, {moved[number]: entries for number, entries in load(path).items() if number in moved})


def format_ranges(numbers: Iterable[int]) -> str:
    """Return numbers in the form ``1-3 7``."""
    runs = itertools.groupby(enumerate(sorted(numbers)), lambda pair: pair[1] - pair[0])
    spans = ([number for _, number in run] for _, run in runs)
    return " ".join(str(span[0]) if len(span) == 1 else f"{span[0]}-{span[-1]}" for span in spans)


def parse_ranges(text: str) -> list[int]:
    bounds = (span.split("-") for span in text.split())
    return [number for span in bounds for number in range(int(span[0]), int(span[-1]) + 1)]
