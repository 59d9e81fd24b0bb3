//! Builds the record of a commit that has only rows and counters (docs/internals/formats.md, "Redo records").

use std::cell::RefCell;

use zstd::bulk::Compressor;

use super::change::Change;
use crate::base::ids::TableId;
use crate::wire::msgpack::{Parsed, Token};

const FORMAT: u8 = 1;
const FLAG_ZSTD: u8 = 1;
const FLAG_BEFORE: u8 = 4;
const COMPRESS_FROM_BYTES: usize = 1024;

thread_local! {
    static COMPRESSOR: RefCell<Compressor<'static>> = RefCell::new(Compressor::new(1).expect("zstd has level 1"));
}

pub fn encode_body(time_us: i64, changes: &[Change], counters: &[(TableId, u64)]) -> Parsed<Vec<u8>> {
    let mut body = Vec::with_capacity(512);
    Token::Array(4).write(&mut body)?;
    Token::Int(time_us.into()).write(&mut body)?;
    Token::Array(changes.len()).write(&mut body)?;
    changes.iter().try_for_each(|change| change.write(&mut body))?;
    Token::Map(counters.len()).write(&mut body)?;
    for &(table, next) in counters {
        Token::Int(table.0.into()).write(&mut body)?;
        Token::Int(next.into()).write(&mut body)?;
    }
    Token::Nil.write(&mut body)?;
    Ok(body)
}

/// Adds the header to a body whose changes have before-images, and compresses it if that saves a tenth.
pub fn build_payload(body: &[u8]) -> Vec<u8> {
    if body.len() >= COMPRESS_FROM_BYTES {
        let packed = COMPRESSOR.with_borrow_mut(|it| it.compress(body)).expect("zstd accepts any bytes");
        let length = (body.len() as u64).to_be_bytes();
        if (length.len() + packed.len()) * 10 < body.len() * 9 {
            return [&[FORMAT, FLAG_BEFORE | FLAG_ZSTD][..], &length, &packed].concat();
        }
    }
    [&[FORMAT, FLAG_BEFORE], body].concat()
}
