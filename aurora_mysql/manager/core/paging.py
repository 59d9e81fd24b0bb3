"""Split the results of a listing action into pages.

A marker holds the sort key of its page's last item, so that deleting or adding items between two requests neither hides
nor repeats the others.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.core.models import Params

#: Also the default, where AWS has 100: most listings then fit in one page, which a client that doesn't page relies on.
MAX_PAGE_ITEMS = 1000
_KEY_PREFIX = "k"

SortKey = tuple[str | float, ...]


def by_members(*names: str) -> Callable[[Mapping[str, Any]], SortKey]:
    """Return a function that takes an item's sort key from these members."""
    return lambda item: tuple(item[name] for name in names)


def paginate[T](
    params: Params,
    member: str,
    items: Sequence[T],
    key: Callable[[T], SortKey],
    *,
    is_descending: bool = False,
    token: str = "Marker",
    limit: str = "MaxRecords",
) -> Params:
    """Return a result with one page of `items` in `member`, ordered by `key`, which must be unique.

    `token` and `limit` are the action's parameter names. Raises InvalidParameter.
    """
    marker = params.get(token)
    size = max(1, min(params.get(limit) or MAX_PAGE_ITEMS, MAX_PAGE_ITEMS))
    remaining = sorted(items, key=key, reverse=is_descending)
    if marker:
        try:
            last = _decode_key(marker)
            remaining = [item for item in remaining if (key(item) < last if is_descending else key(item) > last)]
        except (ValueError, TypeError, RecursionError):
            raise InvalidParameter(f"{token} is not a value that an earlier response returned.") from None
    return {member: remaining[:size], token: _encode_key(key(remaining[size - 1])) if len(remaining) > size else None}


def _encode_key(key: SortKey) -> str:
    return _KEY_PREFIX + base64.urlsafe_b64encode(json.dumps(key).encode()).decode()


def _decode_key(marker: str) -> SortKey:
    values = json.loads(base64.urlsafe_b64decode(marker.removeprefix(_KEY_PREFIX)))
    if not (isinstance(values, list) and values):
        raise ValueError("the marker has no key")
    return tuple(values)
