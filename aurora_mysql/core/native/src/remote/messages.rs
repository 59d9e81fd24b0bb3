//! The messages of an append stream (docs/internals/formats.md). Each begins with the length of its remainder. No I/O.

use std::io;

use crate::volume::format::Encoded;

/// The random number by which a writer names a copy that it has opened in a storage service.
pub type Handle = u64;
/// The free bytes in a copy's segment if the copy acknowledges a batch, or `None` if it refuses.
pub type Outcome = Option<u64>;

const LENGTH_BYTES: usize = 4;
const MAX_MESSAGE_BYTES: usize = 256 << 20;
const REFUSED: u64 = u64::MAX;

pub struct Append {
    pub first_lsn: u64,
    pub last_lsn: u64,
    pub batch: Encoded,
}

pub fn describe_malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "a message of an append stream is malformed")
}

/// Returns the first message of `input`, if all of it has arrived.
pub fn find_message(input: &[u8]) -> io::Result<Option<&[u8]>> {
    match input.first_chunk().map(|&length| u32::from_le_bytes(length) as usize) {
        Some(length) if length > MAX_MESSAGE_BYTES => Err(describe_malformed()),
        length => Ok(length.and_then(|length| input.get(..LENGTH_BYTES + length))),
    }
}

pub fn encode_request(handles: &[Handle], first_lsn: u64, last_lsn: u64, batch: &Encoded) -> Vec<u8> {
    encode(&[&[first_lsn, last_lsn, handles.len() as u64], handles].concat(), &[&batch.fields, &batch.body])
}

pub fn decode_request(message: &[u8]) -> io::Result<(Vec<Handle>, Append)> {
    let mut rest = message.get(LENGTH_BYTES..).unwrap_or_default();
    let first_lsn = take_number(&mut rest)?;
    let last_lsn = take_number(&mut rest)?;
    let handles = (0..take_number(&mut rest)?).map(|_| take_number(&mut rest)).collect::<io::Result<Vec<_>>>()?;
    // The appender locks the copies in this order.
    let is_ascending = handles.is_sorted_by(|left, right| left < right);
    let (&fields, body) = rest.split_first_chunk().filter(|_| is_ascending).ok_or_else(describe_malformed)?;
    Ok((handles, Append { first_lsn, last_lsn, batch: Encoded { fields, body: body.to_vec() } }))
}

pub fn encode_response(outcomes: &[Outcome]) -> Vec<u8> {
    encode(&outcomes.iter().map(|outcome| outcome.unwrap_or(REFUSED)).collect::<Vec<_>>(), &[])
}

pub fn decode_response(message: &[u8], copies: usize) -> io::Result<Vec<Outcome>> {
    let mut rest =
        message.get(LENGTH_BYTES..).filter(|rest| rest.len() == 8 * copies).ok_or_else(describe_malformed)?;
    (0..copies).map(|_| take_number(&mut rest).map(|number| (number != REFUSED).then_some(number))).collect()
}

fn encode(numbers: &[u64], parts: &[&[u8]]) -> Vec<u8> {
    let length = size_of_val(numbers) + parts.iter().map(|part| part.len()).sum::<usize>();
    let mut message = Vec::with_capacity(LENGTH_BYTES + length);
    message.extend(u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes());
    message.extend(numbers.iter().flat_map(|number| number.to_le_bytes()));
    parts.iter().for_each(|part| message.extend_from_slice(part));
    message
}

fn take_number(input: &mut &[u8]) -> io::Result<u64> {
    let (&number, rest) = input.split_first_chunk().ok_or_else(describe_malformed)?;
    *input = rest;
    Ok(u64::from_le_bytes(number))
}
