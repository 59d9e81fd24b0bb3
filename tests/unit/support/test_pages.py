"""Test the runner for command blocks in the documentation, and the links between pages."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.support.cluster import ROOT
from tests.support.doc_blocks import Terminal, blocks

_PAGE = """\
Install:

<!-- test: root -->
```sh
apt-get install it
```

Look:

```sh
it status
```

```text
it has 3 parts at ...
...
| n  | name |
+----+------+
```
"""


def test_command_blocks_are_parsed_from_a_page(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text(_PAGE)
    install, look = blocks(page)
    assert (install.mark, install.commands, install.shown) == ("root", "apt-get install it\n", "")
    assert (look.mark, look.commands, look.line) == ("", "it status\n", 11)
    assert look.prints("it has 12 parts at home\nand\nmore\n| n     | name |\n+-------+------+\n")
    assert look.prints("it has 3 parts at home\n| n  | name |\n+----+------+\n")
    assert not look.prints("it has three parts at home\n| n  | name |\n+----+------+\n")
    assert not look.prints("it has 3 parts at home\n| n  | name |\n+----+------+\nand more\n")


def test_unknown_marker_is_an_error(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text(_PAGE.replace("root", "skipped"))
    with pytest.raises(ValueError, match=r"page.md:5: unknown mark 'skipped'"):
        blocks(page)


def test_terminal_keeps_variables_and_reports_failures(tmp_path: Path) -> None:
    terminal = Terminal(tmp_path, {"PATH": "/usr/bin:/bin"})
    try:
        terminal.begin("word=there\ncat\n", tmp_path / "block")
        assert terminal.wait(20) == (0, "")
        terminal.begin("false\nprintf $word\n", tmp_path / "block")
        assert terminal.wait(20) == (1, "there")
    finally:
        terminal.close()


def test_documentation_links_resolve() -> None:
    def anchors(page: Path) -> set[str]:
        titles = re.findall(r"^#+ (.*)$", page.read_text(), re.M)
        return {re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-") for title in titles}

    for page in (*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")):
        for link in re.findall(r"\]\((?!http)([^)]+)\)", page.read_text()):
            path, _, anchor = link.partition("#")
            target = (page.parent / path).resolve() if path else page
            assert target.exists(), f"{page.relative_to(ROOT)}: {link}"
            assert not anchor or anchor in anchors(target), f"{page.relative_to(ROOT)}: {link}"


def test_architecture_links_to_every_design_page() -> None:
    linked = set(re.findall(r"\]\(docs/internals/design/([\w-]+\.md)\)", (ROOT / "ARCHITECTURE.md").read_text()))
    assert linked and linked == {page.name for page in (ROOT / "docs/internals/design").glob("*.md")}
