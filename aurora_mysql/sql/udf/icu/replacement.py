"""Translate the replacement text of REGEXP_REPLACE to a template of the `regex` package."""

from __future__ import annotations

import re
import sys

import regex

from aurora_mysql.errors import ER, mysql_error

_SPECIAL = re.compile(
    r"\\(?:u(?P<short>[0-9A-Fa-f]{4})|U(?P<long>[0-9A-Fa-f]{8})|(?P<literal>.?))"
    r"|\$(?:(?P<digits>[0-9]+)|\{(?P<name>[A-Za-z0-9]*)\})?",
    re.DOTALL,
)
_REFERENCE = re.compile(r"\\(?:\\|g<(\w+)>|([1-9]))")


def translate_replacement(replacement: str, pattern: regex.Pattern[str]) -> str:
    """Return the template for `replacement`, in which `$1` and `${name}` are groups and a backslash quotes a character.

    Raises:
        MySQLError: 3686 or 3887 for a group that `pattern` doesn't have.
    """

    def translate(special: re.Match[str]) -> str:
        if special["digits"]:
            return _numbered_group(special["digits"], pattern.groups)
        if special[0].startswith("$"):
            if special["name"] not in pattern.groupindex:
                raise mysql_error(ER.REGEXP_INVALID_CAPTURE_GROUP_NAME)
            return f"\\g<{special['name']}>"
        code = special["short"] or special["long"]
        character = chr(min(int(code, 16), sys.maxunicode)) if code else special["literal"]
        return character.replace("\\", "\\\\")

    # Two escapes may form a surrogate pair. Half of one is no character.
    return _SPECIAL.sub(translate, replacement).encode("utf-16-le", "surrogatepass").decode("utf-16-le", "ignore")


def list_inserted_groups(template: str) -> list[int | str]:
    """Return the number or name of each group that a template inserts."""
    references = (named or numbered for named, numbered in _REFERENCE.findall(template))
    return [int(group) if group.isdigit() else group for group in references if group]


def count_literal_characters(template: str) -> int:
    """Return the length of what a template inserts besides its groups."""
    return len(_REFERENCE.sub(lambda reference: "" if reference.lastindex else "\\", template))


def _numbered_group(digits: str, group_count: int) -> str:
    """Translate the longest start of `digits` that is the number of a group. The other digits are literal."""
    for length in range(min(len(digits), len(str(group_count))), 0, -1):
        if int(digits[:length]) <= group_count:
            return f"\\g<{int(digits[:length])}>{digits[length:]}"
    raise mysql_error(ER.REGEXP_INDEX_OUTOFBOUNDS_ERROR)
