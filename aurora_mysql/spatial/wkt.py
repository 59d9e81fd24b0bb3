"""Well-known text (WKT), in the dialect of MySQL: two dimensions, and no empty geometry except the collection."""

from __future__ import annotations

import math
import re
from collections.abc import Callable

from aurora_mysql.spatial.geometry import (
    EMPTY,
    MEMBER_KINDS,
    Geometry,
    Kind,
    Position,
    check_size,
    invalid_data,
    make_line,
    make_point,
    make_polygon,
)

_NUMBER = r"[-+]?(?:\d++\.?\d*+|\.\d++)(?:[eE][-+]?\d++)?"
_POSITION = re.compile(rf"\s*+({_NUMBER})(?:\s++|(?=[-+]))({_NUMBER})", re.ASCII)
_TOKEN = re.compile(r"\s*+([A-Za-z]+|.|$)", re.ASCII | re.DOTALL)
_NAMES = {kind: kind.name for kind in Kind if kind} | {Kind.GEOMCOLLECTION: "GEOMETRYCOLLECTION"}
_KINDS = {name: kind for kind, name in _NAMES.items()}


class _Parser:
    def __init__(self, text: str) -> None:
        self._text, self._offset = text, 0
        self._points = self._parts = 0

    def parse(self) -> Geometry:
        geometry = self._parse_tagged(0)
        self._expect("")
        return geometry

    def _take(self) -> str:
        match = _TOKEN.match(self._text, self._offset)
        assert match is not None
        self._offset = match.end()
        return match[1].upper()

    def _accept(self, *tokens: str) -> bool:
        start = self._offset
        if all(self._take() == token for token in tokens):
            return True
        self._offset = start
        return False

    def _expect(self, token: str) -> None:
        if self._take() != token:
            raise invalid_data()

    def _parse_list[T](self, parse_item: Callable[[], T]) -> list[T]:
        self._expect("(")
        items = [parse_item()]
        while (token := self._take()) == ",":
            items.append(parse_item())
        if token != ")":
            raise invalid_data()
        return items

    def _parse_position(self) -> Position:
        match = _POSITION.match(self._text, self._offset)
        if match is None or not all(map(math.isfinite, position := (float(match[1]), float(match[2])))):
            raise invalid_data()
        self._offset = match.end()
        self._points += 1
        check_size(self._points)
        return position

    def _parse_tagged(self, depth: int) -> Geometry:
        kind = _KINDS.get(self._take())
        if kind is None:
            raise invalid_data()
        return self._parse_body(kind, depth)

    def _parse_body(self, kind: Kind, depth: int) -> Geometry:
        self._parts += 1
        check_size(self._points, self._parts, depth)
        if kind is Kind.POINT:
            self._expect("(")
            point = make_point(*self._parse_position())
            self._expect(")")
            return point
        if kind is Kind.LINESTRING:
            return make_line(self._parse_list(self._parse_position))
        if kind is Kind.POLYGON:
            return make_polygon(self._parse_list(lambda: self._parse_body(Kind.LINESTRING, depth).parts))
        if kind is Kind.GEOMCOLLECTION:
            if self._accept("EMPTY") or self._accept("(", ")"):
                return EMPTY
            return Geometry(kind, self._parse_list(lambda: self._parse_tagged(depth + 1)))
        start = self._offset
        has_bare_points = kind is Kind.MULTIPOINT and not self._accept("(", "(")
        self._offset = start
        if has_bare_points:
            return Geometry(kind, [make_point(x, y) for x, y in self._parse_list(self._parse_position)])
        return Geometry(kind, self._parse_list(lambda: self._parse_body(MEMBER_KINDS[kind], depth + 1)))


def read_wkt(text: str) -> Geometry:
    """Parse WKT. Raises 3037."""
    return _Parser(text).parse()


def write_wkt(geometry: Geometry, format_number: Callable[[float], str]) -> str:
    def format_body(part: Geometry) -> str:
        if part.kind <= Kind.LINESTRING:
            items = [f"{format_number(x)} {format_number(y)}" for x, y in part.parts]
        elif part.kind is Kind.GEOMCOLLECTION:
            items = [write_wkt(member, format_number) for member in part.parts]
        else:
            items = [format_body(member) for member in part.parts]
        return f"({','.join(items)})" if items else " EMPTY"

    return _NAMES[geometry.kind] + format_body(geometry)
