"""Collect the site's pages and its navigation. Paths of sources are relative to the repository's root."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path
from urllib.parse import urlsplit

from tests.support.manual_site.dialect import list_links, translate

DOCS = Path("docs")
CONTENTS = DOCS / "README.md"
#: The pages of these folders are listed by a page of their own, instead of the table of contents.
FOLDER_INDEXES = {Path("ARCHITECTURE.md"): DOCS / "internals/design", DOCS / "releases/README.md": DOCS / "releases"}
#: The site has the linked files from outside docs/ in this folder.
REPOSITORY = Path("repository")
_IMAGES = {".png", ".jpg", ".svg"}
_NOT_SEARCHED = "---\nsearch:\n  exclude: true\n---\n\n"

#: A page, or a title with the entries below it.
Entry = str | dict[str, list["Entry"]]


class Manual:
    """The manual in the repository at `root`. Its methods add what is wrong with it to `problems`."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.problems: list[str] = []
        self._pages = sorted(path.relative_to(root) for path in (root / DOCS).rglob("*.md"))

    def write_pages(self, destination: Path) -> None:
        """Write the pages of docs/, and one for each file and folder that links lead to."""
        sources = list(self._pages)
        for source in sources:  # The list grows as links are found.
            file = destination / self._locate(source)
            file.parent.mkdir(parents=True, exist_ok=True)
            if source.suffix in _IMAGES:
                shutil.copyfile(self.root / source, file)
            else:
                file.write_text(self._format_page(source, sources))

    def build_navigation(self) -> list[Entry]:
        """Return a section for each heading of the table of contents, with the pages that it links to as a whole."""
        listed = {CONTENTS}
        navigation: list[Entry] = [str(self._locate(CONTENTS))]
        for section in re.split(r"^## ", (self.root / CONTENTS).read_text(), flags=re.M)[1:]:
            pages = self._list_linked_pages(CONTENTS, section)
            if entries := [self._build_entry(page, listed) for page in pages if page not in listed]:
                navigation.append({section.partition("\n")[0]: entries})
        indexes = {folder: index for index, folder in FOLDER_INDEXES.items()}
        for page in self._pages:
            if page not in listed:
                index = indexes.get(page.parent, CONTENTS)
                self.problems.append(
                    f"{page} is not in the navigation. Link to it in {CONTENTS if index == page else index}."
                )
        return navigation

    def _build_entry(self, page: Path, listed: set[Path]) -> Entry:
        listed.add(page)
        if page not in FOLDER_INDEXES:
            return str(self._locate(page))
        text = (self.root / page).read_text()
        linked = self._list_linked_pages(page, text)
        members = [member for member in linked if member.parent == FOLDER_INDEXES[page] and member not in listed]
        listed.update(members)
        title = text.partition("\n")[0].removeprefix("# ")
        return {title: [str(self._locate(member)) for member in (page, *members)]}

    def _list_linked_pages(self, source: Path, text: str) -> list[Path]:
        links = (link for link in list_links(text) if link.endswith(".md") and not urlsplit(link).scheme)
        pages = dict.fromkeys(_resolve(source, link) for link in links)
        return [page for page in pages if (self.root / page).exists()]

    def _locate(self, source: Path) -> Path:
        """Return where the site has `source`."""
        path = source.relative_to(DOCS) if source.is_relative_to(DOCS) else REPOSITORY / source
        if (self.root / source).is_dir():
            return path / "index.md"
        return path if source.suffix in (".md", *_IMAGES) else path.with_name(f"{path.name}.md")

    def _format_page(self, source: Path, sources: list[Path]) -> str:
        """Return the page for `source`, and add what it links to to `sources`."""

        def rewrite_link(link: str, base: Path = source) -> str:
            path, separator, anchor = link.partition("#")
            if not path or urlsplit(link).scheme:
                return link
            target = _resolve(base, path)
            if target.is_absolute() or ".." in target.parts or not (self.root / target).exists():
                self.problems.append(f"{source} links to {link}, which is not in the repository.")
                return link
            if (self.root / target / "README.md").exists():
                target /= "README.md"
            if target not in sources:
                sources.append(target)
            return os.path.relpath(self._locate(target), self._locate(source).parent) + separator + anchor

        if (self.root / source).is_dir():
            items = "".join(f"- [`{name}`]({name})\n" for name in self._list_tracked_files(source))
            text = f"# `{source}/`\n\nThis is a folder of the source code.\n\n{items}"
            return _NOT_SEARCHED + translate(text, lambda link: rewrite_link(link, source / "README.md"))
        text = (self.root / source).read_text()
        if source.suffix == ".md":
            return translate(text, rewrite_link)
        fence = "```" + max(re.findall("`+", text), key=len, default="")
        return f"{_NOT_SEARCHED}# `{source}`\n\n{fence}{source.suffix[1:]}\n{text.rstrip()}\n{fence}\n"

    def _list_tracked_files(self, folder: Path) -> list[str]:
        """Return only the files that Git tracks, because operators keep their keys in conf/."""
        if shutil.which("git") is None:
            return []
        listing = subprocess.run(["git", "ls-files", "-z"], cwd=self.root / folder, capture_output=True, text=True)
        return [name for name in listing.stdout.split("\0") if name]


def _resolve(source: Path, link: str) -> Path:
    return Path(os.path.normpath(source.parent / link))
