"""Functions that search and compare strings, and those that report collations."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import (
    collation_key,
    fold_characters,
    is_case_sensitive,
    is_language_collation,
)
from aurora_mysql.catalog.collations.sort_keys import text_sort_key
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.functions.parameters import CASE_SENSITIVE, INT, STRING, Parameter
from aurora_mysql.sql.functions.registry import (
    ALL,
    FIRST,
    SAME_STRING,
    UNLIMITED,
    Conversion,
    builtin,
    declare,
    special,
    string_like,
    unbounded_length,
)
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import (
    CONNECTION_COLLATION,
    collation_of,
    is_implicit_collation,
)
from aurora_mysql.sql.type_rules.column_rules import Nullable, ResultCharset
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.udf.registry import udf

#: LOCATE compares a longer substring letter by letter, because the search for expansions is quadratic.
_MAX_EXPANDED_CHARS = 256
#: LOCATE's start position. An explicit 0 finds nothing, but the UDF takes 0 for an omitted argument.
LOCATE_START = Parameter("BIGINT")


@builtin(
    "locate",
    args=(STRING, STRING, LOCATE_START, CASE_SENSITIVE),
    returns=types.INT,
    compares=slice(1, 2),
    bytewise=slice(1, 2),
    syntax={exp.StrPosition: ("substr", "this")},
    nullable=Nullable.IF_ANY,
    display_width=11,
    converts=Conversion(FIRST, to=1),
)
def locate(needle: str, haystack: str, start: int = 0, case_sensitive: bool = True) -> int:
    """Return the 1-based position of `needle` at or after `start` (0 if the call has none), or 0 if it is absent.

    As in MySQL, a substring that compares equal but has a different length in bytes ('u' and 'ü') does not match.
    """
    return _locate_in(needle, haystack, start, "binary" if case_sensitive else CONNECTION_COLLATION)


@udf("my_locate_in", ["VARCHAR", "VARCHAR", "BIGINT", "VARCHAR"], "BIGINT")
def _locate_in(needle: str, haystack: str, start: int, collation: str) -> int:
    start = start or 1
    if not 1 <= start <= len(haystack) + 1:
        return 0
    folded_haystack, folded_needle = fold_characters(haystack, collation), fold_characters(needle, collation)
    match = folded_haystack.find(folded_needle, start - 1)
    while match >= 0 and not _is_found(needle, haystack[match : match + len(needle)], collation):
        match = folded_haystack.find(folded_needle, match + 1)
    if is_implicit_collation(collation) and not (needle.isascii() and haystack.isascii()):
        earlier = range(start - 1, len(haystack) if match < 0 else match)
        match = next(_find_expansions(needle, haystack, earlier, collation), match)
    return match + 1


def _find_expansions(needle: str, haystack: str, positions: range, collation: str) -> Iterator[int]:
    """Yield the positions of equal substrings that have as many bytes but other letters, such as 'ß' for 'ss'."""
    keys = {character: collation_key(character, collation) for character in {*needle, *haystack}}
    if len(needle) > _MAX_EXPANDED_CHARS or all(len(key) <= 1 for key in keys.values()):
        return
    wanted, size_bytes = collation_key(needle, collation), len(needle.encode())
    for position in positions if wanted in collation_key(haystack, collation) else ():
        if wanted.startswith(keys[haystack[position]]):
            candidate = haystack[position : position + size_bytes].encode()[:size_bytes].decode(errors="ignore")
            if len(candidate.encode()) == size_bytes and collation_key(candidate, collation) == wanted:
                yield position


def _is_found(needle: str, candidate: str, collation: str) -> bool:
    """Return True if LOCATE accepts a substring that LIKE would. Only LOCATE can tell hiragana from katakana."""
    if len(candidate.encode()) != len(needle.encode()):
        return False
    return not collation.endswith("_ks") or collation_key(candidate, collation) == collation_key(needle, collation)


def find_search_collation(settings: SessionSettings, args: Sequence[Typed]) -> str:
    """Return the collation in which the first two arguments are compared."""
    if any(arg.type.kind == "binary" for arg in args[:2]):
        return "binary"
    return collation_of(args[0], args[1]) or settings.collation_connection


def find_locate_collation(settings: SessionSettings, args: Sequence[Typed]) -> str:
    """Return the collation of LOCATE, which is that of the searched string."""
    t = args[1].type
    return "binary" if t.kind == "binary" else t.collation or settings.collation_connection


def is_sensitive_language(collation: str) -> bool:
    """Return True for a language's case-sensitive collation, in which other bytes may be equal, as two kana are."""
    return is_case_sensitive(collation) and is_language_collation(collation)


declare(
    "instr",
    args=(STRING, STRING),
    returns=types.INT,
    compares=FIRST,
    bytewise=FIRST,
    nullable=Nullable.IF_ANY,
    display_width=11,
    converts=Conversion(slice(1, 2), to=0),
)


