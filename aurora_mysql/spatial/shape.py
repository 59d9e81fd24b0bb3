"""A geometry together with its reference system, and its planar form for GEOS."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING

import numpy as np

from aurora_mysql.errors import ER
from aurora_mysql.spatial import geodesy
from aurora_mysql.spatial.geometry import EMPTY, Box, Geometry, Kind, SpatialError, check_size, invalid_data
from aurora_mysql.spatial.libraries import load_shapely
from aurora_mysql.spatial.reference_systems import PLANE, ReferenceSystem, get_system
from aurora_mysql.spatial.wkb import read_srid, read_stored, read_wkb, write_wkb

if TYPE_CHECKING:
    from shapely.geometry.base import BaseGeometry


#: The meridians at which the globe may be cut open, in order of preference.
CUTS = (-180, 0, *range(-170, 180, 20))
_MAX_CACHED_BYTES = 1 << 20
#: GEOS needs memory for each crossing of two edges, and n edges can cross n * n times.
_MAX_EDGE_PAIRS = 2_000_000
_PAIRS_PER_QUERY = 10_000_000


@dataclass(frozen=True, eq=False)
class Shape:
    """A geometry in a reference system. It keeps derived forms, because a constant is used for every row."""

    geometry: Geometry
    system: ReferenceSystem = PLANE

    @cached_property
    def box(self) -> Box:
        return self.geometry.box

    @cached_property
    def dimension(self) -> int | None:
        """The highest dimension of a part, or None if the geometry is empty."""
        return self.geometry.dimension

    @cached_property
    def point_count(self) -> int:
        return sum(map(len, self.geometry.paths()))

    @cached_property
    def geos(self) -> BaseGeometry:
        """The shapely geometry with the same coordinates."""
        return load_shapely().from_wkb(write_wkb(self.geometry))

    @cached_property
    def dense(self) -> Geometry:
        geodesy.require_degrees(self.system)
        return geodesy.densify(self.geometry, self.system)

    @cached_property
    def _unrolled(self) -> dict[int, Shape | None]:
        return {}

    def try_unroll(self, west: int) -> Shape | None:
        """Return a geographic shape as a planar one that lies east of the meridian `west`, unless it crosses it."""
        if west in self._unrolled:
            return self._unrolled[west]
        geometry = geodesy.try_unroll(self.dense, west)
        shape = None if geometry is None else Shape(geometry)
        if shape is None or west in CUTS[:2]:
            self._unrolled[west] = shape
        return shape


def _decode(stored: bytes) -> Shape:
    return Shape(read_stored(stored), get_system(read_srid(stored)))


_decode_cached = lru_cache(maxsize=8)(_decode)


def decode_shape(stored: bytes) -> Shape:
    """Parse a value in the storage format. Raises 3037, 3548."""
    return _decode_cached(stored) if len(stored) <= _MAX_CACHED_BYTES else _decode(stored)


def flatten(*shapes: Shape) -> Sequence[Shape]:
    """Return planar shapes that relate to each other as `shapes` do. Raises 1235 if there are none."""
    if not shapes[0].system.is_geographic:
        return shapes
    for west in CUTS:
        flat = [unrolled for shape in shapes if (unrolled := shape.try_unroll(west)) is not None]
        if len(flat) == len(shapes):
            return flat
    raise geodesy.pole_error()


def call_geos[T](operation: Callable[..., T], *shapes: Shape, **options: object) -> T:
    """Apply a shapely function to planar shapes. Raises 3037 if GEOS rejects them."""
    try:
        with np.errstate(all="ignore"):
            return operation(*(shape.geos for shape in shapes), **options)
    except load_shapely().errors.GEOSException:
        raise invalid_data() from None


def check_crossings(*shapes: Shape) -> None:
    """Raise 1235 if so many edges may cross each other that GEOS could exhaust the memory."""
    if sum(shape.point_count for shape in shapes if shape.dimension) ** 2 <= _MAX_EDGE_PAIRS:
        return
    shapely = load_shapely()
    paths = [np.array(path) for shape in shapes for path in shape.geometry.paths() if len(path) > 1]
    edges = shapely.linestrings(np.concatenate([np.stack([path[:-1], path[1:]], axis=1) for path in paths]))
    tree, step = shapely.STRtree(edges), max(1, _PAIRS_PER_QUERY // len(edges))
    remaining = _MAX_EDGE_PAIRS + 3 * len(edges)  # each edge meets itself and its two neighbours
    for start in range(0, len(edges), step):
        remaining -= tree.query(edges[start : start + step]).shape[1]
        if remaining < 0:
            raise SpatialError(
                ER.NOT_SUPPORTED_YET, f"geometries with over {_MAX_EDGE_PAIRS} pairs of edges that may cross"
            )


def from_geos(result: BaseGeometry) -> Geometry:
    """Convert a shapely geometry. As in MySQL, outer rings run counterclockwise and a single member stands alone."""
    shapely = load_shapely()
    if result.is_empty:
        return EMPTY
    check_size(int(shapely.get_num_coordinates(result)))
    if result.geom_type == "Polygon":
        result = shapely.geometry.polygon.orient(result)
    elif hasattr(result, "geoms"):
        members = [from_geos(member) for member in result.geoms if not member.is_empty]
        kind = Kind.__members__.get(result.geom_type.upper(), Kind.GEOMCOLLECTION)
        return members[0] if len(members) == 1 else Geometry(kind, members)
    return read_wkb(result.wkb)
