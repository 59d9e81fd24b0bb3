"""Load shapely and pyproj on first use, so that a process without spatial queries doesn't pay for their import."""

from __future__ import annotations

import importlib
from functools import cache
from types import ModuleType


@cache
def load_shapely() -> ModuleType:
    return importlib.import_module("shapely")


@cache
def load_pyproj() -> ModuleType:
    """Return pyproj with its downloads of grids turned off, whatever PROJ_NETWORK says."""
    pyproj = importlib.import_module("pyproj")
    pyproj.network.set_network_enabled(False)
    return pyproj
