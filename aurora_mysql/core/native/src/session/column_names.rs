//! Names the result columns of one execution: `SELECT a * 2` and `SELECT a * 3` share a statement, but not a name.

use crate::values::Value;
use crate::wire::literals::list_spellings;
use crate::wire::packet::{HEADER_BYTES, append_string};
use crate::wire::protocol::append_packet;

const MAX_NAME_CHARS: usize = 256;
/// The catalog, the database and two names of the table precede the name in a column's definition.
const STRINGS_BEFORE_NAME: usize = 4;

/// The fields of `ColumnName` in `core/types.py`.
pub struct ColumnName {
    pub column: usize,
    /// The fixed texts before, between and after the literals.
    pub texts: Vec<String>,
    /// The ascending positions of the literals in the command.
    pub literals: Vec<usize>,
    /// The name is the value of its only literal, without quotes and escapes.
    pub uses_value: bool,
}

impl ColumnName {
    fn render(&self, spellings: &[&[u8]], values: &[Value]) -> Option<String> {
        let mut name = self.texts.first()?.clone();
        for (&at, text) in self.literals.iter().zip(&self.texts[1..]) {
            match values.get(at)? {
                Value::Text(value) if self.uses_value => name = str::from_utf8(value).ok()?.into(),
                _ => name.extend([str::from_utf8(spellings.get(at)?).ok()?, text]),
            }
        }
        name.truncate(name.char_indices().nth(MAX_NAME_CHARS).map_or(name.len(), |(end, _)| end));
        Some(name)
    }
}

/// Gives the columns of the header at `out[start..]` their names in `sql`. Returns `None` if one is not UTF-8.
///
/// `names` are in the order of their columns.
pub fn rename(out: &mut Vec<u8>, start: usize, names: &[ColumnName], sql: &[u8], values: &[Value]) -> Option<()> {
    let Some(last) = names.iter().filter_map(|name| name.literals.last()).max() else { return Some(()) };
    let spellings = list_spellings(sql, last + 1)?;
    let header = out.split_off(start);
    let mut rest = &header[..];
    let mut packet_count = 0;
    for name in names {
        // The first packet has the number of columns.
        for _ in packet_count..=name.column {
            out.extend_from_slice(take_packet(&mut rest)?);
        }
        packet_count = name.column + 2;
        let (&[.., sequence], definition) = take_packet(&mut rest)?.split_first_chunk::<HEADER_BYTES>()?;
        let from_name = (0..STRINGS_BEFORE_NAME).try_fold(definition, |data, _| skip_string(data))?;
        let after_name = skip_string(from_name)?;
        let rendered = name.render(&spellings, values)?;
        append_packet(out, sequence, |payload| {
            payload.extend_from_slice(&definition[..definition.len() - from_name.len()]);
            append_string(payload, rendered.as_bytes());
            payload.extend_from_slice(after_name);
        });
    }
    out.extend_from_slice(rest);
    Some(())
}

fn take_packet<'a>(data: &mut &'a [u8]) -> Option<&'a [u8]> {
    let &[low, middle, high] = data.first_chunk()?;
    data.split_off(..HEADER_BYTES + u32::from_le_bytes([low, middle, high, 0]) as usize)
}

fn skip_string(data: &[u8]) -> Option<&[u8]> {
    match data {
        [0xfc, low, high, rest @ ..] => rest.get(usize::from(u16::from_le_bytes([*low, *high]))..),
        [length @ ..=250, rest @ ..] => rest.get(usize::from(*length)..),
        _ => None,
    }
}
