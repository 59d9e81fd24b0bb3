"""Spatial code refuses input that it can't handle correctly and cheaply, and loads its libraries late."""

import os
import subprocess
import sys

import pytest

from aurora_mysql.spatial.geometry import SpatialError, make_line
from aurora_mysql.spatial.operations import overlay
from aurora_mysql.spatial.reference_systems import get_system
from aurora_mysql.spatial.relations import relate
from aurora_mysql.spatial.shape import Shape
from aurora_mysql.spatial.wkb import check_stored, read_wkb, write_stored
from aurora_mysql.spatial.wkt import read_wkt
from tests.support.cluster import ROOT

_CHECK_IMPORTS = """
import sys
import aurora_mysql.sql.builtins.bootstrap
from aurora_mysql.spatial.libraries import load_pyproj
print("shapely" in sys.modules, "pyproj" in sys.modules, load_pyproj().network.is_network_enabled())
"""


def errno_of(function, *arguments):
    with pytest.raises(SpatialError) as raised:
        function(*arguments)
    return raised.value.to_mysql_error("f").errno


def test_deep_nesting_is_refused():
    assert errno_of(read_wkt, "GEOMETRYCOLLECTION(" * 10_000) == 1235
    assert errno_of(read_wkb, bytes.fromhex("010700000001000000") * 10_000) == 1235


def test_every_truncated_value_is_refused():
    stored = write_stored(read_wkt("GEOMETRYCOLLECTION(MULTIPOINT(1 2),POLYGON((0 0,1 0,1 1,0 0)))"), 0)
    assert {errno_of(check_stored, stored[:size]) for size in range(len(stored))} == {3037}


def test_millions_of_crossings_are_refused():
    zigzag = make_line([(number, number % 2 * 2000) for number in range(2000)])
    assert errno_of(overlay, "intersection", Shape(zigzag), Shape(zigzag.swap_axes())) == 1235


def test_a_polygon_around_a_pole_gets_no_planar_answer():
    cap, point = (
        Shape(read_wkt(text), get_system(4326)) for text in ("POLYGON((0 87,120 87,-120 87,0 87))", "POINT(1 89.5)")
    )
    assert errno_of(relate, "contains", cap, point) == 1235


def test_libraries_load_on_first_use_and_stay_offline():
    environment = {**os.environ, "PROJ_NETWORK": "ON"}
    output = subprocess.check_output([sys.executable, "-c", _CHECK_IMPORTS], cwd=ROOT, env=environment, text=True)
    assert output.split() == ["False", "False", "False"]
