"""Read and edit a MediaWiki of 30 pages, without its search."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

from recording import DATABASE_PORT, iterate_rounds
from web_server import serve_php

ROOT = Path("/usr/share/mediawiki")
PAGES = 30
SETTINGS = Path("LocalSettings.php").resolve()
MORE_SETTINGS = """
$wgServer = 'http://' . ($_SERVER['HTTP_HOST'] ?? 'localhost');
$wgRateLimits = [];
$wgEnableEmail = $wgPingback = false;
$wgDisableSearchUpdate = true;
$wgMainCacheType = CACHE_NONE;
$wgCacheDirectory = __DIR__ . '/cache';
"""


def edit(request: Callable[..., str], page: int, revision: int) -> None:
    text = f"Revision {revision}. " * 40 + f"See [[Page {(page + 1) % PAGES}]]. [[Category:Group {page % 4}]]"
    assert "Success" in request("/api.php", action="edit", format="json", title=f"Page {page}", text=text, token="+\\")


def set_up() -> None:
    database = ["--dbserver", f"127.0.0.1:{DATABASE_PORT}", "--dbname", "mediawiki", "--dbuser", "root", "--dbpass", ""]
    site = ["--confpath", str(SETTINGS.parent), "--scriptpath", "", "--pass", "a long password", "Wiki", "Admin"]
    subprocess.run(["php", ROOT / "maintenance/install.php", *database, *site], check=True)
    SETTINGS.write_text(SETTINGS.read_text() + MORE_SETTINGS)
    with serve_php(ROOT) as request:
        for page in range(PAGES):
            edit(request, page, 0)


def run_workload() -> None:
    with serve_php(ROOT) as request:
        for page in iterate_rounds():
            edit(request, page, 1)
            assert "Revision 1" in request(f"/index.php?title=Page_{page}")
            titles = f"Page_{(page + 12) % PAGES}", f"Page_{page}&action=history", f"Category:Group_{page % 4}"
            for title in (*titles, "Special:RecentChanges", f"Special:WhatLinksHere/Page_{page}"):
                request(f"/index.php?title={title}")


if __name__ == "__main__":
    os.environ["MW_CONFIG_FILE"] = str(SETTINGS)
    set_up()
    run_workload()
