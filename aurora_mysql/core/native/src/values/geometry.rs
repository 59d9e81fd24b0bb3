//! Reads geometries in MySQL's storage format: the SRID in four bytes, followed by little-endian WKB.
//!
//! In a geographic system, x is the longitude in degrees, and an edge is the shortest path between its ends.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

pub type Position = [f64; 2];

pub const POINT: u32 = 1;
pub const POLYGON: u32 = 3;
pub const MULTIPOLYGON: u32 = 6;
const LINE: u32 = 2;
const COLLECTION: u32 = 7;
const LITTLE_ENDIAN: u8 = 1;
const MAX_DEPTH: usize = 64;
/// The box of a geographic shape with an edge over more degrees of longitude is the whole globe.
const MAX_EDGE_DEGREES: f64 = 160.0;

/// The lowest and the highest coordinates.
#[derive(Clone, Copy, PartialEq)]
pub struct Bounds(pub Position, pub Position);

const GLOBE: Bounds = Bounds([-180.0, -90.0], [180.0, 90.0]);

#[expect(clippy::indexing_slicing, reason = "an axis is 0 or 1")]
impl Bounds {
    pub fn meets(self, other: Self) -> bool {
        (0..2).all(|axis| self.0[axis] <= other.1[axis] && other.0[axis] <= self.1[axis])
    }

    pub fn covers(self, other: Self) -> bool {
        (0..2).all(|axis| self.0[axis] <= other.0[axis] && other.1[axis] <= self.1[axis])
    }

    pub fn is_on_globe(self) -> bool {
        GLOBE.covers(self)
    }

    /// Tests whether the interiors meet. A box without an area counts as a line or a point.
    pub fn overlaps(self, other: Self) -> bool {
        let is_same = |axis: usize| self.0[axis] == other.0[axis] && self.1[axis] == other.1[axis];
        (0..2).all(|axis| is_same(axis) || (self.0[axis] < other.1[axis] && other.0[axis] < self.1[axis]))
    }
}

/// The positions of a point, a line or a ring. `ring` is the number of a ring in its polygon.
#[derive(Clone, Copy)]
pub struct Path<'a> {
    positions: &'a [[u8; 16]],
    pub ring: usize,
}

impl Path<'_> {
    #[expect(clippy::indexing_slicing, reason = "an axis is 0 or 1")]
    fn list(self) -> impl Iterator<Item = Position> + Clone {
        self.positions.iter().map(|bytes| [0, 1].map(|axis| f64::from_le_bytes(bytes.as_chunks().0[axis])))
    }

    pub fn list_edges(self) -> impl Iterator<Item = (Position, Position)> {
        self.list().zip(self.list().skip(1))
    }
}

struct Reader<'a, F>(&'a [u8], F);

impl<'a, F: FnMut(Path<'a>)> Reader<'a, F> {
    fn read_count(&mut self, minimum: u32) -> Option<u32> {
        Some(u32::from_le_bytes(*self.0.split_off(..4)?.first_chunk()?)).filter(|count| *count >= minimum)
    }

    fn read_path(&mut self, count: u32, ring: Option<u32>) -> Option<()> {
        let positions = self.0.split_off(..(count as usize).checked_mul(16)?)?.as_chunks().0;
        let path = Path { positions, ring: ring.unwrap_or(0) as usize };
        let is_valid =
            path.list().flatten().all(f64::is_finite) && (ring.is_none() || positions.first() == positions.last());
        is_valid.then(|| self.1(path))
    }

    fn read(&mut self, depth: usize) -> Option<u32> {
        self.0.split_off_first().filter(|&&order| order == LITTLE_ENDIAN && depth < MAX_DEPTH)?;
        let kind = self.read_count(POINT).filter(|kind| *kind <= COLLECTION)?;
        let count = match kind {
            POINT => 1,
            LINE => self.read_count(2)?,
            _ => self.read_count((kind != COLLECTION).into())?,
        };
        match kind {
            POINT | LINE => self.read_path(count, None)?,
            POLYGON => {
                (0..count).try_for_each(|ring| self.read_count(4).and_then(|it| self.read_path(it, Some(ring))))?
            }
            _ => (0..count).try_for_each(|_| {
                self.read(depth.checked_add(1)?)
                    .filter(|&it| kind == COLLECTION || kind.checked_sub(3) == Some(it))
                    .map(drop)
            })?,
        }
        Some(kind)
    }
}

/// Passes the paths of a stored geometry to `accept`. Returns its WKB type, or `None` if it is malformed.
pub fn visit<'a>(stored: &'a [u8], accept: impl FnMut(Path<'a>)) -> Option<u32> {
    let mut reader = Reader(stored.get(4..)?, accept);
    reader.read(0).filter(|_| reader.0.is_empty())
}

