//! Collects what the logs, digests and status variables need to know about native statements.
//!
//! An execution produces a record if a log wants one. Otherwise it is only added to its statement's totals.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use super::statement::Statement;
use crate::context::Tag;

/// Statements go to Python while this many records wait for it, so no record is ever dropped.
const MAX_RECORDS: usize = 1024;
/// A longer record counts as several.
const BYTES_PER_RECORD: usize = 32 << 10;
/// The digests' latency histogram has this many buckets for each factor of ten.
const BUCKETS_PER_DECADE: f64 = 50.0;

#[derive(Clone, Copy)]
pub struct Measurement {
    pub started: Instant,
    pub latency_s: f64,
    pub lock_wait_s: f64,
    pub rows_sent: u64,
    pub rows_affected: u64,
}

/// The text of a query, or the encoded parameters of a prepared statement.
#[derive(Clone)]
pub enum Source {
    Text(Vec<u8>),
    Parameters(Vec<u8>),
}

#[derive(Clone)]
pub struct Record {
    pub client: Tag,
    pub statement: Tag,
    pub source: Source,
    pub measurement: Measurement,
}

pub struct Totals {
    pub slowest: Record,
    pub first: Instant,
    pub last: Instant,
    pub min_s: f64,
    pub lock_wait_s: f64,
    pub rows_sent: u64,
    pub rows_affected: u64,
    /// The count and the total latency in each bucket.
    pub buckets: BTreeMap<i32, (u64, f64)>,
}

#[derive(Default)]
pub struct Statistics {
    records: Mutex<Vec<Record>>,
    record_count: AtomicUsize,
    with_totals: Mutex<Vec<Arc<Statement>>>,
    /// The number of threads that are executing a statement.
    pub executing: AtomicU64,
    pub parallel_statements: AtomicU64,
    pub received_bytes: AtomicU64,
    pub sent_bytes: AtomicU64,
}

impl Statistics {
    pub fn is_full(&self) -> bool {
        self.record_count.load(Relaxed) >= MAX_RECORDS
    }

    /// Queues a record, and returns whether it is the first.
    pub fn add_record(&self, record: Record) -> bool {
        let mut records = self.records.lock().unwrap();
        let (Source::Text(data) | Source::Parameters(data)) = &record.source;
        let weight = 1 + data.len() / BYTES_PER_RECORD;
        records.push(record);
        self.record_count.fetch_add(weight, Relaxed) == 0
    }

    pub fn take_records(&self) -> Vec<Record> {
        let mut records = self.records.lock().unwrap();
        self.record_count.store(0, Relaxed);
        std::mem::take(&mut records)
    }

    pub fn add_to_totals(&self, statement: &Arc<Statement>, measured: Measurement, describe: impl Fn() -> Record) {
        let Measurement { started, latency_s, .. } = measured;
        let mut totals = statement.totals.lock().unwrap();
        let totals = totals.get_or_insert_with(|| {
            self.with_totals.lock().unwrap().push(statement.clone());
            Totals {
                slowest: describe(),
                first: started,
                last: started,
                min_s: latency_s,
                lock_wait_s: 0.0,
                rows_sent: 0,
                rows_affected: 0,
                buckets: BTreeMap::new(),
            }
        });
        if latency_s > totals.slowest.measurement.latency_s {
            totals.slowest = describe();
        }
        totals.first = totals.first.min(started);
        totals.last = totals.last.max(started);
        totals.min_s = totals.min_s.min(latency_s);
        totals.lock_wait_s += measured.lock_wait_s;
        totals.rows_sent += measured.rows_sent;
        totals.rows_affected += measured.rows_affected;
        let bucket = (latency_s.log10() * BUCKETS_PER_DECADE).floor() as i32;
        let (count, total_s) = totals.buckets.entry(bucket).or_default();
        *count += 1;
        *total_s += latency_s;
    }

    pub fn take_totals(&self) -> Vec<Totals> {
        let statements = std::mem::take(&mut *self.with_totals.lock().unwrap());
        statements.iter().filter_map(|statement| statement.totals.lock().unwrap().take()).collect()
    }
}
