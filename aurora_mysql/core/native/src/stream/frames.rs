//! The frames that the core reads or writes. `redo/frames.py` lists all types. They have the header of a link's frames.

use crate::routing::link;
use crate::wire::msgpack::{Malformed, Parsed, Reader, Token};

pub const WELCOME: u8 = 2;
pub const REDO: u8 = 4;
pub const HEARTBEAT: u8 = 5;
pub const ACK: u8 = 6;
pub const SYNC: u8 = 8;
pub const SYNCED: u8 = 9;
pub const TABLES_LOCKED: u8 = 10;
pub const READ_VIEWS: u8 = 11;
pub const PRESSURE: u8 = 13;

pub fn append_tokens(out: &mut Vec<u8>, tokens: &[Token]) {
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