pub fn read_srid(stored: &[u8]) -> Option<u32> {
    stored.first_chunk().copied().map(u32::from_le_bytes)
}

pub fn is_empty(stored: &[u8]) -> bool {
    let mut has_path = false;
    visit(stored, |_| has_path = true).is_some() && !has_path
}

/// Appends the SRID and the start of a geometry.
pub fn append_header(stored: &mut Vec<u8>, srid: u32, kind: u32) {
    stored.extend(srid.to_le_bytes().into_iter().chain([LITTLE_ENDIAN]).chain(kind.to_le_bytes()));
}

pub struct Extent {
    pub kind: u32,
    /// The box of the vertices.
    pub inner: Bounds,
    /// A box that also contains the edges, which on the globe bend towards a pole. It may reach beyond 180 degrees east.
    pub outer: Bounds,
}

impl Extent {
    /// Returns false for a geographic shape that may reach a pole or the 180th meridian.
    pub fn is_regional(&self) -> bool {
        self.outer.0[0] > GLOBE.0[0] && self.outer.1[0] < GLOBE.1[0]
    }

    /// Returns the outer box of a geographic shape, cut in two if it meets the 180th meridian.
    pub fn list_geographic_boxes(&self) -> Vec<Bounds> {
        let Bounds([west, south], [east, north]) = self.outer;
        if east < 180.0 || west <= -180.0 {
            return vec![self.outer];
        }
        // The subtraction undoes an addition that may have been rounded.
        vec![Bounds([west, south], [180.0, north]), Bounds([-180.0, south], [east - 360.0 + 1e-9, north])]
    }
}

/// Returns the extent of a stored geometry, or `None` if it is empty or malformed.
pub fn measure(stored: &[u8], is_geographic: bool) -> Option<Extent> {
    let (kind, inner, edge_degrees) = measure_vertices(stored, |longitude| longitude)?;
    if !is_geographic || !inner.is_on_globe() {
        return Some(Extent { kind, inner, outer: if is_geographic { GLOBE } else { inner } });
    }
    let mut outer = widen(inner, edge_degrees);
    if outer.0[0] <= -180.0 {
        let (_, turned, edge_degrees) = measure_vertices(stored, |x| if x < 0.0 { x + 360.0 } else { x })?;
        outer = Some(widen(turned, edge_degrees)).filter(|turned| *turned != GLOBE).unwrap_or(outer);
    }
    Some(Extent { kind, inner, outer })
}

/// Returns the WKB type, the box of the vertices, and the greatest width of an edge, after `turn` has moved each x.
#[expect(clippy::indexing_slicing, reason = "an axis is 0 or 1")]
fn measure_vertices(stored: &[u8], turn: impl Fn(f64) -> f64) -> Option<(u32, Bounds, f64)> {
    let (mut low, mut high, mut edge_width) = ([f64::INFINITY; 2], [f64::NEG_INFINITY; 2], 0.0f64);
    let kind = visit(stored, |path| {
        for position in path.list().map(|[x, y]| [turn(x), y]) {
            low = [0, 1].map(|axis| low[axis].min(position[axis]));
            high = [0, 1].map(|axis| high[axis].max(position[axis]));
        }
        edge_width =
            path.list_edges().map(|(start, end)| (turn(end[0]) - turn(start[0])).abs()).fold(edge_width, f64::max);
    })?;
    (low[0] <= high[0]).then_some((kind, Bounds(low, high), edge_width))
}

fn widen(Bounds(low, high): Bounds, edge_degrees: f64) -> Bounds {
    if edge_degrees > MAX_EDGE_DEGREES {
        return GLOBE;
    }
    // On a sphere, an edge between two points at one latitude rises to this one. The factor covers the ellipsoid.
    let raise = |latitude: f64| {
        let top = (latitude.to_radians().tan() / (edge_degrees / 2.0).to_radians().cos()).atan().to_degrees();
        if latitude > 0.0 && edge_degrees > 0.0 { latitude + (top - latitude) * 1.1 + 1e-9 } else { latitude }
    };
    let (south, north) = (-raise(-low[1]), raise(high[1]));
    // The box of a wider shape may go around the other side of the globe.
    let has_all_longitudes = south <= -90.0 || north >= 90.0 || low[0] <= -180.0 || high[0] - low[0] >= 180.0;
    if has_all_longitudes { Bounds([-180.0, south], [180.0, north]) } else { Bounds([low[0], south], [high[0], north]) }
}
