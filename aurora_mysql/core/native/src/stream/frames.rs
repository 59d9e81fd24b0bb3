//! The frames that the core reads or writes. `redo/frames.py` lists all types. They have the header of a link's frames.

use crate::routing::link;
use crate::wire::msgpack::{Malformed, Parsed, Reader, Token};

pub const WELCOME: u8 = 2;
pub const REDO: u8 = 4;
pub const HEARTBEAT: u8 = 5;
pub const ACK: u8 = 6;
pub const PROGRESS: u8 = 7;
pub const SYNC: u8 = 8;
pub const SYNCED: u8 = 9;
pub const TABLES_LOCKED: u8 = 10;
pub const READ_VIEWS: u8 = 11;
pub const PRESSURE: u8 = 13;

fn append_tokens(out: &mut Vec<u8>, tokens: &[Token]) {
    tokens.iter().try_for_each(|token| token.write(out)).expect("the stream's values fit msgpack");
}

/// Returns a frame whose body is `tokens`, followed by the msgpack in `rest`.
pub fn encode(kind: u8, tokens: &[Token], rest: &[u8]) -> Vec<u8> {
    let mut frame = Vec::with_capacity(rest.len() + 32);
    let write_body = |out: &mut Vec<u8>| {
        append_tokens(out, tokens);
        out.extend_from_slice(rest);
        Ok(())
    };
    link::append_frame(&mut frame, kind, write_body).expect("a frame has a few megabytes at most");
    frame
}

/// Removes the first frame from `input` if it is complete, and returns its type and its body.
pub fn take<'a>(input: &mut &'a [u8], limit_bytes: usize) -> Parsed<Option<(u8, &'a [u8])>> {
    if input.first_chunk().is_some_and(|&length| u32::from_le_bytes(length) as usize > limit_bytes) {
        return Err(Malformed("a frame is too long"));
    }
    Ok(link::read_frame(input).inspect(|(_, body)| *input = &input[link::HEADER_BYTES + body.len()..]))
}

pub fn open_array(reader: &mut Reader, length: usize) -> Parsed<()> {
    (reader.read_array()? == length).then_some(()).ok_or(Malformed("an array has the wrong length"))
}

pub fn read_number(reader: &mut Reader) -> Parsed<f64> {
    match reader.read()? {
        Token::Float(number) if number.is_finite() => Ok(number),
        Token::Int(number) => Ok(number as f64),
        _ => Err(Malformed("a number is missing")),
    }
}

/// Returns a heartbeat's VDL, and the Unix time at which it was sent.
pub fn read_heartbeat(reader: &mut Reader) -> Parsed<(u64, i64)> {
    open_array(reader, 4)?;
    let vdl = reader.read_int()?;
    let _epoch: u64 = reader.read_int()?;
    Ok((vdl, reader.read_int()?))
}

pub struct Record<'a> {
    pub lsn: u64,
    pub epoch: u64,
    pub ends_commit: bool,
    pub payload: &'a [u8],
}

impl<'a> Record<'a> {
    fn read(reader: &mut Reader<'a>) -> Parsed<Self> {
        open_array(reader, 4)?;
        let lsn = reader.read_int()?;
        let epoch = reader.read_int()?;
        let Token::Bool(ends_commit) = reader.read()? else { return Err(Malformed("a boolean is missing")) };
        Ok(Self { lsn, epoch, ends_commit, payload: reader.read_bytes()? })
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        append_tokens(out, &[Token::Array(4), Token::Int(self.lsn.into()), Token::Int(self.epoch.into())]);
        append_tokens(out, &[Token::Bool(self.ends_commit), Token::Bytes(self.payload)]);
    }
}

/// The body of a REDO frame.
pub struct Redo<'a> {
    pub vdl: u64,
    pub records: Vec<Record<'a>>,
}

impl<'a> Redo<'a> {
    /// Reads the consecutive records from `next_lsn` on. The first frame from the writer's ring may begin earlier.
    pub fn read(body: &'a [u8], next_lsn: u64) -> Parsed<Self> {
        let reader = &mut Reader(body);
        open_array(reader, 2)?;
        let vdl = reader.read_int()?;
        let mut records = Vec::new();
        for _ in 0..reader.read_array()? {
            let record = Record::read(reader)?;
            match record.lsn.checked_sub(next_lsn) {
                None => {}
                Some(number) if number != records.len() as u64 => return Err(Malformed("a record is missing")),
                Some(_) if record.lsn > vdl => return Err(Malformed("a record is beyond the VDL")),
                Some(_) => records.push(record),
            }
        }
        reader.0.is_empty().then_some(Self { vdl, records }).ok_or(Malformed("data follows the records"))
    }

    /// Returns the tokens that precede `count` records.
    pub fn make_head(vdl: u64, count: usize) -> [Token<'static>; 3] {
        [Token::Array(2), Token::Int(vdl.into()), Token::Array(count)]
    }

    pub fn encode_body(vdl: u64, records: &[Record]) -> Vec<u8> {
        let mut body = Vec::new();
        append_tokens(&mut body, &Self::make_head(vdl, records.len()));
        records.iter().for_each(|record| record.write(&mut body));
        body
    }
}
