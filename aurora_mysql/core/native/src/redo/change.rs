//! Encodes and decodes the changes in the body of a redo record (docs/internals/formats.md, "Body").

use std::sync::Arc;

use super::values::{make_date, make_datetime, pack, unpack, unpack_decimal};
use crate::values::rows::{RowSet, RowSetBuilder};
use crate::values::{Value, Values};
use crate::wire::msgpack::{Malformed, Parsed, Reader, Token};

const WRONG_LENGTH: Malformed = Malformed("the parts of a change differ in length");

pub enum Part<'a> {
    Rows(Arc<RowSet>),
    /// An Arrow stream, which Python reads and writes.
    Arrow(&'a [u8]),
}

/// The fields of Python's `TableChange`.
pub struct Change<'a> {
    pub table: u64,
    pub upserts: Part<'a>,
    pub deletes: Part<'a>,
    pub before: Option<(Option<Part<'a>>, Part<'a>)>,
    pub transactions: Option<&'a [u8]>,
}

/// Appends a row as an array of `width` items, and returns how many values it really has.
fn pack_row(row: &[u8], width: usize, out: &mut Vec<u8>) -> Parsed<usize> {
    Token::Array(width).write(out)?;
    Values(row).try_fold(0, |count, value| pack(value, out).map(|()| count + 1))
}

impl Part<'_> {
    fn write(&self, out: &mut Vec<u8>) -> Parsed<()> {
        let rows = match self {
            Self::Arrow(data) => return Token::Bytes(data).write(out),
            Self::Rows(rows) => rows,
        };
        out.reserve(rows.count_bytes() + rows.count_bytes() / 8);
        Token::Array(rows.len()).write(out)?;
        let mut width = 0;
        rows.entries().try_for_each(|entry| {
            let Some(row) = entry else { return Token::Nil.write(out) };
            // Counting the values first would decode each row twice, and most rows have the width of the previous one.
            let start = out.len();
            let count = pack_row(row, width, out)?;
            if count != width {
                out.truncate(start);
                width = pack_row(row, count, out)?;
            }
            Ok(())
        })
    }

    fn count_rows(&self) -> Option<usize> {
        if let Self::Rows(rows) = self { Some(rows.len()) } else { None }
    }
}

impl<'a> Change<'a> {
    pub fn write(&self, out: &mut Vec<u8>) -> Parsed<()> {
        let columns = Some(&self.upserts).filter(|part| matches!(part, Part::Arrow(_)));
        let write = |part: Option<&Part>, out: &mut Vec<u8>| match part {
            Some(part) => part.write(out),
            None => Token::Nil.write(out),
        };
        let transactions = self.transactions.filter(|_| self.before.is_some());
        let length = if self.before.is_some() { 5 } else { 3 + usize::from(columns.is_some()) };
        Token::Array(length + usize::from(transactions.is_some())).write(out)?;
        Token::Int(self.table.into()).write(out)?;
        write(columns.is_none().then_some(&self.upserts), out)?;
        self.deletes.write(out)?;
        if length > 3 {
            write(columns, out)?;
        }
        if let Some((old_values, deleted)) = &self.before {
            Token::Array(2).write(out)?;
            write(old_values.as_ref(), out)?;
            deleted.write(out)?;
        }
        transactions.map_or(Ok(()), |numbers| Token::Bytes(numbers).write(out))
    }

