//! Spatial functions for the usual cases of a search by region. `aurora_mysql/spatial/` decides all others.

use serde::Deserialize;

use super::Environment;
use crate::values::Value::{self, Bytes, Float, Int, Text};
use crate::values::geometry::{self, Bounds, Extent, MULTIPOLYGON, POINT, POLYGON, Position};

const WGS84_SRID: i128 = 4326;
/// A larger geometry may exceed a limit of the Python body.
const MAX_BYTES: usize = 512 << 10;
/// Within these limits, `find_margin` bounds the distance between a geographic edge and the straight line.
const MAX_EDGE_DEGREES: f64 = 10.0;
const MAX_LATITUDE: f64 = 80.0;

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Function {
    Point,
    /// Reads a point or a polygon on the plane or in WGS 84.
    FromText,
    /// Tests the bounding boxes of two geometries with this SRID.
    RelateBoxes {
        relation: Relation,
        srid: u32,
        is_geographic: bool,
    },
    /// Tests two geometries with this SRID.
    Relate {
        relation: Relation,
        srid: u32,
        is_geographic: bool,
    },
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Relation {
    Contains,
    Within,
    Covers,
    CoveredBy,
    Intersects,
}

pub fn call<'a>(function: Function, arguments: &[Value<'a>], environment: &Environment<'a>) -> Option<Value<'a>> {
    let stored = match (function, arguments) {
        (Function::Point, &[Float(x), Float(y)]) => {
            let mut stored = Vec::with_capacity(32);
            geometry::append_header(&mut stored, 0, POINT);
            stored.extend([x, y].into_iter().flat_map(f64::to_le_bytes));
            stored
        }
        (Function::FromText, &[Text(text)]) => read_text(str::from_utf8(text).ok()?, 0)?,
        (Function::FromText, &[Text(text), Int(srid @ (0 | WGS84_SRID))]) => {
            read_text(str::from_utf8(text).ok()?, srid as u32)?
        }
        (
            Function::RelateBoxes { relation, srid, is_geographic }
            | Function::Relate { relation, srid, is_geographic },
            &[Bytes(first), Bytes(second)],
        ) => {
            let is_reversed = matches!(relation, Relation::Within | Relation::CoveredBy);
            let [outer, inner] = if is_reversed { [second, first] } else { [first, second] };
            let (outer, inner) = (Shape::read(outer, srid, is_geographic)?, Shape::read(inner, srid, is_geographic)?);
            let relate = if let Function::Relate { .. } = function { relate_shapes } else { relate_boxes };
            return Some(Int(relate(relation, &outer, &inner)?.into()));
        }
        _ => return None,
    };
    let is_valid = stored.len() <= MAX_BYTES && geometry::visit(&stored, drop).is_some();
    is_valid.then(|| Bytes(environment.arena.alloc_slice_copy(&stored)))
}

fn strip_parentheses(text: &str) -> Option<&str> {
    text.trim_ascii().strip_prefix('(')?.strip_suffix(')')
}

fn read_text(text: &str, srid: u32) -> Option<Vec<u8>> {
    let append_position = |stored: &mut Vec<u8>, text: &str| {
        let mut numbers = text.split_ascii_whitespace().map(|number| number.parse::<f64>().ok());
        let ([first, second], None) = ([numbers.next()??, numbers.next()??], numbers.next()) else { return None };
        let position = if srid == 0 { [first, second] } else { [second, first] };
        stored.extend(position.into_iter().flat_map(f64::to_le_bytes));
        (srid == 0 || Bounds(position, position).is_on_globe()).then_some(())
    };
    let (name, body) = text.split_at(text.find('(')?);
    let (name, body, mut stored) = (name.trim_ascii(), strip_parentheses(body)?, Vec::with_capacity(128));
    if name.eq_ignore_ascii_case("point") {
        geometry::append_header(&mut stored, srid, POINT);
        append_position(&mut stored, body)?;
        return Some(stored);
    }
    let ring = strip_parentheses(body).filter(|_| name.eq_ignore_ascii_case("polygon"))?;
    geometry::append_header(&mut stored, srid, POLYGON);
    stored.extend([1, ring.split(',').count() as u32].into_iter().flat_map(u32::to_le_bytes));
    ring.split(',').try_for_each(|position| append_position(&mut stored, position))?;
    Some(stored)
}

