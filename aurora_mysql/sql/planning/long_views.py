"""Find views with long definitions, which make even a short statement slow to plan."""

from __future__ import annotations

from collections.abc import Iterable

from aurora_mysql.catalog.model import View
from aurora_mysql.catalog.name_case import lower_for_search


def find_long_views(views: Iterable[View], max_chars: int) -> frozenset[str]:
    """Return the lower-case names of the views longer than `max_chars`, and of all views that may read one of them."""
    names: set[str] = set()
    others: list[View] = []
    for view in views:
        if len(view.definition) > max_chars:
            names.add(lower_for_search(view.name))
        else:
            others.append(view)
    new = set(names)
    texts = [(lower_for_search(view.name), lower_for_search(view.definition)) for view in others] if new else []
    while new:
        new = {name for name, text in texts if name not in names and any(inner in text for inner in new)}
        names |= new
    return frozenset(names)
