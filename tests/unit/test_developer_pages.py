"""The pages for developers name only files and folders that exist."""

import re

import pytest

from tests.support.cluster import ROOT

_DESIGN_PAGES = sorted(str(page.relative_to(ROOT)) for page in (ROOT / "docs/internals/design").glob("*.md"))


@pytest.mark.parametrize("page", ["ARCHITECTURE.md", "CONTRIBUTING.md", "docs/internals/code-map.md", *_DESIGN_PAGES])
def test_every_path_exists(page):
    paths = set(re.findall(r"`(\w+/[\w/.]*|\w+\.py)`", (ROOT / page).read_text()))
    # The package tables name sub-packages without their parent.
    bases = [ROOT / base for base in ("", "aurora_mysql", "aurora_mysql/sql", "aurora_mysql/cluster")]
    assert paths
    assert [path for path in sorted(paths) if not any((base / path).exists() for base in bases)] == []
