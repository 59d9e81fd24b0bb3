//! Decodes the records that the core can install (docs/internals/formats.md, "Redo records").
//!
//! Python decodes every other record, and reports those that are malformed.

use std::any::Any;
use std::borrow::Cow;
use std::cell::RefCell;
use std::sync::Arc;

use zstd::bulk::Decompressor;

use crate::base::ids::{Lsn, TableId};
use crate::redo::change::{Change, Part, read_body};
use crate::store::before_images::BeforeImages;
use crate::values::rows::RowSet;
use crate::wire::msgpack::{Reader, Token};

const FORMAT: u8 = 1;
const FLAG_ZSTD: u8 = 1;
const FLAG_BEFORE: u8 = 4;
/// A larger body is a large commit, whose memory Python measures.
const MAX_BODY_BYTES: usize = 2 << 20;

thread_local! {
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

/// A `Change` without Arrow columns, which owns its parts.
#[derive(Clone)]
pub struct RowChange {
    pub table: TableId,
    pub upserts: Arc<RowSet>,
    pub deletes: Arc<RowSet>,
    pub before: Option<BeforeImages>,
    pub transactions: Option<Vec<u8>>,
}

impl RowChange {
    fn convert(change: Change) -> Option<Self> {
        let get_rows = |part| if let Part::Rows(rows) = part { Some(rows) } else { None };
        let before = match change.before {
            Some((Some(old_values), deleted)) => Some((Some(get_rows(old_values)?), get_rows(deleted)?)),
            Some((None, deleted)) => Some((None, get_rows(deleted)?)),
            None => None,
        };
        Some(Self {
            table: TableId(change.table),
            upserts: get_rows(change.upserts)?,
            deletes: get_rows(change.deletes)?,
            before,
            transactions: change.transactions.map(<[u8]>::to_vec),
        })
    }

    pub fn get_old_values(&self) -> Option<&RowSet> {
        self.before.as_ref()?.0.as_deref()
    }

    /// Returns the number of upserts that are not known to replace a row.
    pub fn count_inserted(&self) -> usize {
        self.get_old_values().map_or(self.upserts.len(), |old| old.entries().filter(Option::is_none).count())
    }
}

pub struct Body {
    pub payload: Arc<[u8]>,
    pub commit_time_us: i64,
    pub changes: Vec<RowChange>,
    pub counters: Vec<(u64, u64)>,
    pub rows: usize,
    /// The size without compression.
    pub size_bytes: usize,
}

impl Body {
    fn read(payload: &Arc<[u8]>, body: &[u8]) -> Option<Self> {
        let (commit_time_us, changes, rest) = (body.len() <= MAX_BODY_BYTES).then(|| read_body(body))?.ok()?;
        let changes: Vec<_> = changes.into_iter().map(RowChange::convert).collect::<Option<_>>()?;
        let mut reader = Reader(rest);
        let Ok(Token::Map(count)) = reader.read() else { return None };
        let counters = (0..count).map(|_| reader.read_int().ok().zip(reader.read_int().ok())).collect::<Option<_>>()?;
        let has_no_schema = reader.skip_nil() && reader.0.is_empty();
        let rows = changes.iter().map(|change| change.upserts.len() + change.deletes.len()).sum();
        has_no_schema.then(|| Self {
            payload: payload.clone(),
            commit_time_us,
            changes,
            counters,
            rows,
            size_bytes: body.len(),
        })
    }
}

fn extract_body(payload: &[u8]) -> Option<Cow<'_, [u8]>> {
    let [FORMAT, flags, body @ ..] = payload else { return None };
    match flags & !FLAG_BEFORE {
        0 => Some(body.into()),
        FLAG_ZSTD => {
            let (length, frames) = body.split_first_chunk()?;
            let length = usize::try_from(u64::from_be_bytes(*length)).ok().filter(|&it| it <= MAX_BODY_BYTES)?;
            let body = DECOMPRESSOR.with_borrow_mut(|it| it.decompress(frames, length)).ok()?;
            (body.len() == length).then_some(body.into())
        }
        _ => None,
    }
}

pub enum Content {
    Rows(Body),
    /// A payload that only Python can decode.
    Encoded(Arc<[u8]>),
    /// The object by which Python knows a commit of its own.
    Python(Box<dyn Any + Send + Sync>),
}

/// One durable commit. `lsn` is that of its last part.
pub struct Record {
    pub lsn: Lsn,
    pub epoch: u64,
    pub content: Content,
}

impl Record {
    /// Decodes the payload of a commit that has one part.
    pub fn decode(lsn: Lsn, epoch: u64, payload: Arc<[u8]>) -> Self {
        match extract_body(&payload) {
            Some(body) => Self::with_body(lsn, epoch, payload.clone(), &body),
            None => Self { lsn, epoch, content: Content::Encoded(payload) },
        }
    }

    /// Decodes a payload whose uncompressed `body` the caller has.
    pub fn with_body(lsn: Lsn, epoch: u64, payload: Arc<[u8]>, body: &[u8]) -> Self {
        Self { lsn, epoch, content: Body::read(&payload, body).map_or(Content::Encoded(payload), Content::Rows) }
    }

    pub fn from_python(lsn: Lsn, epoch: u64, object: Box<dyn Any + Send + Sync>) -> Self {
        Self { lsn, epoch, content: Content::Python(object) }
    }

    pub fn get_commit_time_us(&self) -> Option<i64> {
        if let Content::Rows(body) = &self.content { Some(body.commit_time_us) } else { None }
    }
}
