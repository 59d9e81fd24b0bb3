"""Build the weight tables of the Unicode collations by measuring WEIGHT_STRING on MySQL, and check them against it."""

from __future__ import annotations

import itertools
import string
import struct
import unicodedata
import zlib
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import astuple, replace
from functools import cache
from typing import Any

import duckdb
import msgpack
import pyarrow as pa

from aurora_mysql.catalog.collations.unicode.collator import Collator, load_collator
from aurora_mysql.catalog.collations.unicode.names import ROOT_TABLES, TABLE_NAMES
from aurora_mysql.catalog.collations.unicode.tables import (
    COMMON_LEVELS,
    PATH,
    Entry,
    Weights,
    WeightTable,
    load_table,
    read_directory,
    split_levels,
)

_SURROGATES = range(0xD800, 0xE000)
_BLOCK = 128
_BLOCKS = ["".join(map(chr, range(at, at + _BLOCK))) for at in range(0, 0x110000, _BLOCK) if at not in _SURROGATES]
_JAMO = range(0x1100, 0x1200)
#: Characters that may follow a Latin or Cyrillic letter in a contraction.
_FOLLOWERS = string.ascii_letters + "žŽ·\u0387" + "".join(map(chr, range(0x300, 0x370)))
_LEADERS = [chr(c) for c in (*range(0x41, 0x250), *range(0x400, 0x500), *range(0x1E00, 0x1F00)) if chr(c).isalpha()]
_KANA = [chr(code) for code in (*range(0x3041, 0x3100), *range(0x31F0, 0x3200), *range(0xFF66, 0xFFA0))]
#: The length and iteration marks, whose weights in Japanese depend on the kana before them.
_KANA_MARKS = "ーｰゝゞヽヾ"
#: The tables that only character sets without supplementary characters have. They are variants of general_ci.
_BMP_TABLES = ("tolower_ci", "general_mysql500_ci")
_BATCH_CHARS = 100_000
#: Beyond these limits, differences must have another cause than contractions.
_MAX_CONTRACTION_CHARS, _MAX_NEW_CONTRACTIONS = 6, 1000


