"""Render the console's templates. Every value is escaped."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import jinja2
from aiohttp import web

from aurora_mysql.cluster.commands.status import format_size
from aurora_mysql.manager.console import formatting
from aurora_mysql.util import display
from aurora_mysql.util.addresses import format_endpoint

_ENVIRONMENT = jinja2.Environment(
    loader=jinja2.FileSystemLoader(Path(__file__).parent / "templates"),
    autoescape=True,
    auto_reload=False,
    trim_blocks=True,
    lstrip_blocks=True,
)
_ENVIRONMENT.filters.update(
    age=formatting.format_age,
    digest=display.compact_digest,
    endpoint=format_endpoint,
    ms=display.format_ms,
    number=formatting.format_count,
    percent="{:.0%}".format,
    seconds=display.format_seconds,
    size=format_size,
    time=display.format_time,
    tone=formatting.choose_tone,
)


def render(template: str, variables: Mapping[str, object], status: int = 200) -> web.Response:
    # A statement's text may contain bytes that are not UTF-8.
    body = _ENVIRONMENT.get_template(f"{template}.html").render(variables).encode(errors="replace")
    return web.Response(status=status, body=body, content_type="text/html", charset="utf-8")
