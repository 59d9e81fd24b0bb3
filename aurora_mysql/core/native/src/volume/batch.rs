//! Batches of consecutive records. The first thread that writes a batch encodes it, outside the log's lock.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use super::cipher::{DataKey, OVERHEAD_BYTES};
use super::format::{BATCH_HEADER_BYTES, Encoded, RECORD_HEAD_BYTES, append_record_head};

/// Copies that are at most this many spilled records apart share their encoding.
const CACHED_SPILLED_BATCHES: usize = 2;

type ReadRecord = Box<dyn Fn(usize) -> io::Result<Vec<u8>> + Send + Sync>;

/// The payloads of a commit that is too large for memory. Only the copies' Python threads read them.
pub struct SpilledRecords {
    sizes: Vec<usize>,
    read: ReadRecord,
    /// The latest encodings, by LSN.
    cache: Mutex<VecDeque<(u64, Arc<Encoded>)>>,
}

impl SpilledRecords {
    pub fn new(sizes: Vec<usize>, read: ReadRecord) -> Self {
        Self { sizes, read, cache: Mutex::default() }
    }
}

/// The plain payloads of one commit, each of which gets an LSN.
#[derive(Clone)]
pub enum Parts {
    Memory(Arc<[Vec<u8>]>),
    Spilled(Arc<SpilledRecords>),
}

impl Parts {
    pub fn count(&self) -> usize {
        match self {
            Self::Memory(parts) => parts.len(),
            Self::Spilled(parts) => parts.sizes.len(),
        }
    }

    pub fn count_bytes(&self) -> usize {
        (0..self.count()).map(|number| self.measure(number)).sum()
    }

    pub(super) fn measure(&self, number: usize) -> usize {
        match self {
            Self::Memory(parts) => parts[number].len(),
            Self::Spilled(parts) => parts.sizes[number],
        }
    }
}

/// One part of a commit.
#[derive(Clone)]
pub struct Record {
    pub(super) parts: Parts,
    pub(super) number: usize,
    pub(super) key: Option<Arc<DataKey>>,
}

impl Record {
    pub fn ends_commit(&self) -> bool {
        self.number + 1 == self.parts.count()
    }

    pub fn is_spilled(&self) -> bool {
        matches!(self.parts, Parts::Spilled(_))
    }

    pub fn count_plain_bytes(&self) -> usize {
        self.parts.measure(self.number)
    }

    fn count_stored_bytes(&self) -> usize {
        self.count_plain_bytes() + if self.key.is_some() { OVERHEAD_BYTES } else { 0 }
    }

    pub fn read(&self) -> io::Result<Cow<'_, [u8]>> {
        let payload: Cow<[u8]> = match &self.parts {
            Parts::Memory(parts) => parts[self.number].as_slice().into(),
            Parts::Spilled(parts) => (parts.read)(self.number)?.into(),
        };
        if payload.len() != self.count_plain_bytes() {
            return Err(io::Error::other("a spilled record has the wrong size"));
        }
        Ok(payload)
    }
}

/// At least one record, of one epoch. A spilled record has a batch to itself.
pub struct Batch {
    pub first_lsn: u64,
    pub last_lsn: u64,
    pub body_bytes: usize,
    pub(super) plain_bytes: usize,
    pub(super) records: Vec<Record>,
    epoch: u64,
    /// The VDL when the batch was formed.
    vdl: u64,
    encoded: Mutex<Option<Arc<Encoded>>>,
}

impl Batch {
    pub(super) fn new(epoch: u64, first_lsn: u64, records: Vec<Record>, vdl: u64) -> Arc<Self> {
        Arc::new(Self {
            first_lsn,
            last_lsn: first_lsn + records.len() as u64 - 1,
            body_bytes: records.iter().map(|record| RECORD_HEAD_BYTES + record.count_stored_bytes()).sum(),
            plain_bytes: records.iter().map(Record::count_plain_bytes).sum(),
            records,
            epoch,
            vdl,
            encoded: Mutex::default(),
        })
    }

    pub fn is_spilled(&self) -> bool {
        self.records[0].is_spilled()
    }

    /// Returns what the batch counts towards the limit of a copy's queue.
    pub(super) fn count_memory_bytes(&self) -> usize {
        if self.is_spilled() { 0 } else { self.body_bytes }
    }

    pub(super) fn count_segment_bytes(&self) -> u64 {
        (BATCH_HEADER_BYTES + self.body_bytes) as u64
    }

    /// Batches with the same records have the same encoding, even if each copy has merged its own.
    pub(super) fn has_same_records(&self, other: &Self) -> bool {
        (self.first_lsn, self.last_lsn) == (other.first_lsn, other.last_lsn)
    }

    /// Returns the records above `lsn`, of which there must be some.
    pub(super) fn slice_after(self: &Arc<Self>, lsn: u64) -> Arc<Self> {
        if lsn < self.first_lsn {
            return self.clone();
        }
        Self::new(self.epoch, lsn + 1, self.records[(lsn + 1 - self.first_lsn) as usize..].to_vec(), self.vdl)
    }

    pub(super) fn merge(batches: &[Arc<Self>]) -> Arc<Self> {
        let records = batches.iter().flat_map(|batch| &batch.records).cloned().collect();
        Self::new(batches[0].epoch, batches[0].first_lsn, records, batches[batches.len() - 1].vdl)
    }

    /// Returns the encrypted and encoded batch. Only a spilled one can fail or wait for a disk.
    pub fn encode(&self) -> io::Result<Arc<Encoded>> {
        let Parts::Spilled(parts) = &self.records[0].parts else {
            let mut cached = self.encoded.lock();
            return match &*cached {
                Some(encoded) => Ok(encoded.clone()),
                None => Ok(cached.insert(self.encode_records()?).clone()),
            };
        };
        let mut cache = parts.cache.lock();
        if let Some((_, encoded)) = cache.iter().find(|(lsn, _)| *lsn == self.first_lsn) {
            return Ok(encoded.clone());
        }
        cache.truncate(CACHED_SPILLED_BATCHES - 1);
        let encoded = self.encode_records()?;
        cache.push_front((self.first_lsn, encoded.clone()));
        Ok(encoded)
    }

    fn encode_records(&self) -> io::Result<Arc<Encoded>> {
        let mut body = Vec::with_capacity(self.body_bytes);
        for (lsn, record) in (self.first_lsn..).zip(&self.records) {
            let payload = record.read()?;
            append_record_head(&mut body, record.count_stored_bytes(), record.ends_commit());
            match &record.key {
                Some(key) => key.encrypt(&mut body, lsn, self.epoch, record.ends_commit(), &payload),
                None => body.extend_from_slice(&payload),
            }
        }
        Ok(Arc::new(Encoded::new(self.epoch, self.first_lsn, self.records.len() as u32, self.vdl, body)))
    }
}
