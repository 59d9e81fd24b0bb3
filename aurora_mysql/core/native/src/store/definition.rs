//! A table's definition, and how it reads the records that earlier definitions wrote.
//!
//! A schema change rewrites no record. Columns and secondary indexes have ids that survive it, and each record names its
//! *shape*: the ids of its values and index keys. A reader supplies the columns and keys that the shape lacks.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::entry_codec::EntryCodec;
use super::long_rows::PIECES;
use super::record::{IndexKeys, MAX_SHAPES, Record, Schema, encode_entry_end};
use super::value_stats::ValueStats;
use crate::base::error::{Error, Result};
use crate::values::Values;

/// The id of the primary key is 0.
pub type IndexId = usize;
pub type ColumnId = usize;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Shape {
    columns: Vec<ColumnId>,
    indexes: Vec<IndexId>,
}

/// All that a table's schema changes have left behind. The file stores it.
#[derive(Clone, Serialize, Deserialize)]
pub struct History {
    /// The last shape is the current one.
    shapes: Vec<Shape>,
    /// The encoded value that each added column has in earlier rows.
    added_values: BTreeMap<ColumnId, Vec<u8>>,
    /// The indexes that may lack entries of earlier rows.
    pub unbuilt: BTreeSet<IndexId>,
    pub has_long_rows: bool,
    pub value_stats: ValueStats,
    /// The indexes for which `Schema::is_ambiguous` holds.
    pub ambiguous: BTreeSet<IndexId>,
}

/// Where a column or a secondary index of a new definition comes from.
pub enum Origin<T> {
    /// Its position or number in the previous definition.
    Kept(usize),
    Added(T),
}

impl History {
    pub fn new(schema: &Schema) -> Self {
        let shape = Shape { columns: (0..schema.width).collect(), indexes: (1..schema.indexes.len()).collect() };
        let (added_values, unbuilt, value_stats, ambiguous) = Default::default();
        Self { shapes: vec![shape], added_values, unbuilt, has_long_rows: false, value_stats, ambiguous }
    }

    /// Records a schema change. An added column comes with its encoded value.
    pub fn evolve(mut self, columns: Vec<Origin<Vec<u8>>>, indexes: Vec<Origin<()>>) -> Result<Self> {
        let (old, mut new) = (self.current().clone(), Shape { columns: Vec::new(), indexes: Vec::new() });
        let mut last_column = self.shapes.iter().flat_map(|shape| &shape.columns).copied().max().unwrap_or(0);
        let mut last_index = self.shapes.iter().flat_map(|shape| &shape.indexes).copied().max().unwrap_or(0);
        for origin in columns {
            new.columns.push(match origin {
                Origin::Kept(position) => *old.columns.get(position).ok_or(MISMATCH)?,
                Origin::Added(value) => {
                    last_column += 1;
                    self.value_stats.add(&[last_column], &value);
                    self.added_values.insert(last_column, value);
                    last_column
                }
            });
        }
        for origin in indexes {
            new.indexes.push(match origin {
                Origin::Kept(number) => *old.indexes.get(number.wrapping_sub(1)).ok_or(MISMATCH)?,
                Origin::Added(()) => {
                    last_index += 1;
                    self.unbuilt.insert(last_index);
                    last_index
                }
            });
        }
        self.added_values.retain(|id, _| new.columns.contains(id));
        self.unbuilt.retain(|id| new.indexes.contains(id));
        if new != old {
            self.shapes.push(new);
        }
        if self.shapes.len() > MAX_SHAPES {
            return Err(Error::Unstorable("its columns and indexes have changed too often since it was loaded"));
        }
        Ok(self)
    }

    /// Returns the ids of the index keys in the records of each shape.
    pub fn list_index_ids(&self) -> Vec<Vec<IndexId>> {
        self.shapes.iter().map(|shape| shape.indexes.clone()).collect()
    }

    /// Returns the encoded value that a column has in the rows from before it was added.
    pub fn get_added_value(&self, id: ColumnId) -> Option<&[u8]> {
        self.added_values.get(&id).map(Vec::as_slice)
    }

    pub fn has_dropped_columns(&self) -> bool {
        let last_id = self.shapes.iter().flat_map(|shape| &shape.columns).max();
        last_id.is_some_and(|&id| id >= self.current().columns.len())
    }

    fn current(&self) -> &Shape {
        self.shapes.last().expect("a history has a shape")
    }
}

const MISMATCH: Error = Error::Unstorable("its definition doesn't match its stored rows");
pub const UNINDEXABLE: Error = Error::Unstorable("a new index can't be built from its stored rows");

/// Says where the records of one shape have the current columns and index keys.
struct Mapping {
    /// `None` if the shape has exactly the current columns.
    columns: Option<Vec<Origin<Vec<u8>>>>,
    /// The shape's columns are the first of the current ones, so its rows can be copied whole.
    is_prefix: bool,
    keys: Vec<Option<usize>>,
}

pub struct Definition {
    pub schema: Schema,
    pub history: History,
    mappings: Vec<Mapping>,
    codecs: Vec<Option<EntryCodec>>,
    pub(super) can_compute_keys: bool,
}