struct Shape<'a> {
    stored: &'a [u8],
    extent: Extent,
    is_geographic: bool,
}

impl<'a> Shape<'a> {
    fn read(stored: &'a [u8], srid: u32, is_geographic: bool) -> Option<Self> {
        geometry::read_srid(stored).filter(|&own| own == srid && stored.len() <= MAX_BYTES)?;
        let extent =
            geometry::measure(stored, is_geographic).filter(|extent| !is_geographic || extent.is_regional())?;
        Some(Self { stored, extent, is_geographic })
    }

    /// Returns how far an edge may be from the straight line between its ends, with a factor of two to spare.
    fn find_margin(&self, start: Position, end: Position) -> Option<f64> {
        if !self.is_geographic {
            return Some(0.0);
        }
        let [width, height] = [0, 1].map(|axis| (end[axis] - start[axis]).abs());
        let latitude = start[1].abs().max(end[1].abs());
        let bend = (2.0 * latitude.to_radians().tan() + 0.02) * width * height + width * width / 2.0;
        (width.max(height) <= MAX_EDGE_DEGREES && latitude <= MAX_LATITUDE).then(|| bend.to_radians() / 4.0 + 1e-9)
    }

    /// Returns whether a point is inside a polygon, unless it is too near an edge or several rings overlap there.
    fn contains(&self, [x, y]: Position) -> Option<bool> {
        let (mut is_clear, mut shells, mut holes, mut is_in_shell) = (true, 0, 0, false);
        geometry::visit(self.stored, |path| {
            let mut is_inside = false;
            for (start, end) in path.list_edges() {
                let margin = self.find_margin(start, end).unwrap_or(f64::INFINITY);
                let low = [0, 1].map(|axis| start[axis].min(end[axis]) - margin);
                let high = [0, 1].map(|axis| start[axis].max(end[axis]) + margin);
                let (width, height) = (end[0] - start[0], end[1] - start[1]);
                let (left, right) = (width * (y - start[1]), height * (x - start[0]));
                let is_aside = (left - right).abs() > margin * width.hypot(height) + (left.abs() + right.abs()) * 1e-14;
                is_clear &= is_aside || !Bounds(low, high).meets(Bounds([x, y], [x, y]));
                let is_left = if x < low[0] || x > high[0] { x < low[0] } else { (left > right) == (height > 0.0) };
                is_inside ^= (start[1] > y) != (end[1] > y) && is_left;
            }
            if path.ring == 0 {
                (is_in_shell, shells) = (is_inside, shells + usize::from(is_inside));
            } else if is_inside {
                (is_clear, holes) = (is_clear && is_in_shell, holes + 1);
            }
        })?;
        (is_clear && shells <= 1 && holes <= 1).then_some(shells > holes)
    }
}

fn relate_shapes(relation: Relation, outer: &Shape, inner: &Shape) -> Option<bool> {
    if !outer.extent.outer.meets(inner.extent.outer) {
        return Some(false);
    }
    match (outer.extent.kind, inner.extent.kind) {
        (POLYGON | MULTIPOLYGON, POINT) => outer.contains(inner.extent.inner.0),
        (POINT, POLYGON | MULTIPOLYGON) if relation == Relation::Intersects => inner.contains(outer.extent.inner.0),
        _ => None,
    }
}

/// The true box of a geographic shape lies between the two of its `Extent`.
fn relate_boxes(relation: Relation, outer: &Shape, inner: &Shape) -> Option<bool> {
    let test = |outer: Bounds, inner: Bounds| match relation {
        Relation::Intersects => outer.meets(inner),
        Relation::Covers | Relation::CoveredBy => outer.covers(inner),
        Relation::Contains | Relation::Within => outer.covers(inner) && outer.overlaps(inner),
    };
    let (outer, inner) = (&outer.extent, &inner.extent);
    let results = [outer.inner, outer.outer].map(|one| [inner.inner, inner.outer].map(|other| test(one, other)));
    results.as_flattened().iter().all(|&result| result == results[0][0]).then_some(results[0][0])
}
