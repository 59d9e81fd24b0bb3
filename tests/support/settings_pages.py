"""Format the sample configuration file and the reference of the settings, from the declarations in `ClusterConfig`."""

from __future__ import annotations

import ast
import inspect
import itertools
import json
import re
import textwrap
from collections.abc import Callable, Iterator
from pathlib import Path

from aurora_mysql.cluster.state.config import SETTINGS, ClusterConfig
from aurora_mysql.cluster.state.config_declarations import Heirs, Section, Setting
from aurora_mysql.cluster.state.config_sections import INSTANCES
from aurora_mysql.cluster.state.config_values import unit_of

_ROOT = Path(__file__).resolve().parents[2]
#: The reference page is written by hand up to this line.
_MARK = "<!-- scripts/generate-settings writes the rest of this page from aurora_mysql/cluster/state/config.py. -->\n"

_SAMPLE_HEAD = """\
## This file configures an aurora-mysql cluster. No setting is required. Unless noted, a change needs a restart.
## Each setting is shown with its default, except the two memory sizes whose defaults depend on the machine. To change a
## setting, remove the "#" before it. Options of `aurora-mysql start` override this file.
## Sizes and durations are bytes and seconds, or they have a unit and are in quotes: "1G" (1024 MiB), "10m".
"""
_SAMPLE_TABLES = """\
## To choose addresses or promotion tiers, add one table per instance. The id, host and port below are examples.
## Drivers that derive instance addresses from a pattern need one address per instance, all with the same port.
## The tier is 0 to 15. The reader with the lowest tier is promoted first, unless it lags badly.
# [[instance]]
# id = "instance-1"
# host = "127.0.0.11"
# port = 3306
# tier = 1

## Each [[security_group]] allows clients from some networks (docs/aws/security-groups.md). Without any, all are
## allowed. A group without `ports` applies to all ports.
# [[security_group]]
# sources = ["10.0.0.0/16", "127.0.0.1"]
# ports = ["3306-3308"]
"""


def format_files() -> dict[Path, str]:
    """Return the text that the sample and the reference page must have."""
    descriptions, page = read_descriptions(), _ROOT / "docs/reference/settings.md"
    introduction = page.read_text().partition(_MARK)[0]
    # The descriptions' links are relative to docs/, and the page is one folder below.
    reference = re.sub(r"\]\((?=\w+/)", "](../", "\n".join([_MARK, *_format_reference(descriptions)]))
    return {
        _ROOT / "conf/helm/known-settings.yaml": _format_known_settings(),
        _ROOT / "conf" / "cluster.toml": "\n".join(_format_sample(descriptions)),
        page: introduction + reference,
    }


def _format_known_settings() -> str:
    sections = _group_by_section().items()
    lines = (f"{section.name}: {json.dumps([one.key for one in settings])}\n" for section, settings in sections)
    return "# The keys that the value `settings` accepts. scripts/generate-settings writes this file.\n" + "".join(
        lines
    )


def read_descriptions() -> dict[str, str]:
    """Return the string below each field of `ClusterConfig`. Python discards these, so they come from the source."""
    body = ast.parse(inspect.getsource(ClusterConfig)).body[0].body
    return {
        field.target.id: " ".join(below.value.value.split())
        for field, below in itertools.pairwise(body)
        if isinstance(field, ast.AnnAssign) and isinstance(below, ast.Expr)
    }


def _group_by_section() -> dict[Section, list[Setting]]:
    sections: dict[Section, list[Setting]] = {}
    for setting in SETTINGS.values():
        sections.setdefault(setting.section, []).append(setting)
    return sections


def _format_sample(descriptions: dict[str, str]) -> Iterator[str]:
    yield _SAMPLE_HEAD
    for section, settings in _group_by_section().items():
        yield f"[{section.name}]\n{_format_comment(section.description)}"
        for setting in settings:
            comment = _format_comment(descriptions[setting.name])
            if limits := _format_range(setting):
                comment += _format_comment(f"The range is {limits}.")
            if setting.options.get("depends_on_memory"):
                comment += _format_comment("The value below is only an example.")
            yield f"{comment}# {setting.key} = {_format_toml(setting)}\n"
        if section is INSTANCES:
            yield _SAMPLE_TABLES


def _format_comment(markdown: str) -> str:
    text = re.sub(r"\[([^]]+)\]\(([^)#]+)[^)]*\)", r"\1 (docs/\2)", markdown).replace('`"', '"').replace('"`', '"')
    return "".join(f"## {line}\n" for line in textwrap.wrap(text, 117, break_on_hyphens=False))


def _format_toml(setting: Setting) -> str:
    return json.dumps(setting.default, default=str)


def _format_range(setting: Setting) -> str:
    if "between" not in setting.options:
        return ""
    low, high = (_format_amount(setting, limit) for limit in setting.options["between"])
    if "min_unless_zero" in setting.options:
        return f"0, or {_format_amount(setting, setting.options['min_unless_zero'])} to {high}"
    return f"{low} to {high}"


def _format_amount(setting: Setting, amount: float) -> str:
    """Return an amount in a form that the file accepts. A plain number of bytes has no unit there."""
    return setting.format_amount(amount).removesuffix(" bytes") if unit_of(setting.name) else str(amount)


def _format_default(setting: Setting) -> str:
    if setting.options.get("depends_on_memory"):
        return "Depends on the machine"
    return _format_amount(setting, setting.default) if unit_of(setting.name) else f"`{_format_toml(setting)}`"


def _format_reference(descriptions: dict[str, str]) -> Iterator[str]:
    yield "## Settings that other clusters get\n"
    yield _format_paragraph(
        "At each start, a cluster of the API takes these settings from the manager's configuration:"
        f" {_list_settings(lambda setting: setting.heirs is Heirs.ALL)}."
        " A cluster that other machines may reach also takes"
        f" {_list_settings(lambda setting: setting.heirs is Heirs.OPEN)}."
    )
    yield _format_paragraph(
        "A cluster that is restored from a bucket gets the settings that were set in the original, apart from these:"
        f" {_list_settings(lambda setting: not setting.is_restored)}."
    )
    yield "## All settings\n"
    for section, settings in _group_by_section().items():
        yield f"### `[{section.name}]`\n"
        yield _format_paragraph(section.description)
        rows = [
            f"| `{one.key}` | {_format_default(one)} | {_format_range(one)} | {descriptions[one.name]} |\n"
            for one in settings
        ]
        yield "".join(["| Key | Default | Range | Meaning |\n|---|---|---|---|\n", *rows])


def _format_paragraph(text: str) -> str:
    return textwrap.fill(text, 130, break_on_hyphens=False) + "\n"


def _list_settings(is_listed: Callable[[Setting], bool]) -> str:
    """Name the settings that `is_listed` accepts, by their section where that is shorter."""
    parts = []
    for section, settings in _group_by_section().items():
        listed = [f"`{setting.key}`" for setting in settings if is_listed(setting)]
        others = [f"`{setting.key}`" for setting in settings if not is_listed(setting)]
        if not others:
            parts.append(f"all of `[{section.name}]`")
        elif len(listed) > len(others):
            parts.append(f"`[{section.name}]` except {_join_words(others)}")
        elif listed:
            parts.append(f"{_join_words(listed)} in `[{section.name}]`")
    return "; ".join(parts)


def _join_words(words: list[str]) -> str:
    return " and ".join(filter(None, [", ".join(words[:-1]), words[-1]]))
