//! Encodes batches and journal entries (docs/internals/formats.md, "Volume" and "Journal"). Python decodes them.

const VERSION: u16 = 1;
/// A batch's header without its checksum, which depends on the segment.
pub const FIELDS_BYTES: usize = 52;
pub const BATCH_HEADER_BYTES: usize = FIELDS_BYTES + 4;
pub const RECORD_HEAD_BYTES: usize = 5;
pub const PLACEMENT_BYTES: usize = 24;
const ENTRY_HEAD_BYTES: usize = 24;

/// The bytes of a batch that are the same in every copy.
pub struct Encoded {
    pub fields: [u8; FIELDS_BYTES],
    pub body: Vec<u8>,
}

impl Encoded {
    pub fn new(epoch: u64, first_lsn: u64, count: u32, vdl: u64, body: Vec<u8>) -> Self {
        let fields: [&[u8]; 10] = [
            b"ARB1",
            &VERSION.to_le_bytes(),
            &[0; 2],
            &epoch.to_le_bytes(),
            &first_lsn.to_le_bytes(),
            &count.to_le_bytes(),
            &(body.len() as u32).to_le_bytes(),
            &vdl.to_le_bytes(),
            &(first_lsn - 1).to_le_bytes(),
            &crc32fast::hash(&body).to_le_bytes(),
        ];
        Self { fields: fields.concat().try_into().expect("the fields have a fixed size"), body }
    }

    /// Returns the batch as it is stored in a segment with this seed.
    pub fn store(&self, seed: u32) -> Vec<u8> {
        [&self.fields[..], &compute_checksum(&self.fields, seed), &self.body].concat()
    }
}

/// Where a batch belongs: in which segment of which copy, and at what offset.
#[derive(Clone, Copy)]
pub struct Placement {
    pub copy: u32,
    pub start_lsn: u64,
    pub seed: u32,
    pub offset: u64,
}

pub fn append_record_head(body: &mut Vec<u8>, stored_bytes: usize, ends_commit: bool) {
    body.extend_from_slice(&(stored_bytes as u32).to_le_bytes());
    body.push(ends_commit.into());
}

pub fn count_entry_bytes(placements: usize, body_bytes: usize) -> usize {
    ENTRY_HEAD_BYTES + placements * PLACEMENT_BYTES + FIELDS_BYTES + body_bytes
}

/// Appends the entry for one batch. `seed` is the journal's.
pub fn append_entry(out: &mut Vec<u8>, seed: u32, round: u64, placements: &[Placement], batch: &Encoded) {
    out.reserve(count_entry_bytes(placements.len(), batch.body.len()));
    out.extend_from_slice(b"AJE1\0\0\0\0");
    let start = out.len();
    out.extend_from_slice(&VERSION.to_le_bytes());
    out.extend_from_slice(&(placements.len() as u16).to_le_bytes());
    out.extend_from_slice(&((FIELDS_BYTES + batch.body.len()) as u32).to_le_bytes());
    out.extend_from_slice(&round.to_le_bytes());
    for placement in placements {
        out.extend_from_slice(&placement.copy.to_le_bytes());
        out.extend_from_slice(&placement.start_lsn.to_le_bytes());
        out.extend_from_slice(&placement.seed.to_le_bytes());
        out.extend_from_slice(&placement.offset.to_le_bytes());
    }
    out.extend_from_slice(&batch.fields);
    out.extend_from_slice(&batch.body);
    let checksum = compute_checksum(&out[start..], seed);
    out[start - checksum.len()..start].copy_from_slice(&checksum);
}

fn compute_checksum(data: &[u8], seed: u32) -> [u8; 4] {
    let mut hasher = crc32fast::Hasher::new_with_initial(seed);
    hasher.update(data);
    hasher.finalize().to_le_bytes()
}