class Oracle:
    """Asks a MySQL server for weight strings."""

    def __init__(self, cursor: Any) -> None:
        self._cursor = cursor

    def weigh(self, name: str, texts: Sequence[str]) -> list[bytes]:
        found: list[bytes] = []
        size = max(1, min(2000, _BATCH_CHARS // max(map(len, texts), default=1)))
        charset = "utf8mb3" if name in _BMP_TABLES else "utf8mb4"
        for at in range(0, len(texts), size):
            self._cursor.execute(
                f"SELECT WEIGHT_STRING(CONVERT(UNHEX(h) USING {charset}) COLLATE {charset}_{name}) "
                "FROM JSON_TABLE(%s, '$[*]' COLUMNS (n FOR ORDINALITY, h MEDIUMTEXT PATH '$')) t",
                ["[" + ",".join(f'"{text.encode().hex()}"' for text in texts[at : at + size]) + "]"],
            )
            found += [weights for (weights,) in self._cursor.fetchall()]
        return list(map(_tidy_fourth_level, found)) if name.endswith("_ks") else found

    def find_differences(self, name: str, collator: Collator, texts: Sequence[str]) -> list[str]:
        """Return the texts that MySQL and `collator` weigh differently."""
        pairs = zip(texts, self.weigh(name, texts), strict=True)
        return [text for text, weights in pairs if collator.weight_string(text) != weights]


def _unpack(weights: bytes) -> list[int]:
    return list(struct.unpack(f">{len(weights) // 2}H", weights))


def _tidy_fourth_level(weight_string: bytes) -> bytes:
    """Remove the extra separators that MySQL writes for a mark after a kana without a fourth weight (U+31F0)."""
    weights = _unpack(weight_string)
    separators = [at for at, weight in enumerate(weights) if not weight]
    if len(separators) >= COMMON_LEVELS:
        end = separators[COMMON_LEVELS - 1]
        fourth = list(filter(None, weights[end:]))
        weights[end:] = [0, *fourth] if fourth else []
    return struct.pack(f">{len(weights)}H", *weights)


def _weigh_levels(oracle: Oracle, name: str, texts: Sequence[str], levels: int) -> list[list[int]]:
    """Return the weights of each text, with the zero before an empty fourth level, which MySQL omits."""
    found = map(_unpack, oracle.weigh(name, texts))
    return [weights + [0] * (levels - 1 - weights.count(0)) for weights in found]


def _list_blocks(name: str) -> list[str]:
    return [block for block in _BLOCKS if block[0] <= "\uffff"] if name in _BMP_TABLES else _BLOCKS


def _choose_base(name: str) -> str | None:
    if name in ROOT_TABLES or name.endswith("_ks"):  # a base must have as many levels
        return None
    if name in _BMP_TABLES:
        return "general_ci"
    return name[name.index("0900") :] if "0900" in name else "unicode_ci"


def _deltas(numbers: Sequence[int]) -> list[int]:
    return [after - before for before, after in itertools.pairwise([0, *numbers])]


def _encode_runs(characters: dict[int, list[int]], levels: int) -> dict[str, list[int]]:
    """Merge neighbours whose weights are the same, or whose last primary weight counts up."""
    starts: list[int] = []
    runs: dict[str, list[int]] = {"counts": [], "steps": [], "lengths": [], "weights": []}
    counts, steps, previous = runs["counts"], runs["steps"], [-1]
    for code, weights in sorted(characters.items()):
        last, following = (weights.index(0) if levels > 1 else len(weights)) - 1, None
        if starts and code == starts[-1] + counts[-1]:
            if weights == previous:
                following = 0
            elif last >= 0 and previous == [*weights[:last], weights[last] - 1, *weights[last + 1 :]]:
                following = 1
        if following is not None and (counts[-1] == 1 or steps[-1] == following):
            counts[-1], steps[-1] = counts[-1] + 1, following
        else:
            starts.append(code)
            counts.append(1)
            steps.append(0)
            runs["lengths"].append(len(weights))
            runs["weights"] += weights
        previous = weights
    return {"starts": _deltas(starts), **runs}


@cache
def _fold_in_duckdb() -> dict[int, str]:
    """Return what DuckDB's case- and accent-insensitive collation makes of each character of the first two planes."""
    codes = [code for code in range(0x20000) if code not in _SURROGATES]
    connection = duckdb.connect()
    connection.register("characters", pa.table({"c": list(map(chr, codes))}))
    folded = connection.execute("SELECT lower(strip_accents(c)) FROM characters").fetchall()
    return {code: text if code else "\0" for code, (text,) in zip(codes, folded, strict=True)}


def _choose_spellings(table: WeightTable) -> dict[int, int]:
    """Choose a character for each primary weight: ASCII, or else the one that DuckDB folds most of its peers to."""
    folded, peers = _fold_in_duckdb(), dict[int, list[int]]()
    # DuckDB composes jamo into syllables, which is wrong where the collation tells the two apart.
    splits_hangul = table.get_weights(0xAC00)[0][:1] == table.get_weights(_JAMO.start)[0]
    for code in folded:
        (primary,) = table.get_weights(code)
        if len(primary) == 1 and (splits_hangul or code not in _JAMO):
            peers.setdefault(primary[0], []).append(code)
    spellings = {}
    for weight, codes in peers.items():
        votes = Counter(folded[code] for code in codes)
        stable = [code for code in codes if folded[code] == chr(code) and (code == 0xFFFD or weight != 0xFFFD)]
        if stable:
            spellings[weight] = min(stable, key=lambda code: (code > 127, -votes[chr(code)], code))
    return spellings


def _has_plain_ascii(table: WeightTable) -> bool:
    weights: dict[str, Weights] = {char: table.get_weights(ord(char))[:COMMON_LEVELS] for char in string.printable}
    folded = {char: char if table.levels >= COMMON_LEVELS else char.lower() for char in weights}
    return (
        not any(map(str.isascii, table.contractions))
        and all(len(level) == 1 for found in weights.values() for level in found)
        and all(weights[char] == weights[folded[char]] for char in weights)
        and len(set(weights.values())) == len(set(folded.values()))
    )


@cache
def _list_common_candidates() -> list[list[str]]:
    """Return groups of strings that may be contractions in any collation."""
    groups = [[first + second for second in _FOLLOWERS] for first in (*_LEADERS, *_FOLLOWERS)]
    letters = string.ascii_letters
    groups += [[a + b + c for b in letters for c in letters] for a in letters]
    for block in _BLOCKS[: 0x20000 // _BLOCK]:
        decomposed = {unicodedata.normalize("NFD", char) for char in block if not "\uac00" <= char <= "\ud7a3"}
        orders = {text[0] + "".join(marks) for text in decomposed for marks in itertools.permutations(text[1:])}
        groups.append(sorted(text for text in orders if len(text) > 1))
    groups += [[kana + mark for mark in _KANA_MARKS] for kana in _KANA]
    groups.append(["\u0fb2\u0f71\u0f80", "\u0fb3\u0f71\u0f80"])
    return [group for group in groups if group]


def list_candidates(blocks: Iterable[str]) -> list[list[str]]:
    """Return groups of strings that may be contractions, including all pairs within the alphabetic `blocks`."""
    groups = list(_list_common_candidates())
    for block in blocks:
        if "\u0580" <= block[0] < "\u1e00" or "\ua980" <= block[0] < "\uab00" or 0x11000 <= ord(block[0]) < 0x11800:
            assigned = [char for char in block if unicodedata.category(char) != "Cn"]
            groups += [[first + second for second in assigned] for first in assigned]
    return groups


def _extend(contractions: Iterable[str]) -> Iterator[list[str]]:
    for text in contractions:
        start = ord(text[-1]) // _BLOCK * _BLOCK
        yield [text + char for char in sorted({*_FOLLOWERS, *map(chr, range(start, start + _BLOCK))})]


def _find_wrong(oracle: Oracle, name: str, collator: Collator, groups: Iterable[list[str]]) -> list[str]:
    """Return the strings that are weighed wrongly. Each group is first tried as a whole."""
    if name in _BMP_TABLES:
        groups = ([text for text in group if max(text) <= "\uffff"] for group in groups)
    joined = {" ".join(group): group for group in groups if group}
    suspects = oracle.find_differences(name, collator, list(joined))
    return oracle.find_differences(name, collator, sorted({text for whole in suspects for text in joined[whole]}))


def _measure(oracle: Oracle, name: str, tables: dict[str, WeightTable]) -> Entry:
    levels = 4 if name.endswith("_ks") else 3 if name.endswith("_as_cs") else 2 if name.endswith("_as_ci") else 1
    base_name = _choose_base(name)
    base = None if base_name is None else tables[base_name]
    blocks = _list_blocks(name)
    if base_name is not None:
        both = zip(blocks, _weigh_blocks(oracle, base_name), oracle.weigh(name, blocks), strict=False)
        blocks = [block for block, one, other in both if one != other]
    text = "".join(blocks)
    characters = dict(zip(map(ord, text), _weigh_levels(oracle, name, text, levels), strict=True))
    if base is None:
        characters |= dict.fromkeys(_SURROGATES, characters[0xFFFD])
    else:
        characters = {c: found for c, found in characters.items() if split_levels(found, levels) != base.get_weights(c)}
    contractions: dict[str, list[int]] = {}
    content: dict[str, Any] = _encode_runs(characters, levels)
    content |= {"contractions": contractions, "spelled_weights": [], "spellings": []}

    def build() -> tuple[Entry, WeightTable]:
        entry = Entry(base_name, levels, False, zlib.compress(msgpack.packb(content), 9))
        return entry, WeightTable(entry, base)

    groups = list_candidates(blocks) + ([list(base.contractions)] if base and base.contractions else [])
    while wrong := _find_wrong(oracle, name, Collator(build()[1], pads=False, has_plain_ascii=False), groups):
        length = min(map(len, wrong))
        shortest = [text for text in wrong if len(text) == length]
        assert (
            length <= _MAX_CONTRACTION_CHARS
            and len(shortest) <= _MAX_NEW_CONTRACTIONS
            and contractions.keys().isdisjoint(shortest)
        ), f"contractions don't explain the weights of {name}"
        contractions.update(zip(shortest, _weigh_levels(oracle, name, shortest, levels), strict=True))
        # A new contraction can also change strings that were right before.
        groups = [wrong, *_extend(contractions)]
    if levels == 1:
        chosen = _choose_spellings(build()[1])
        inherited = {} if base is None else {w: c for w in range(0x10000) if (c := base.get_spelling(w)) is not None}
        changed = sorted(w for w in chosen.keys() | inherited.keys() if chosen.get(w) != inherited.get(w))
        content |= {"spelled_weights": _deltas(changed), "spellings": _deltas([chosen.get(w, -1) for w in changed])}
    entry, tables[name] = build()
    return replace(entry, has_plain_ascii=_has_plain_ascii(tables[name]))


@cache
def _weigh_blocks(oracle: Oracle, name: str) -> list[bytes]:
    return oracle.weigh(name, _BLOCKS)


def write_tables(oracle: Oracle) -> Iterator[str]:
    """Add the tables that the file lacks, because the others must not change. Yield a line of progress for each."""
    entries = dict(read_directory())
    tables = {name: load_table(name) for name in entries}
    for name in dict.fromkeys([*ROOT_TABLES, *TABLE_NAMES.values()]):
        if name in entries:
            continue
        entries[name] = entry = _measure(oracle, name, tables)
        PATH.write_bytes(msgpack.packb({name: astuple(entry) for name, entry in entries.items()}))
        yield f"{name}: {len(entry.content)} bytes, {len(tables[name].contractions)} contractions"


def check_tables(oracle: Oracle, names: Sequence[str]) -> Iterator[tuple[str, list[str]]]:
    """Yield each table's name with the strings that it weighs unlike MySQL, among all code points and contractions."""
    for name in names or read_directory():
        collator = load_collator(name)
        contractions = list(collator.table.contractions)
        wrong = oracle.find_differences(name, collator, _list_blocks(name) + contractions)
        yield name, wrong + _find_wrong(oracle, name, collator, [*_list_common_candidates(), *_extend(contractions)])