impl Definition {
    pub fn new(schema: Schema, history: History) -> Result<Self> {
        let current = history.current();
        if current.columns.len() != schema.width || current.indexes.len() + 1 != schema.indexes.len() {
            return Err(MISMATCH);
        }
        for (number, _) in (1..).zip(&current.indexes).filter(|(_, id)| history.ambiguous.contains(id)) {
            schema.note_texts(number, None);
        }
        let map = |shape: &Shape| {
            let positions: BTreeMap<_, _> = shape.columns.iter().zip(0..).collect();
            let find = |id| match positions.get(id) {
                Some(&position) => Ok(Origin::Kept(position)),
                None => history.added_values.get(id).cloned().map(Origin::Added).ok_or(MISMATCH),
            };
            let columns = (shape.columns != current.columns).then(|| current.columns.iter().map(find).collect());
            let keys = current.indexes.iter().map(|id| shape.indexes.iter().position(|other| other == id)).collect();
            Ok(Mapping { columns: columns.transpose()?, is_prefix: current.columns.starts_with(&shape.columns), keys })
        };
        let mappings = history.shapes.iter().map(map).collect::<Result<_>>()?;
        let codecs = (0..schema.indexes.len()).map(|number| EntryCodec::new(&schema, number)).collect();
        Ok(Self { can_compute_keys: schema.can_compute_keys(), schema, history, mappings, codecs })
    }

    pub(super) fn get_codec(&self, number: usize) -> Option<&EntryCodec> {
        self.codecs[number].as_ref()
    }

    /// Returns the form in which the file has what `join_entry` returns.
    pub fn encode_entry<'a>(
        &self,
        number: usize,
        index_key: &[u8],
        key: &[u8],
        buffers: &'a mut [Vec<u8>; 2],
    ) -> &'a [u8] {
        let [entry, stored] = buffers;
        index_key.clone_into(entry);
        entry.extend_from_slice(key);
        entry.extend_from_slice(encode_entry_end(index_key, &mut [0; 6]));
        self.get_codec(number).map_or(entry, |codec| codec.encode(entry, stored))
    }

    /// Returns the form in which the file has a record.
    pub fn shrink<'a>(&self, record: Record<'a>, buffer: &'a mut Vec<u8>) -> &'a [u8] {
        if record.measure_long_row() > 0 {
            return record.abridge(buffer);
        }
        if self.can_compute_keys { record.remove_keys(buffer) } else { record.0 }
    }

    pub fn get_index_id(&self, number: usize) -> IndexId {
        if number == 0 { 0 } else { self.history.current().indexes[number - 1] }
    }

    pub fn list_index_ids(&self) -> impl Iterator<Item = IndexId> {
        (0..self.schema.indexes.len()).map(|number| self.get_index_id(number))
    }

    /// Returns the ids of all trees that the table may have.
    pub fn list_tree_ids(&self) -> impl Iterator<Item = IndexId> {
        self.list_index_ids().chain([PIECES])
    }

    pub fn shape(&self) -> usize {
        self.mappings.len() - 1
    }

    pub fn get_column_ids(&self, shape: usize) -> &[ColumnId] {
        &self.history.shapes[shape].columns
    }

    /// Returns the record's row in the current columns, unless it is abridged.
    #[inline]
    pub fn read_row<'a>(&self, record: Record<'a>, scratch: &'a mut Vec<u8>) -> Option<&'a [u8]> {
        Some(self.convert_row(record.shape(), record.row()?, scratch))
    }

    /// Returns a row of some shape in the current columns.
    pub fn convert_row<'a>(&self, shape: usize, row: &'a [u8], scratch: &'a mut Vec<u8>) -> &'a [u8] {
        let Mapping { columns, is_prefix, .. } = &self.mappings[shape];
        let Some(columns) = columns else { return row };
        scratch.clear();
        scratch.extend_from_slice(if *is_prefix { row } else { &[] });
        let (mut rest, mut next) = (Values(row), 0);
        for origin in columns {
            match origin {
                Origin::Added(value) => scratch.extend_from_slice(value),
                Origin::Kept(_) if *is_prefix => {}
                &Origin::Kept(position) => {
                    if position < next {
                        (rest, next) = (Values(row), 0);
                    }
                    rest.nth(position - next).expect("a record has the columns of its shape").write(scratch);
                    next = position + 1;
                }
            }
        }
        scratch
    }

    /// Returns the record's keys in a secondary index, or `None` if they can't be computed. A deleted row has no key.
    pub fn read_index_keys<'a>(&self, record: Record<'a>, number: usize) -> Option<IndexKeys<'a>> {
        if record.is_deleted() {
            return Some(IndexKeys::default());
        }
        let stored = self.mappings[record.shape()].keys[number - 1].and_then(|at| record.index_keys().nth(at));
        stored.or_else(|| self.schema.compute_keys(number, self.read_row(record, &mut Vec::new())?).ok())
    }

    pub fn has_index_key(&self, record: Record, number: usize, key: &[u8]) -> bool {
        self.read_index_keys(record, number).is_some_and(|keys| keys.contains(key))
    }
}
