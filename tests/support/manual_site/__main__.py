"""Build the manual as a site in build/site/html, which any web server can serve.

The exit code is 1 if a link or an anchor is broken, or if docs/README.md doesn't lead to a page.
"""

from __future__ import annotations

import argparse
import json
import re
import shutil
import subprocess
import sys
import tomllib
from contextlib import suppress
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from tests.support.manual_site.pages import Manual

ROOT = Path(__file__).resolve().parents[3]


def build_site(root: Path, directory: Path) -> list[str]:
    """Build the site of the repository at `root` in `directory`/html, and return the problems."""
    settings = tomllib.loads((ROOT / "conf/site.toml").read_text())["project"]
    shutil.rmtree(directory, ignore_errors=True)
    manual = Manual(root)
    manual.write_pages(directory / settings["docs_dir"])
    settings["nav"] = manual.build_navigation()
    if manual.problems:
        return manual.problems
    # Zensical also reads YAML, of which JSON is a subset. Python can't write TOML.
    (directory / "mkdocs.yml").write_text(json.dumps(settings, indent=2))
    command = [sys.executable, "-m", "zensical", "build", "--strict"]
    done = subprocess.run(command, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    # Zensical colours its report even in a log, and follows it with a traceback.
    report = re.sub(r"\x1b\[[\d;]*m", "", done.stdout)
    if report.endswith("--strict flag is set\n"):
        report = report.partition("Traceback")[0]
    return [report] if done.returncode else []


def serve(directory: Path, port: int) -> None:
    try:
        server = ThreadingHTTPServer(("127.0.0.1", port), partial(SimpleHTTPRequestHandler, directory=directory))
    except (OSError, OverflowError) as error:
        sys.exit(f"Can't listen on port {port}: {error}")
    print(f"Serving it at http://127.0.0.1:{server.server_port}/ until you press Ctrl-C.", flush=True)
    with server, suppress(KeyboardInterrupt):
        server.serve_forever()


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/site", description=__doc__)
    parser.add_argument(
        "--serve", nargs="?", type=int, const=8000, metavar="PORT", help="then serve it on 127.0.0.1 (default: 8000)"
    )
    arguments = parser.parse_args()
    directory = ROOT / "build/site"
    if problems := build_site(ROOT, directory):
        sys.exit("\n".join(problems))
    print(f"The site is in {directory / 'html'}.")
    if arguments.serve is not None:
        serve(directory / "html", arguments.serve)


if __name__ == "__main__":
    main()
