"""Transformation of coordinates between reference systems, and access to pyproj's geodesics."""

from __future__ import annotations

import math
from concurrent.futures import ThreadPoolExecutor
from functools import lru_cache
from typing import Any

from aurora_mysql.errors import ER
from aurora_mysql.spatial.geometry import Geometry, Position, SpatialError, invalid_data
from aurora_mysql.spatial.libraries import load_pyproj
from aurora_mysql.spatial.reference_systems import ReferenceSystem

#: pyproj ties a PROJ context to Python's state of the thread that first uses it. DuckDB's threads lose that state after
#: every call of a Python function, so everything that needs a context runs on this thread.
_PROJ_THREAD = ThreadPoolExecutor(1, thread_name_prefix="proj")


@lru_cache(maxsize=64)
def get_geod(system: ReferenceSystem) -> Any:
    """Return the `pyproj.Geod` of a geographic system, which any thread may use."""
    return _PROJ_THREAD.submit(load_pyproj).result().Geod(a=system.semi_major_m, f=system.flattening)


@lru_cache(maxsize=64)
def _get_transformer(source_srid: int, target_srid: int) -> Any:
    pyproj = load_pyproj()
    try:
        # Without a known datum shift, PROJ's estimate could be hundreds of metres off.
        return pyproj.Transformer.from_crs(source_srid, target_srid, always_xy=True, allow_ballpark=False)
    except pyproj.exceptions.ProjError:
        raise SpatialError(ER.TRANSFORM_TARGET_SRS_NOT_SUPPORTED, target_srid) from None


def _transform_positions(positions: list[Position], source_srid: int, target_srid: int) -> list[Position]:
    xs, ys = _get_transformer(source_srid, target_srid).transform(*zip(*positions, strict=True))
    if not all(map(math.isfinite, (*xs, *ys))):
        raise invalid_data()
    return list(zip(xs, ys, strict=True))


def transform(geometry: Geometry, source: ReferenceSystem, target: ReferenceSystem) -> Geometry:
    """Return `geometry` in the coordinates of `target`. Raises 3741, 3742, or 3037 outside a projection's domain."""
    if source == target:
        return geometry
    if not source.srid or not target.srid:
        raise SpatialError(
            ER.TRANSFORM_TARGET_SRS_NOT_SUPPORTED if source.srid else ER.TRANSFORM_SOURCE_SRS_NOT_SUPPORTED, 0
        )
    if geometry.is_empty:
        return geometry
    moved = iter(_PROJ_THREAD.submit(_transform_positions, geometry.positions(), source.srid, target.srid).result())
    return geometry.map_paths(lambda path: [next(moved) for _ in path])
