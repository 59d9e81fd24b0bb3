//! Collects records in any order, until they fill a run.

use std::io::Result;
use std::sync::Arc;

use super::file::SpillFile;
use super::run::{Fields, Run, RunBuilder};

#[derive(Default)]
pub struct SortBuffer {
    data: Vec<u8>,
    starts: Vec<usize>,
}

impl SortBuffer {
    pub fn size_bytes(&self) -> usize {
        self.data.len() + size_of_val(self.starts.as_slice())
    }

    pub fn push(&mut self, fields: Fields) {
        self.starts.push(self.data.len());
        fields.write(&mut self.data);
    }

    pub fn get(&self, at: usize) -> Option<Fields<'_>> {
        self.starts.get(at).map(|&start| Fields::read(&self.data[start..]))
    }

    pub fn sort(&mut self) {
        self.starts.sort_by_key(|&start| Fields::read(&self.data[start..]).rank());
    }

    /// Moves the records to a new run, and frees their memory.
    pub fn spill(&mut self, file: Arc<SpillFile>, has_filter: bool) -> Result<Arc<Run>> {
        self.sort();
        let mut run = RunBuilder::new(file, if has_filter { self.starts.len() } else { 0 });
        (0..).map_while(|at| self.get(at)).try_for_each(|fields| run.push(fields))?;
        run.finish().inspect(|_| *self = Self::default())
    }
}
