"""Build small manuals as sites. scripts/check builds the real one."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from tests.support.manual_site.__main__ import build_site
from tests.support.manual_site.pages import Manual

_FILES = {
    "docs/README.md": "# Manual\n\n## Guides\n\n[B](b.md), [part](a.md#a), [A](a.md), [notes](releases/README.md)\n",
    "docs/a.md": "# A\n\n## `x_y` and/or *z*, 8.4?\n\n## Same\n\n## Same\n",
    "docs/b.md": "# B\n",
    "docs/releases/README.md": "# Releases\n\n[New](0.2.md), [old](0.1.md), [A](../a.md)\n",
    "docs/releases/0.1.md": "# Old\n",
    "docs/releases/0.2.md": "# New\n",
    "CONTRIBUTING.md": "# Contributing\n\n## Rules\n\n[A](docs/a.md#same-1)\n",
    "conf/cluster.toml": "port = 3306\n",
}


def _write_repository(directory: Path, changes: dict[str, str]) -> Path:
    for name, text in (_FILES | changes).items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return directory


def test_navigation_follows_the_tables_of_contents(tmp_path: Path) -> None:
    releases = {"Releases": ["releases/README.md", "releases/0.2.md", "releases/0.1.md"]}
    manual = Manual(_write_repository(tmp_path, {}))
    assert manual.build_navigation() == ["README.md", {"Guides": ["b.md", "a.md", releases]}]
    assert manual.problems == []


def test_pages_look_and_link_as_on_github(tmp_path: Path) -> None:
    page = (
        "# B\n\n[1](a.md#x_y-andor-z-84), [2](../CONTRIBUTING.md#rules), [3](../conf), `[not](a-link.md)`:\n"
        "- first\n  - nested\n- second\n\n  | n |\n  |---|\n  | `a \\| b` |\n- third\n"
    )
    root = _write_repository(tmp_path / "root", {"docs/b.md": page, "conf/root.key": "secret\n"})
    subprocess.run("git init -q && git add conf/cluster.toml", shell=True, cwd=root, check=True)
    assert build_site(root, tmp_path / "site") == []

    site = tmp_path / "site/html"
    html = (site / "b/index.html").read_text().partition("<article")[2].partition("</article>")[0]
    assert re.findall(r"<(ul|li|table)>", html) == ["ul", "li", "ul", "li", "li", "table", "li"]
    assert "<code>a | b</code>" in html and "<code>[not](a-link.md)</code>" in html
    assert "3306" in (site / "repository/conf/cluster.toml/index.html").read_text()
    assert not list(site.rglob("root.key*"))
    assert not re.findall(r'<(?:link|script|img)\b[^>]*"(?:https?:)?//', (site / "index.html").read_text())


@pytest.mark.parametrize(
    ("name", "text", "problem"),
    [
        ("docs/b.md", "# B\n\n[A](missing.md)\n", "docs/b.md links to missing.md"),
        ("docs/b.md", "# B\n\n[A](../../root/docs/a.md)\n", "not in the repository"),
        ("docs/b.md", "# B\n\n[A](a.md#missing)\n", "a.md#missing"),
        ("docs/b.md", "# B\n\n[A](#missing)\n", "#missing"),
        ("docs/b.md", "# B\n\n[A](../CONTRIBUTING.md#missing)\n", "CONTRIBUTING.md#missing"),
        ("docs/c.md", "# C\n", "docs/c.md is not in the navigation. Link to it in docs/README.md."),
        ("docs/releases/0.3.md", "# Newest\n", "Link to it in docs/releases/README.md."),
    ],
)
def test_broken_link_or_forgotten_page_fails_the_build(tmp_path: Path, name: str, text: str, problem: str) -> None:
    [found] = build_site(_write_repository(tmp_path / "root", {name: text}), tmp_path / "site")
    assert problem in found
