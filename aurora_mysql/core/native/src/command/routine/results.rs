//! Encodes the result sets of a procedure.

use serde::Deserialize;

use crate::context::panics::contain;
use crate::context::{Attempt, Declined, MAX_RESPONSE_BYTES, ResultSets, require};
use crate::exec::output::Output;
use crate::values::Row;
use crate::wire::packet::HEADER_BYTES;
use crate::wire::protocol::{STATUS_MORE_RESULTS, append_eof, append_packet};

#[derive(Deserialize)]
pub struct ResultFormat {
    /// The packets with the column count and definitions.
    header: Vec<u8>,
    /// The encodings in the text and the binary protocol.
    outputs: [Output; 2],
    max_byte: u8,
}

pub struct ResultWriter {
    pub sets: ResultSets,
    pub is_binary: bool,
    pub deprecates_eof: bool,
}

impl ResultWriter {
    pub fn append(&mut self, format: &ResultFormat, rows: &[Row], status: u16) -> Attempt<()> {
        let ResultSets { packets, packet_count, rows_sent, .. } = &mut self.sets;
        let mut number =
            |count: usize| std::mem::replace(packet_count, packet_count.wrapping_add(count as u8)).wrapping_add(1);
        let (mut header, status) = (&format.header[..], status | STATUS_MORE_RESULTS);
        while let Some((&[low, middle, high, _], rest)) = header.split_first_chunk::<HEADER_BYTES>() {
            let (payload, rest) = rest.split_at(u32::from_le_bytes([low, middle, high, 0]) as usize);
            append_packet(packets, number(1), |out| out.extend_from_slice(payload));
            header = rest;
        }
        if !self.deprecates_eof {
            append_eof(packets, number(1), status, 0, false);
        }
        let (output, first) = (&format.outputs[usize::from(self.is_binary)], number(rows.len()));
        contain(|| output.append_rows(rows, format.max_byte, packets, first))??;
        append_eof(packets, number(1), status, 0, self.deprecates_eof);
        *rows_sent += rows.len() as u64;
        require(packets.len() <= MAX_RESPONSE_BYTES, Declined::ManyRows)
    }
}
