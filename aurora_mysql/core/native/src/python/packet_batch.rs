//! Collects an execution's result rows as packets.

use pyo3::prelude::*;
use pyo3::types::PyByteArray;

use super::result::PacketEncoder;
use crate::exec::machine::State;
use crate::exec::plan::RESULT;
use crate::result::{PacketWriter, Result};

/// A batch ends with the row that reaches this size, so that it usually fits into a frame that a router relays natively.
const BATCH_BYTES: usize = 896 << 10;

pub struct PacketBatch {
    encoder: Py<PacketEncoder>,
    is_binary: bool,
    /// Rows are encoded before the program halts.
    pub is_streamed: bool,
    /// The rows with room for their headers, and the offset of each, as in Python's `EncodedRows`.
    data: Vec<u8>,
    bounds: Vec<u8>,
}

impl PacketBatch {
    pub fn new(encoder: Py<PacketEncoder>, is_binary: bool, is_streamed: bool) -> Self {
        Self { encoder, is_binary, is_streamed, data: Vec::new(), bounds: Vec::new() }
    }

    /// Moves result rows from `state` into the batch, and returns whether the batch is full.
    pub fn fill(&mut self, state: &mut State) -> Result<bool> {
        let (columns, rows, mut count) = (&self.encoder.get().0, &mut state.buffers[RESULT].rows, 0);
        // Growing would copy the rows several times.
        self.data.reserve(BATCH_BYTES.next_power_of_two().saturating_sub(self.data.len()));
        let mut writer = PacketWriter::new(columns, self.is_binary, &mut self.data);
        while let Some(row) = rows.get(count).filter(|_| writer.out.len() < BATCH_BYTES) {
            self.bounds.extend((writer.start_row() as u64).to_le_bytes());
            row.iter().take(columns.len()).enumerate().try_for_each(|(at, &value)| writer.append(at, value))?;
            count += 1;
        }
        rows.drain(..count);
        state.taken_rows += count;
        Ok(self.data.len() >= BATCH_BYTES)
    }

    pub fn take<'py>(&mut self, py: Python<'py>) -> (Bound<'py, PyByteArray>, Vec<u8>) {
        self.bounds.extend((self.data.len() as u64).to_le_bytes());
        let data = PyByteArray::new(py, &self.data);
        self.data.clear();
        (data, std::mem::take(&mut self.bounds))
    }
}
