"""Replace policy variables such as ${aws:username}, and match wildcards. This module does no I/O."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from fnmatch import fnmatchcase

from aurora_mysql.iam.request_context import RequestContext

#: True or False, or None if the answer depends on something unknown.
Outcome = bool | None

_VARIABLE = re.compile(r"\$\{(?:([*?$])|([\w-]+:[^${},']*[^${},'\s])\s*(?:,\s*'([^']*)'\s*)?)\}")
#: A request's tags can be variables before their size has been checked, and each pattern is compiled and cached.
_MAX_VALUE_CHARS = 2048


def match_any(outcomes: Iterable[Outcome]) -> Outcome:
    found = set(outcomes)
    return True if True in found else None if None in found else False


def match_all(outcomes: Iterable[Outcome]) -> Outcome:
    return negate(match_any(map(negate, outcomes)))


def negate(outcome: Outcome) -> Outcome:
    return None if outcome is None else not outcome


def has_variable(text: str) -> bool:
    return "${" in text


def mask_variables(text: str) -> str:
    """Return the text with `*` in the place of each well-formed variable."""
    return _VARIABLE.sub("*", text)


def match_text(template: str, context: RequestContext, test: Callable[[str], bool]) -> Outcome:
    """Return `test` of the template with its variables replaced."""
    return _match(template, context, test, str, str)


def match_pattern(template: str, context: RequestContext, test: Callable[[str], bool]) -> Outcome:
    """Return `test` of the template as a pattern for fnmatch. A variable's value never acts as a wildcard."""
    return _match(template, context, test, _escape_brackets, _escape_wildcards)


def match_wildcards(template: str, context: RequestContext, text: str) -> Outcome:
    """Match `text` with a template that may have variables and the wildcards `*` and `?`."""
    return match_pattern(template, context, lambda pattern: fnmatchcase(text, pattern))


def _match(
    template: str,
    context: RequestContext,
    test: Callable[[str], bool],
    convert_text: Callable[[str], str],
    convert_value: Callable[[str], str],
) -> Outcome:
    pieces, end, is_known = [], 0, True
    for variable in _VARIABLE.finditer(template):
        character, key, default = variable.groups()
        values = (character,) if character else context.find(key)
        if values == ():
            if default is None:
                return False  # as in AWS, a text with an absent variable matches nothing
            values = (default,)
        if values is None or len(values) > 1 or len(values[0]) > _MAX_VALUE_CHARS:
            is_known = False
        else:
            pieces += [convert_text(template[end : variable.start()]), convert_value(values[0])]
        end = variable.end()
    return test("".join((*pieces, convert_text(template[end:])))) if is_known else None


def _escape_brackets(text: str) -> str:
    return text.replace("[", "[[]")


def _escape_wildcards(text: str) -> str:
    return re.sub(r"[*?\[]", r"[\g<0>]", text)
