"""Parse an XML fragment as MySQL does.

A fragment may have several top-level elements. Entities are never expanded, not even ``&amp;``, and nothing is read
from a DTD. Each node keeps its position, so that UpdateXML can replace its text. An XML library would do none of this.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field

_NAME = r"[A-Za-z_\x80-\U0010ffff][-\w:.\x80-\U0010ffff]*+"
_STRING = r""""[^"]*+"|'[^']*+'"""
_TAG_START = re.compile(rf"<([/?!]?)\s*+({_NAME})")
_ATTRIBUTE = re.compile(rf"\s*+(?:({_NAME})(?:\s*+=\s*+({_STRING}|{_NAME}))?|{_STRING})")
_TAG_END = re.compile(r"\s*+([/?]?)\s*+>")


class XmlError(ValueError):
    """The text is not well formed. The message has the line and position."""

    def __init__(self, text: str, position: int, problem: str) -> None:
        line, column = text.count("\n", 0, position) + 1, position - text.rfind("\n", 0, position)
        super().__init__(f"parse error at line {line} pos {column}: {problem}")


@dataclass(slots=True)
class Node:
    """An element, an attribute or the root. Nodes refer to each other by their numbers in document order."""

    name: str
    parent: int | None
    start: int
    is_attribute: bool = False
    end: int = 0
    children: list[int] = field(default_factory=list)
    #: The pieces of text directly inside the node, each with its position.
    texts: list[tuple[int, str]] = field(default_factory=list)
    #: The number after that of the last descendant.
    subtree_end: int = 0


def parse_xml(text: str) -> list[Node]:
    """Return the nodes of `text` in document order, starting with the root. Raises XmlError."""
    parser = _Parser(text)
    position = 0
    while position < len(text):
        position = parser.parse_item(position)
    if parser.current:
        raise XmlError(text, len(text), "unexpected END-OF-INPUT")
    parser.close(len(text))
    return parser.nodes


class _Parser:
    def __init__(self, text: str) -> None:
        self._text = text
        self.nodes = [Node("", None, 0)]
        self.current = 0

    def _open(self, name: str, start: int, *, is_attribute: bool = False) -> None:
        self.nodes[self.current].children.append(len(self.nodes))
        self.nodes.append(Node(name, self.current, start, is_attribute))
        self.current = len(self.nodes) - 1

    def close(self, end: int) -> None:
        node = self.nodes[self.current]
        node.end, node.subtree_end = end, len(self.nodes)
        self.current = node.parent or 0

    def _add_text(self, start: int, end: int) -> None:
        self.nodes[self.current].texts.append((start, self._text[start:end]))

    def _find(self, terminator: str, start: int) -> int:
        found = self._text.find(terminator, start)
        if found < 0:
            raise XmlError(self._text, len(self._text), "unexpected END-OF-INPUT")
        return found

    def parse_item(self, start: int) -> int:
        """Parse the text, comment or tag at `start`, and return its end."""
        text = self._text
        if text[start] != "<":
            end = found if (found := text.find("<", start)) >= 0 else len(text)
            self._add_text(start, end)
            return end
        if text.startswith("<!--", start):
            return self._find("-->", start) + len("-->")
        if text.startswith("<![CDATA[", start):
            end = self._find("]]>", start)
            self._add_text(start + len("<![CDATA["), end)
            return end + len("]]>")
        tag = _TAG_START.match(text, start)
        if tag is None:
            raise XmlError(text, start + 1, "unknown token unexpected (ident or '/' wanted)")
        return self._parse_end_tag(tag) if tag[1] == "/" else self._parse_start_tag(tag)

    def _expect_tag_end(self, position: int) -> re.Match[str]:
        end = _TAG_END.match(self._text, position)
        if end is None:
            raise XmlError(self._text, position + 1, "unknown token unexpected ('>' wanted)")
        return end

    def _parse_end_tag(self, tag: re.Match[str]) -> int:
        name = self.nodes[self.current].name
        # MySQL compares only the lengths of the two names.
        if len(tag[2]) != len(name):
            wanted = f"'</{name}>'" if name else "END-OF-INPUT"
            raise XmlError(self._text, tag.end(), f"'</{tag[2]}>' unexpected ({wanted} wanted)")
        end = self._expect_tag_end(tag.end()).end()
        self.close(end)
        return end

    def _parse_start_tag(self, tag: re.Match[str]) -> int:
        self._open(tag[2], tag.start())
        position = tag.end()
        while (attribute := _ATTRIBUTE.match(self._text, position)) is not None:
            position = attribute.end()
            if attribute[1]:
                self._open(attribute[1], attribute.start(1), is_attribute=True)
                if attribute[2]:
                    quotes = int(attribute[2][0] in "\"'")
                    self._add_text(attribute.start(2) + quotes, position - quotes)
                self.close(position)
        end = self._expect_tag_end(position)
        if tag[1] or end[1]:
            self.close(end.end())
        return end.end()
