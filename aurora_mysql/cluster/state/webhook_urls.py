"""Parse the URLs of subscribers, and match them with `[manager] notification_destinations`. This module does no I/O.

The grammar is narrower than a browser's, so that no client or server can take a URL for another host or path.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from urllib.parse import unquote

from aurora_mysql.errors import ConfigError
from aurora_mysql.util.addresses import format_endpoint

MAX_URL_CHARS = 2048
_PLAIN = r"A-Za-z0-9._~!$&'()*+,;=%\-"
_URL = re.compile(
    rf"(?P<scheme>https?)://(?:(?P<user>[{_PLAIN}]+)(?::(?P<password>[{_PLAIN}:]*))?@)?"
    r"(?:\[(?P<ipv6>[0-9A-Fa-f:.]+)\]|(?P<name>[A-Za-z0-9_-]{1,63}(?:\.[A-Za-z0-9_-]{1,63})*\.?))"
    rf"(?::(?P<port>[0-9]{{1,5}}))?(?P<path>/[{_PLAIN}:@/]*)?(?P<query>\?[{_PLAIN}:@/?\[\]]*)?"
)


@dataclass(frozen=True, slots=True)
class WebhookUrl:
    """The parts of a URL, still percent-encoded. `query` includes its question mark."""

    scheme: str
    host: str
    port: int
    path: str
    query: str
    user: str
    password: str = field(repr=False)

    @property
    def origin(self) -> str:
        """The part that may be logged. Many webhooks have a secret in their path."""
        return f"{self.scheme}://{format_endpoint(self.host, self.port)}"

    def is_under(self, destination: WebhookUrl) -> bool:
        prefix = destination.path.rstrip("/") + "/"
        return self.origin == destination.origin and f"{self.path}/".startswith(prefix)


def try_parse_url(text: str) -> WebhookUrl | None:
    """Return None unless `text` is an http or https URL without a fragment, and without `.` or `..` in its path."""
    match = _URL.fullmatch(text) if len(text) <= MAX_URL_CHARS else None
    if match is None:
        return None
    parts = match.groupdict("")
    port = int(parts["port"] or (443 if parts["scheme"] == "https" else 80))
    # A proxy and the server behind it may each decode the path, and some servers ignore what follows a semicolon.
    segments = re.split(r"[/\\;]", unquote(unquote(parts["path"])))
    if not 0 < port < 65536 or {".", ".."} & {segment.strip() for segment in segments}:
        return None
    host = (parts["ipv6"] or parts["name"]).lower()
    return WebhookUrl(
        parts["scheme"], host, port, parts["path"] or "/", parts["query"], parts["user"], parts["password"]
    )


def hide_password(text: str) -> str:
    """Return a valid URL with asterisks in place of its password, or of a user name that is the only credential."""
    match = _URL.fullmatch(text)
    if match is None or not match["user"]:
        return text
    start, end = match.span("password" if match["password"] else "user")
    return f"{text[:start]}****{text[end:]}"


def parse_destinations(setting: str) -> list[WebhookUrl]:
    """Return the entries of the comma-separated setting. Raises ConfigError."""
    destinations = []
    for number, entry in enumerate(setting.replace(",", " ").split(), start=1):
        url = try_parse_url(entry)
        if url is None or url.user or url.query or "*" in url.path:
            raise ConfigError(
                f"[manager] notification_destinations: entry {number} must be a URL such as"
                " https://hooks.example.com/db, without credentials, a query or wildcards"
            )
        destinations.append(url)
    return destinations


def is_allowed(url: WebhookUrl, setting: str) -> bool:
    return any(map(url.is_under, parse_destinations(setting)))
