"""Draw benchmark ratios as an SVG chart with a logarithmic axis, without I/O."""

from __future__ import annotations

import math
from collections.abc import Sequence
from html import escape

from tests.support.bench_figures import Comparison, format_ratio

_WIDTH = 860
_LEFT = 400
_RIGHT = 800
_TOP = 56
_ROW_HEIGHT = 24
_FASTER_COLOUR = "#2b6cb0"
_SLOWER_COLOUR = "#c05621"
_TITLE = "Speed as a multiple of MySQL's: the median of the rounds, and their range"


def _choose_ticks(ratios: Sequence[float]) -> list[float]:
    """Return the values of the series 0.1, 0.3, 1, 3, 10 that are needed to enclose the ratios and 1."""
    low = min(*ratios, 0.3)
    high = max(*ratios, 3)
    exponents = range(math.floor(math.log10(low)), math.ceil(math.log10(high)) + 1)
    series = [float(f"{digit}e{exponent}") for exponent in exponents for digit in (1, 3)]
    first = max(tick for tick in series if tick <= low)
    last = min(tick for tick in series if tick >= high)
    return [tick for tick in series if first <= tick <= last]


def _draw_text(x: float, y: float, text: str, anchor: str) -> str:
    return f'<text x="{x:.1f}" y="{y + 4:.1f}" text-anchor="{anchor}">{escape(text, quote=False)}</text>'


def _draw_line(start: tuple[float, float], end: tuple[float, float], colour: str, width: float) -> str:
    points = f'x1="{start[0]:.1f}" y1="{start[1]:.1f}" x2="{end[0]:.1f}" y2="{end[1]:.1f}"'
    return f'<line {points} stroke="{colour}" stroke-width="{width}"/>'


def draw_chart(comparisons: Sequence[Comparison]) -> str:
    """Return a chart with one bar for each comparison, from 1 to its median, and a line for its range."""
    ticks = _choose_ticks([ratio for one in comparisons for ratio in one.ratios])
    bottom = _TOP + _ROW_HEIGHT * len(comparisons)
    height = bottom + 30

    def place(ratio: float) -> float:
        return _LEFT + (_RIGHT - _LEFT) * math.log(ratio / ticks[0]) / math.log(ticks[-1] / ticks[0])

    shapes = [
        f"<title>{_TITLE}</title>",
        # The background keeps the chart readable on a dark page.
        '<rect width="100%" height="100%" fill="#fff"/>',
        _draw_text(_WIDTH / 2, 16, _TITLE, "middle"),
        _draw_text(place(1) - 8, _TOP - 12, "slower", "end"),
        _draw_text(place(1) + 8, _TOP - 12, "faster", "start"),
    ]
    for tick in ticks:
        shapes.append(_draw_line((place(tick), _TOP), (place(tick), bottom), "#222" if tick == 1 else "#ddd", 1))
        shapes.append(_draw_text(place(tick), bottom + 12, f"{tick:g}", "middle"))
    for row, one in enumerate(comparisons):
        y = _TOP + _ROW_HEIGHT * (row + 0.5)
        colour = _FASTER_COLOUR if one.ratio >= 1 else _SLOWER_COLOUR
        shapes += [
            _draw_text(_LEFT - 12, y, one.workload.replace("`", ""), "end"),
            _draw_line((place(1), y), (place(one.ratio), y), colour, 14),
            _draw_line((place(min(one.ratios)), y), (place(max(one.ratios)), y), "#000", 2.5),
            _draw_text(_WIDTH - 12, y, format_ratio(one.ratio), "end"),
        ]
    size = f'viewBox="0 0 {_WIDTH} {height}" width="{_WIDTH}" height="{height}"'
    opening = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13" fill="#222">'
    return "\n".join([opening, *shapes, "</svg>\n"])
