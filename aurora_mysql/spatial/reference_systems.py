"""Spatial reference systems and units of length, from the pinned lists beside this module.

A line of reference_systems.txt has the SRID, the name and the unit. For a geographic system, the semi-major axis, the
inverse flattening and the axis order follow. definitions.xz has the WKT of the same systems in the same order.
"""

from __future__ import annotations

import lzma
import math
from dataclasses import dataclass
from functools import cache, lru_cache
from pathlib import Path

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.spatial.geometry import FUNCTION_NAME, Geometry, SpatialError

MAX_SRID = 2**32 - 1
WGS84_SRID = 4326
_DIRECTORY = Path(__file__).parent


@dataclass(frozen=True, slots=True)
class ReferenceSystem:
    srid: int
    name: str = ""
    #: Metres per unit, or radians per unit in a geographic system. SRID 0 has no unit.
    unit: float = 0.0
    semi_major_m: float = 0.0
    flattening: float = 0.0
    is_latitude_first: bool = False

    @property
    def is_geographic(self) -> bool:
        return self.semi_major_m > 0

    @property
    def half_turn(self) -> float:
        """180 degrees in the unit of a geographic system."""
        return round(math.pi / self.unit, 6)

    def check_range(self, geometry: Geometry, *, is_argument: bool = False) -> None:
        """Raise 3616 or 3617 for a longitude or latitude out of range; for a geometry argument, 3731 or 3732."""
        if not self.is_geographic:
            return
        half_turn = self.half_turn
        for position in geometry.positions():
            for axis, limit in enumerate((half_turn, half_turn / 2)):
                value = position[axis]
                if abs(value) <= limit:
                    continue
                if is_argument:
                    raise SpatialError(
                        (ER.GEOMETRY_PARAM_LONGITUDE_OUT_OF_RANGE, ER.GEOMETRY_PARAM_LATITUDE_OUT_OF_RANGE)[axis],
                        FUNCTION_NAME,
                        value,
                        -limit,
                        limit,
                    )
                raise SpatialError(
                    (ER.LONGITUDE_OUT_OF_RANGE, ER.LATITUDE_OUT_OF_RANGE)[axis], value, FUNCTION_NAME, -limit, limit
                )


PLANE = ReferenceSystem(0)


@cache
def _read_list() -> str:
    return (_DIRECTORY / "reference_systems.txt").read_text(encoding="utf-8")


@lru_cache(maxsize=256)
def get_system(srid: int) -> ReferenceSystem:
    """Return the reference system `srid`. Raises 3548 if there is none."""
    if srid == 0:
        return PLANE
    text = _read_list()
    start = text.find(f"\n{srid}\t") + 1
    if not start:
        raise mysql_error(ER.SRS_NOT_FOUND, srid)
    _, name, unit, *ellipsoid = text[start : text.index("\n", start)].split("\t")
    if not ellipsoid:
        return ReferenceSystem(srid, name, float(unit))
    semi_major_m, inverse_flattening, is_latitude_first = map(float, ellipsoid)
    flattening = 1 / inverse_flattening if inverse_flattening else 0.0
    return ReferenceSystem(srid, name, float(unit), semi_major_m, flattening, bool(is_latitude_first))


@cache
def list_definitions() -> list[tuple[int, str, str]]:
    """Return the SRID, the name and the WKT of every system except SRID 0."""
    definitions = lzma.decompress((_DIRECTORY / "definitions.xz").read_bytes()).decode().split("\n")
    lines = (line.split("\t") for line in _read_list().splitlines()[1:])
    return [(int(fields[0]), fields[1], text) for fields, text in zip(lines, definitions, strict=True)]


@cache
def list_length_units() -> dict[str, float]:
    """Return the metres per unit, by the name of the unit."""
    lines = (_DIRECTORY / "units.txt").read_text(encoding="utf-8").splitlines()
    return {name: float(metres) for name, metres in (line.split("\t") for line in lines)}


def convert_length(length: float, system: ReferenceSystem, unit_name: str) -> float:
    """Convert a length that was measured in `system` to the named unit. Raises 3882, 3902."""
    if not system.unit:
        raise SpatialError(ER.GEOMETRY_IN_UNKNOWN_LENGTH_UNIT, FUNCTION_NAME, unit_name)
    for name, metres in list_length_units().items():
        if name.lower() == unit_name.lower():
            return length * (1 if system.is_geographic else system.unit) / metres
    raise SpatialError(ER.UNIT_NOT_FOUND, unit_name[:64])
