"""Test that the top-level modules of the Rust crate form the layers that `lib.rs` lists, and so have no cycles."""

from __future__ import annotations

import re
from pathlib import Path

SOURCES = Path(__file__).parents[3] / "aurora_mysql/core/native/src"


def read_layers() -> dict[str, int]:
    """Return the layer of each module, counted from the lowest. A blank line in `lib.rs` starts a layer."""
    groups = (SOURCES / "lib.rs").read_text().split("\n\n")
    return {name: layer for layer, group in enumerate(groups) for name in re.findall(r"^mod (\w+);", group, re.M)}


def list_imported_modules(code: str, depth: int) -> list[str]:
    """Return the top-level modules that some code names. `depth` counts the modules from the root to the code's own.

    A list such as `crate::{a, b}` gives "{", which is in no layer.
    """
    code = re.sub(r"//.*", "", code)
    # In an inline module, such as that of the tests, `super` is one level deeper. Its lines are indented.
    from_root = rf"(?:\bcrate::|^(?:pub )?use (?:super::){{{depth}}})"
    return re.findall(from_root + r"(\w+|\{)", code, re.M)


def test_imports_are_found() -> None:
    code = "use crate::a::B; // crate::c\nuse super::d;\nuse super::super::e::F;\nfn g() { crate::h::i() }"
    assert list_imported_modules(code, 2) == ["a", "e", "h"]


def test_every_top_level_module_is_a_directory_in_a_layer() -> None:
    assert {path.name for path in SOURCES.iterdir()} == {"lib.rs", *read_layers()}


def test_a_module_imports_only_from_lower_layers() -> None:
    layers, violations = read_layers(), set[str]()
    for path in SOURCES.glob("*/**/*.rs"):
        parts = path.relative_to(SOURCES).parts
        for imported in list_imported_modules(path.read_text(), len(parts) - (path.name == "mod.rs")):
            if imported != parts[0] and not (imported in layers and layers[imported] < layers[parts[0]]):
                violations.add(f"{'/'.join(parts)} imports {imported}")
    assert not violations