    fn read(reader: &mut Reader<'a>) -> Parsed<Self> {
        let length = reader.read_array()?;
        if !(3..=6).contains(&length) {
            return Err(Malformed("a change has the wrong number of parts"));
        }
        let table = reader.read_int()?;
        let rows = (!reader.skip_nil()).then(|| read_part(reader, false)).transpose()?;
        let deletes = read_part(reader, false)?;
        let columns = (length > 3 && !reader.skip_nil()).then(|| read_columns(reader)).transpose()?;
        let upserts = columns.or(rows).ok_or(Malformed("a change lacks its upserts"))?;
        let mut before = None;
        if length > 4 && !reader.skip_nil() {
            (reader.read_array()? == 2).then_some(()).ok_or(Malformed("the before-images are not a pair"))?;
            let old_values = (!reader.skip_nil()).then(|| read_part(reader, true)).transpose()?;
            if old_values.as_ref().and_then(Part::count_rows).zip(upserts.count_rows()).is_some_and(|(a, b)| a != b) {
                return Err(WRONG_LENGTH);
            }
            before = Some((old_values, read_part(reader, true)?));
        }
        let transactions = (length > 5).then(|| reader.read_bytes()).transpose()?;
        Ok(Self { table, upserts, deletes, before, transactions })
    }
}

/// Returns a body's commit time and changes, and the bytes of its other elements.
pub fn read_body(body: &[u8]) -> Parsed<(i64, Vec<Change<'_>>, &[u8])> {
    let mut reader = Reader(body);
    (reader.read_array()? == 4).then_some(()).ok_or(Malformed("the body has the wrong number of parts"))?;
    let commit_time_us = reader.read_int()?;
    let changes = (0..reader.read_array()?).map(|_| Change::read(&mut reader)).collect::<Parsed<_>>()?;
    Ok((commit_time_us, changes, reader.0))
}

fn read_part<'a>(reader: &mut Reader<'a>, may_lack_rows: bool) -> Parsed<Part<'a>> {
    let count = match reader.read()? {
        Token::Bytes(data) => return Ok(Part::Arrow(data)),
        Token::Array(count) => count,
        _ => return Err(Malformed("a change lacks its rows")),
    };
    let mut rows = RowSetBuilder::default();
    for _ in 0..count {
        if may_lack_rows && reader.skip_nil() {
            rows.push(None);
        } else {
            (0..reader.read_array()?).try_for_each(|_| unpack(reader.read()?, &mut rows.data))?;
            rows.end_row();
        }
    }
    Ok(Part::Rows(rows.finish().into()))
}

/// Reads an Arrow stream, or the msgpack columns in which earlier releases wrote many rows.
fn read_columns<'a>(reader: &mut Reader<'a>) -> Parsed<Part<'a>> {
    let width = match reader.read()? {
        Token::Bytes(data) => return Ok(Part::Arrow(data)),
        Token::Array(length @ 2..) => length - 1,
        _ => return Err(Malformed("rows have no columns")),
    };
    let count = reader.read_int()?;
    let columns = (0..width).map(|_| read_column(reader, count)).collect::<Parsed<Vec<_>>>()?;
    let (mut columns, mut rows) =
        (columns.iter().map(|data| Values(data)).collect::<Vec<_>>(), RowSetBuilder::default());
    for _ in 0..count {
        columns.iter_mut().filter_map(Iterator::next).for_each(|value| value.write(&mut rows.data));
        rows.end_row();
    }
    Ok(Part::Rows(rows.finish().into()))
}

fn read_column(reader: &mut Reader, count: usize) -> Parsed<Vec<u8>> {
    let (mut values, length) = (Vec::new(), reader.read_array()?);
    match (length, reader.read_int::<u8>()?, reader.read()?) {
        (2, kind @ (0 | 1), Token::Array(length)) if length == count => {
            for _ in 0..count {
                match reader.read()? {
                    Token::Text(text) if kind == 1 => unpack_decimal(text, &mut values)?,
                    token => unpack(token, &mut values)?,
                }
            }
        }
        (2, kind @ 2..=4, Token::Bytes(data)) if Some(data.len()) == count.checked_mul(8) => {
            for &word in data.as_chunks().0 {
                match (kind, i64::from_le_bytes(word)) {
                    (_, i64::MIN) => Value::Null,
                    (2, time_us) => make_datetime(time_us)?,
                    (3, days) => make_date(days)?,
                    (_, time_us) => Value::Time(time_us),
                }
                .write(&mut values);
            }
        }
        _ => return Err(Malformed("a column has an unknown kind or the wrong length")),
    }
    Ok(values)
}
