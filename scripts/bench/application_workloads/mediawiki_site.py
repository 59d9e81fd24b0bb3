"""Read and edit a MediaWiki of 30 pages, without its search. The arguments are the phase and MySQL's port."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from php_site import require_package, serve

ROOT, PAGES = require_package("mediawiki"), 30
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


def set_up(port: str) -> None:
    database = ["--dbserver", f"127.0.0.1:{port}", "--dbname", "mediawiki", "--dbuser", "root", "--dbpass", ""]
    site = ["--confpath", str(SETTINGS.parent), "--scriptpath", "", "--pass", "a long password", "Wiki", "Admin"]
    subprocess.run(["php", ROOT / "maintenance/install.php", *database, *site], check=True)
    SETTINGS.write_text(SETTINGS.read_text() + MORE_SETTINGS)
    with serve(ROOT) as request:
        for page in range(PAGES):
            edit(request, page, 0)


def run_workload(_: str) -> None:
    with serve(ROOT) as request:
        for page in range(12):
            edit(request, page, 1)
            assert "Revision 1" in request(f"/index.php?title=Page_{page}")
            titles = f"Page_{page + 12}", f"Page_{page}&action=history", f"Category:Group_{page % 4}"
            for title in (*titles, "Special:RecentChanges", f"Special:WhatLinksHere/Page_{page}"):
                request(f"/index.php?title={title}")


if __name__ == "__main__":
    phase, port = sys.argv[1:]
    os.environ["MW_CONFIG_FILE"] = str(SETTINGS)
    {"setup": set_up, "workload": run_workload}[phase](port)
