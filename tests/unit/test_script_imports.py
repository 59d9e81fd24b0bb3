"""Test that the Python scripts can be started outside the virtual environment."""

from __future__ import annotations

import os
import re
import sys

from tests.support.cluster import ROOT


def test_scripts_enter_the_venv_before_importing_dependencies() -> None:
    programs = [path for path in (ROOT / "scripts").rglob("*") if path.is_file() and os.access(path, os.X_OK)]
    scripts = [path for path in programs if path.read_bytes().startswith(b"#!/usr/bin/env python")]
    assert scripts
    for script in scripts:
        modules = re.findall(r"^(?:import|from(?= \S+ import)) ([\w.]+)", script.read_text(), re.MULTILINE)
        others = [name for name in modules if name.partition(".")[0] not in sys.stdlib_module_names]
        assert not others or others[0].startswith("tests.support.venv"), script
