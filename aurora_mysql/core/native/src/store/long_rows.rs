//! Stores the rows of over `MAX_ROW_BYTES`, so that reading their neighbours or their short values stays cheap.
//!
//! The primary tree has an *abridged* record of such a row. Another tree has the whole row in pieces, each under the
//! primary key and its number. A piece has the LSN of its record, so a read finds both in the same version.

use std::sync::Arc;

use super::definition::{Definition, IndexId};
use super::flush::Change;
use super::record::Record;
use crate::base::error::{Error, Result};
use crate::base::ids::Lsn;
use crate::runs::OLDEST;
use crate::runs::file::Access;
use crate::runs::sums::Sum;
use crate::runs::tree::{Effect, Run, Tree, Walk};
use crate::runs::writer::RunWriter;

/// The id of the tree of pieces.
pub const PIECES: IndexId = u32::MAX as IndexId;
const PIECE_BYTES: usize = if cfg!(test) { 700 } else { 128 << 10 };

fn name_piece(key: &[u8], number: usize) -> Vec<u8> {
    [key, &(number as u32).to_be_bytes()].concat()
}

pub fn get_row_key(piece_key: &[u8]) -> &[u8] {
    &piece_key[..piece_key.len() - size_of::<u32>()]
}

/// Returns the pieces of `data`, each after its key.
pub fn split_into_pieces<'a>(key: &'a [u8], data: &'a [u8]) -> impl Iterator<Item = (Vec<u8>, &'a [u8])> {
    data.chunks(PIECE_BYTES).enumerate().map(|(number, piece)| (name_piece(key, number), piece))
}

fn count_pieces(record: Record) -> usize {
    record.measure_long_row().div_ceil(PIECE_BYTES)
}

/// Returns the whole form of an abridged record that a read at `lsn` has found.
pub fn complete<'a>(pieces: &Tree, key: &[u8], record: Record, lsn: Lsn, whole: &'a mut Vec<u8>) -> Result<Record<'a>> {
    record.begin_whole(whole);
    let size_bytes = whole.len() + record.measure_long_row();
    whole.reserve_exact(size_bytes - whole.len());
    let (start, end) = (name_piece(key, 0), name_piece(key, count_pieces(record)));
    pieces.walk(&Walk { range: &start..&end, backwards: false, lsn, access: Access::Bypass }, |_, piece| {
        whole.extend_from_slice(piece.unwrap_or_default());
        Result::Ok(true)
    })?;
    if whole.len() == size_bytes { Ok(Record(whole)) } else { Err(Error::Storage("a long row lacks a piece".into())) }
}

/// Returns a form of a record from which all its index keys follow. An abridged one has only those of its own shape.
#[inline]
pub fn complete_for_indexes<'a>(
    definition: &Definition,
    pieces: &Tree,
    key: &[u8],
    record: Record<'a>,
    lsn: Lsn,
    whole: &'a mut Vec<u8>,
) -> Result<Record<'a>> {
    let may_lack_keys = record.is_abridged() && record.shape() != definition.shape();
    if may_lack_keys { complete(pieces, key, record, lsn, whole) } else { Ok(record) }
}

/// Writes the pieces of a flush.
pub struct PieceWriter {
    writer: RunWriter,
    effect: Effect,
}

impl PieceWriter {
    pub fn new(writer: RunWriter) -> Self {
        Self { writer, effect: Effect::default() }
    }

    /// Takes the versions of a row, the newest first, and the `stored` record that they follow.
    ///
    /// Returns the size of the replaced pieces that old snapshots keep.
    #[inline]
    pub(super) fn push(&mut self, versions: &[Change], stored: Record) -> Result<u64> {
        let count = versions.iter().map(|it| count_pieces(it.record)).fold(count_pieces(stored), usize::max);
        if count == 0 { Ok(0) } else { self.push_pieces(versions, stored, count) }
    }

    fn push_pieces(&mut self, versions: &[Change], stored: Record, count: usize) -> Result<u64> {
        let mut old_bytes = 0;
        for number in 0..count {
            let key = name_piece(versions[0].key, number);
            for (at, &Change { lsn, record, .. }) in versions.iter().enumerate() {
                let old = versions.get(at + 1).map_or(stored, |earlier| earlier.record);
                let replaced_bytes =
                    old.measure_long_row().saturating_sub(number * PIECE_BYTES).min(PIECE_BYTES) as u64;
                let piece = record.get_kept_values()[..record.measure_long_row()].chunks(PIECE_BYTES).nth(number);
                if piece.is_some() || replaced_bytes > 0 {
                    self.writer.push(&key, lsn, piece, false)?;
                }
                self.effect.replaced_bytes += replaced_bytes;
                old_bytes += if lsn > OLDEST { replaced_bytes } else { 0 };
            }
        }
        Ok(old_bytes)
    }

    pub fn sum_newest(&self) -> Sum {
        self.writer.newest.values
    }

    pub fn finish(mut self) -> Result<Arc<Run>> {
        Ok(Run::new(self.writer.take_files()?, self.effect))
    }
}
