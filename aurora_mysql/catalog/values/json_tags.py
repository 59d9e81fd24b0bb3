"""Type tags for the values that MySQL's documents have but JSON's syntax lacks: decimals, dates, times and bytes.

A document is stored as the text that MySQL prints. A tag precedes the number or string that it describes, and repeats
:data:`TAG_UNIT` as often as the type's number says. The unit is white space, so every JSON parser accepts a tagged
document, and normalized text never contains it otherwise. Tags are removed when a document becomes a string or is sent
to a client. A value without a tag is a DOUBLE or a STRING, as in the documents of earlier releases.
"""

from __future__ import annotations

import enum
import json
import re
from decimal import Decimal
from typing import Any

from aurora_mysql.catalog.values.value_types import JsonNode

TAG_UNIT = "\r\t\r"


class JsonTag(enum.IntEnum):
    """The names are JSON_TYPE's. The numbers are stored, and they also order the types in a comparison."""

    DECIMAL = 1
    DATE = 2
    TIME = 3
    DATETIME = 4
    BIT = 5
    BLOB = 6

    @property
    def text(self) -> str:
        return TAG_UNIT * self.value


class TaggedString(str):
    """A date, a time or bytes in a parsed document, as the string that MySQL prints."""

    tag: JsonTag
    __slots__ = ("tag",)


_BASE64 = r"(?:[A-Za-z0-9+/]{4}|\\n)*+(?:[A-Za-z0-9+/]{2}[A-Za-z0-9+/=]=(?:\\n)?)?"
#: The text of a value of each type. A client could write a tag too, and one in front of any other text is ignored.
_FORMS = {
    JsonTag.DECIMAL: re.compile(r"-?\d{1,65}(\.\d{1,30})?"),
    JsonTag.DATE: re.compile(r'"\d{4}-\d\d-\d\d"'),
    JsonTag.TIME: re.compile(r'"-?\d{2,3}:\d\d:\d\d\.\d{6}"'),
    JsonTag.DATETIME: re.compile(r'"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{6}"'),
    JsonTag.BIT: re.compile(rf'"base64:type16:{_BASE64}"'),
    JsonTag.BLOB: re.compile(rf'"base64:type[0-9]{{1,3}}:{_BASE64}"'),
}
_TAGGED = re.compile(rf'((?:{TAG_UNIT})++)("[^"]*+"|[-+.\deE]++)?')
#: The key of the object that stands for a tagged value during parsing. No valid document has this lone surrogate.
_KEY = "\ud800"


def strip_tags(document: str) -> str:
    """Return the text of a document as a client sees it."""
    return document.replace(TAG_UNIT, "")


def find_string_tag(token: str) -> JsonTag | None:
    """Return the type whose values are printed like the quoted string `token`, if there is one."""
    return next((tag for tag, form in _FORMS.items() if form.fullmatch(token)), None)


def parse_tagged(document: str) -> JsonNode:
    """Parse a document that is known to be valid. Tagged values become Decimal and :class:`TaggedString` objects."""
    value: JsonNode = _DECODER.decode(_TAGGED.sub(_to_object, document))
    return value


def _to_object(match: re.Match[str]) -> str:
    number, token = len(match[1]) // len(TAG_UNIT), match[2] or ""
    is_key = match.string[match.end() : match.end() + 1] in (":", " ", "\t", "\r", "\n")
    if is_key or number > len(JsonTag) or not _FORMS[JsonTag(number)].fullmatch(token):
        return token
    text = token if token.startswith('"') else f'"{token}"'
    return f'{{"{_KEY}": [{number}, {text}]}}'


def _from_object(members: dict[str, Any]) -> JsonNode:
    if _KEY not in members:
        return members
    number, text = members[_KEY]
    if number == JsonTag.DECIMAL:
        return Decimal(text)
    value = TaggedString(text)
    value.tag = JsonTag(number)
    return value


_DECODER = json.JSONDecoder(object_hook=_from_object)
