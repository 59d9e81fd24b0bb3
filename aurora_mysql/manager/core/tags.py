"""Tags of resources of any service, stored by ARN."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.tables.document import Document

MAX_TAGS, MAX_KEY_CHARS, MAX_VALUE_CHARS = 50, 128, 256
_TABLE: Final = "tags"


def get_tags_by_arn(document: Document) -> Mapping[str, dict[str, str]]:
    return document[_TABLE]


def list_tags(document: Document, arn: str) -> list[dict[str, str]]:
    return [{"Key": key, "Value": value} for key, value in document[_TABLE].get(arn, {}).items()]


def add_tags(document: Document, arn: str, tags: Iterable[Mapping[str, str]]) -> None:
    """Add or replace tags, each with a Key and an optional Value. Raises InvalidParameter."""
    merged = document[_TABLE].get(arn, {}) | {tag.get("Key", ""): tag.get("Value", "") for tag in tags}
    if len(merged) > MAX_TAGS:
        raise InvalidParameter(f"A resource has at most {MAX_TAGS} tags.")
    if not all(0 < len(key) <= MAX_KEY_CHARS and len(value) <= MAX_VALUE_CHARS for key, value in merged.items()):
        raise InvalidParameter(
            f"A tag's key has 1 to {MAX_KEY_CHARS} characters, and its value up to {MAX_VALUE_CHARS}."
        )
    if merged:
        document[_TABLE][arn] = merged


def remove_tags(document: Document, arn: str, keys: Iterable[str] | None = None) -> None:
    """Remove the tags with these keys, or all tags of a resource that is being deleted."""
    tags = document[_TABLE].get(arn, {})
    for key in list(tags if keys is None else keys):
        tags.pop(key, None)
    if not tags:
        document[_TABLE].pop(arn, None)