@builtin(
    "find_in_set",
    args=(STRING, STRING, CASE_SENSITIVE),
    returns=types.INT,
    compares=ALL,
    bytewise=ALL,
    nullable=Nullable.IF_ANY,
    display_width=3,
)
def find_in_set(needle: str, members: str, case_sensitive: bool) -> int:
    return _find_in_set_in(needle, members, "binary" if case_sensitive else CONNECTION_COLLATION)


@udf("my_find_in_set_in", ["VARCHAR", "VARCHAR", "VARCHAR"], "BIGINT")
def _find_in_set_in(needle: str, members: str, collation: str) -> int:
    if not members or "," in needle:
        return 0
    # The comma after each string makes trailing spaces count, as they do here in every collation.
    key, keys = collation_key(f"{needle},", collation), (collation_key(f"{m},", collation) for m in members.split(","))
    return next((position for position, other in enumerate(keys, 1) if other == key), 0)


def find_set_definition(e: Typed) -> str | None:
    """Return the members of a stored SET column, among which FIND_IN_SET counts. A merged view gives a plain string."""
    declared, origin = e.type.declared, e.origin
    is_stored = origin is not None and (origin.column is not None or origin.relation.materialized)
    return ",".join(declared.values) if is_stored and declared is not None and declared.name == "set" else None


@udf("my_find_set_member", ["VARCHAR", "VARCHAR", "VARCHAR"], "BIGINT")
def _find_set_member(needle: str, value: str, definition: str) -> int:
    """Return the position of `needle` in a SET column's `definition` if `value` contains that member, else 0.

    As in MySQL, the case of ASCII letters is ignored whatever the collation. An exact match takes precedence.
    """
    members = definition.split(",")
    if needle not in members:
        folded = needle.encode().lower()
        needle = next((member for member in members if member.encode().lower() == folded), "")
    return members.index(needle) + 1 if needle and needle in value.split(",") else 0


declare(
    "field",
    arity=(2, UNLIMITED),
    returns=types.INT,
    nullable=Nullable.NEVER,
    display_width=3,
    converts=Conversion(slice(1, None), to=0),
)


@udf("my_field_in", None, "BIGINT", nulls=True)
def _field_in(*values: str | None) -> int:
    """Evaluate FIELD over strings. The first value is their collation."""
    needle, *candidates = (None if value is None else collation_key(value, values[0]) for value in values[1:])
    return candidates.index(needle) + 1 if needle is not None and needle in candidates else 0


@udf("my_field", None, "BIGINT", nulls=True)
def _field(*values: str | float | None) -> int:
    needle, *candidates = (collation_key(v, CONNECTION_COLLATION) if isinstance(v, str) else v for v in values)
    return candidates.index(needle) + 1 if needle is not None and needle in candidates else 0


@builtin(
    "elt",
    args=(INT,),
    rest=(STRING,),
    min_args=2,
    returns=string_like(slice(1, None)),
    joins=slice(1, None),
    bytewise=slice(1, None),
    handles_null=True,
    max_length=lambda args: max(args.chars[1:]),
    combines=slice(1, None),
    is_lazy=True,
)
def elt(position: int | None, *values: str | None) -> str | None:
    return values[position - 1] if position is not None and 1 <= position <= len(values) else None


@builtin(
    "strcmp",
    args=(STRING, STRING, CASE_SENSITIVE),
    returns=types.INT,
    compares=ALL,
    nullable=Nullable.IF_ANY,
    display_width=2,
    combines=ALL,
)
def strcmp(left: str, right: str, case_sensitive: bool) -> int:
    key: Callable[[str], Any] = str if case_sensitive else partial(text_sort_key, collation=CONNECTION_COLLATION)
    x, y = key(left), key(right)
    return int(x > y) - int(x < y)


_SOUNDEX_CODES = dict(zip("ABCDEFGHIJKLMNOPQRSTUVWXYZ", "01230120022455012623010202", strict=True))


@builtin(
    "soundex",
    args=(STRING,),
    returns=SAME_STRING,
    syntax={exp.Soundex: ("this",)},
    nullable=Nullable.IN_STRICT_MODE,
    charset=ResultCharset.FIRST,
    max_length=lambda args: max(args.chars[0], 4),
)
def soundex(value: str) -> str:
    letters = [character for character in value.upper() if character.isalpha()]
    if not letters:
        return ""
    result, previous = letters[0], _SOUNDEX_CODES.get(letters[0], "0")
    for letter in letters[1:]:
        code = _SOUNDEX_CODES.get(letter, "0")
        # Unlike in other databases, a vowel doesn't separate equal codes.
        if code not in ("0", previous):
            result += code
            previous = code
    return result.ljust(4, "0")


# `core/native/src/inverted/` parses the search string of MATCH and ranks the rows, for both executors.
special("match", syntax={exp.MatchAgainst: ("expressions",)})
special("weight_string", syntax={exp.WeightString: ("this",)}, max_length=unbounded_length, may_be_long=True)


for _name in ("charset", "collation"):
    declare(
        _name,
        arity=1,
        returns=types.STRING,
        max_length=64,
        charset=ResultCharset.SYSTEM,
        is_keyword=True,
        inspects_string=True,
    )
declare("coercibility", arity=1, returns=types.INT, nullable=Nullable.NEVER, display_width=10)
