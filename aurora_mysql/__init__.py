"""aurora-mysql: a MySQL-protocol cluster over a six-copy redo volume, executed by DuckDB."""

import tomllib
from pathlib import Path


def _read_version() -> str:
    """Return the version in pyproject.toml: a checkout has that file, and an installation has a copy of the number."""
    path = Path(__file__).parent.parent / "pyproject.toml"
    project = tomllib.loads(path.read_text("utf-8")).get("project", {}) if path.is_file() else {}
    if project.get("name") == "aurora-mysql":  # the metadata of an editable installation may be out of date
        return str(project["version"])
    from importlib import metadata  # noqa: PLC0415 (a checkout is spared this slow import)

    return metadata.version("aurora-mysql")


#: This is read at once, because an upgrade replaces the files while the process runs.
__version__ = _read_version()
