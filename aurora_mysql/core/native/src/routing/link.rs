//! The frames of a link that carry commands and their results. `session/routing/link_protocol.py` explains them.

#![deny(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use crate::transaction::Isolation;
use crate::wire::msgpack::{Malformed, Parsed, Reader, Token};

pub const COMMAND: u8 = 3;
pub const DATA: u8 = 16;
pub const DONE: u8 = 17;
pub const STARTED: u8 = 19;
pub const NEEDS_WRITER: u8 = 20;

pub const ONLY_READ: u8 = 1;
pub const CONFIRM_START: u8 = 2;

pub const HOLDS_RESOURCES: u8 = 1;
pub const HOLDS_DATA: u8 = 2;
pub const AUTOCOMMIT: u8 = 4;
pub const READ_ONLY_BY_DEFAULT: u8 = 8;
pub const TRANSACTION_IS_EMPTY: u8 = 16;

pub const HEADER_BYTES: usize = 5;

/// ROW_COUNT(), FOUND_ROWS() and LAST_INSERT_ID().
pub type Counters = (i128, i128, i128);
/// Serialized parts of a session's state, by key. `None` deletes a key.
pub type Changes<'a> = Vec<(&'a [u8], Option<&'a [u8]>)>;

/// Returns the type and the body of the first frame, if it is complete.
pub fn read_frame(input: &[u8]) -> Option<(u8, &[u8])> {
    let ([length @ .., kind], rest) = input.split_first_chunk::<HEADER_BYTES>()?;
    Some((*kind, rest.get(..u32::from_le_bytes(*length) as usize)?))
}

#[expect(clippy::indexing_slicing, clippy::arithmetic_side_effects, reason = "this writes into its own output")]
pub fn append_frame(out: &mut Vec<u8>, kind: u8, write: impl FnOnce(&mut Vec<u8>) -> Parsed<()>) -> Parsed<()> {
    let start = out.len();
    out.extend([0, 0, 0, 0, kind]);
    write(out)?;
    let length = u32::try_from(out.len() - start - HEADER_BYTES).map_err(|_| Malformed("a frame is too long"))?;
    out[start..][..4].copy_from_slice(&length.to_le_bytes());
    Ok(())
}

#[derive(Debug, PartialEq)]
pub struct Request<'a> {
    pub options: u8,
    pub lsn: u64,
    pub counters: Counters,
    pub changes: Changes<'a>,
    pub read_only_isolation: Option<&'a [u8]>,
    pub payload: &'a [u8],
}

impl<'a> Request<'a> {
    pub fn read(body: &'a [u8]) -> Parsed<Self> {
        let reader = &mut open(body, 6)?;
        let (options, lsn, counters) = (reader.read_int()?, reader.read_int()?, read_counters(reader)?);
        let (changes, read_only_isolation) = (read_changes(reader)?, read_optional_text(reader)?);
        Ok(Self { options, lsn, counters, changes, read_only_isolation, payload: reader.read_bytes()? })
    }

    pub fn write(&self, out: &mut Vec<u8>) -> Parsed<()> {
        append_frame(out, COMMAND, |out| {
            write_all(&[Token::Array(6), Token::Int(self.options.into()), Token::Int(self.lsn.into())], out)?;
            write_state(self.counters, &self.changes, out)?;
            write_all(&[self.read_only_isolation.map_or(Token::Nil, Token::Text), Token::Bytes(self.payload)], out)
        })
    }
}

pub struct Report<'a> {
    pub flags: u8,
    pub isolation: Option<Isolation>,
    pub lsn: u64,
    pub counters: Counters,
    pub changes: Changes<'a>,
}

impl<'a> Report<'a> {
    pub fn read(body: &'a [u8]) -> Parsed<Self> {
        let reader = &mut open(body, 5)?;
        // A later release may have more flags.
        let flags = reader.read_int::<u64>()? as u8;
        let find = |label| Isolation::ALL.into_iter().find(|level| level.label().as_bytes() == label);
        let isolation = read_optional_text(reader)?.map(|label| find(label).ok_or(Malformed("a level is unknown")));
        let (isolation, lsn, counters) = (isolation.transpose()?, reader.read_int()?, read_counters(reader)?);
        Ok(Self { flags, isolation, lsn, counters, changes: read_changes(reader)? })
    }

    pub fn write(&self, out: &mut Vec<u8>) -> Parsed<()> {
        append_frame(out, DONE, |out| {
            let isolation = self.isolation.map_or(Token::Nil, |level| Token::Text(level.label().as_bytes()));
            write_all(&[Token::Array(5), Token::Int(self.flags.into()), isolation, Token::Int(self.lsn.into())], out)?;
            write_state(self.counters, &self.changes, out)
        })
    }
}

fn open(body: &[u8], fields: usize) -> Parsed<Reader<'_>> {
    let mut reader = Reader(body);
    (reader.read_array()? == fields).then_some(reader).ok_or(Malformed("a message has the wrong number of fields"))
}

fn read_counters(reader: &mut Reader) -> Parsed<Counters> {
    *reader = open(reader.0, 3)?;
    Ok((reader.read_int()?, reader.read_int()?, reader.read_int()?))
}

fn read_optional_text<'a>(reader: &mut Reader<'a>) -> Parsed<Option<&'a [u8]>> {
    match reader.read()? {
        Token::Nil => Ok(None),
        Token::Text(text) => Ok(Some(text)),
        _ => Err(Malformed("a string is missing")),
    }
}

fn read_changes<'a>(reader: &mut Reader<'a>) -> Parsed<Changes<'a>> {
    let count = match reader.read()? {
        Token::Nil => 0,
        Token::Map(count) => count,
        _ => return Err(Malformed("the changes are missing")),
    };
    let read = |_| {
        let key = read_optional_text(reader)?.ok_or(Malformed("a key is missing"))?;
        Ok((key, (!reader.skip_nil()).then(|| reader.read_bytes()).transpose()?))
    };
    (0..count).map(read).collect()
}

fn write_all(tokens: &[Token], out: &mut Vec<u8>) -> Parsed<()> {
    tokens.iter().try_for_each(|token| token.write(out))
}

fn write_state(counters: Counters, changes: &Changes, out: &mut Vec<u8>) -> Parsed<()> {
    let map = if changes.is_empty() { Token::Nil } else { Token::Map(changes.len()) };
    write_all(&[Token::Array(3), Token::Int(counters.0), Token::Int(counters.1), Token::Int(counters.2), map], out)?;
    changes
        .iter()
        .try_for_each(|&(key, value)| write_all(&[Token::Text(key), value.map_or(Token::Nil, Token::Bytes)], out))
}
