"""Translate GitHub's Markdown into that of Python-Markdown, with which Zensical renders pages."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from itertools import pairwise

from markdown_it import MarkdownIt
from markdown_it.token import Token

_GITHUB = MarkdownIt("commonmark").enable("table")
_CODE = r"(?<!`)(?P<ticks>`+)(?!`).+?(?<!`)(?P=ticks)(?!`)"
_CODE_OR_LINK = re.compile(rf"{_CODE}|\]\((?P<target>[^)\s]+)\)", re.S)
_LIST_MARKER = re.compile(r" *([-*+]|\d+[.)]) +")
_BLOCKS = {"bullet_list_open", "ordered_list_open", "table_open", "fence", "heading_open", "paragraph_open"}


def list_links(text: str) -> Iterator[str]:
    """Yield the targets of a page's links, in order."""
    for token in _GITHUB.parse(text):
        yield from (str(child.attrs["href"]) for child in token.children or () if child.type == "link_open")


def translate(text: str, rewrite_link: Callable[[str], str]) -> str:
    """Return a page that looks on the site as `text` does on GitHub, with `rewrite_link` applied to each target."""
    lines = text.splitlines()
    tokens = _GITHUB.parse(text)
    _rewrite_links(lines, tokens, rewrite_link)
    _add_anchors(lines, tokens)
    _unescape_pipes(lines, tokens)
    _indent_list_items(lines, tokens)
    _separate_blocks(lines, tokens)
    return "\n".join(lines) + "\n"


def _get_lines(token: Token) -> range:
    assert token.map is not None
    return range(*token.map)


def _rewrite_links(lines: list[str], tokens: list[Token], rewrite_link: Callable[[str], str]) -> None:
    def replace(match: re.Match[str]) -> str:
        return f"]({rewrite_link(match['target'])})" if match["target"] else match[0]

    # The cells of a table's row all have that row's line.
    for start, stop in sorted({tuple(token.map) for token in tokens if token.type == "inline" and token.map}):
        lines[start:stop] = _CODE_OR_LINK.sub(replace, "\n".join(lines[start:stop])).split("\n")


def _add_anchors(lines: list[str], tokens: list[Token]) -> None:
    """Give each heading the anchor that GitHub gives it."""
    taken: set[str] = set()
    for heading, content in pairwise(tokens):
        if heading.type != "heading_open":
            continue
        title = "".join(child.content for child in content.children or () if child.type in ("text", "code_inline"))
        anchor = first_choice = re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-")
        repetitions = 0
        while anchor in taken:
            repetitions += 1
            anchor = f"{first_choice}-{repetitions}"
        taken.add(anchor)
        lines[_get_lines(heading)[0]] += f" {{#{anchor}}}"


def _unescape_pipes(lines: list[str], tokens: list[Token]) -> None:
    """In a table, GitHub needs a backslash before a pipe even within code, where Python-Markdown would print it."""
    for row in (token for token in tokens if token.type == "tr_open"):
        number = _get_lines(row)[0]
        lines[number] = re.sub(_CODE, lambda code: code[0].replace(r"\|", "|"), lines[number])


def _indent_list_items(lines: list[str], tokens: list[Token]) -> None:
    """Indent an item's further lines by four spaces, instead of by the width of its marker."""
    for item in (token for token in tokens if token.type == "list_item_open"):
        first, *others = _get_lines(item)
        if marker := _LIST_MARKER.match(lines[first]):
            for number in others:
                lines[number] = " " * (4 - len(marker[0].lstrip())) + lines[number]


def _separate_blocks(lines: list[str], tokens: list[Token]) -> None:
    """Add the empty lines that Python-Markdown needs before a block, and after a list item with several blocks."""
    starts: set[int] = set()
    items: list[range] = []
    for token in tokens:
        if token.type == "list_item_open":
            items.append(_get_lines(token))
        elif token.type == "list_item_close":
            items.pop()
        elif token.type in _BLOCKS and not (items and items[-1].start == _get_lines(token).start):
            starts.add(_get_lines(token).start)
            starts.update(item.stop for item in items)
    for number in starts & set(range(1, len(lines))):
        if lines[number - 1].strip(" >"):
            lines[number] = "\n" + lines[number]
