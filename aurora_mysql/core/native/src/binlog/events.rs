//! Gives events their positions and checksums, numbers transactions, and divides the log into chunks.

pub const XID: u8 = 16;
pub const TABLE_MAP: u8 = 19;
pub const INCIDENT: u8 = 26;
pub const ROWS_QUERY: u8 = 29;
pub const WRITE_ROWS: u8 = 30;
pub const UPDATE_ROWS: u8 = 31;
pub const DELETE_ROWS: u8 = 32;
/// With this flag, a consumer may skip an event whose type it doesn't know.
pub const IGNORABLE: u16 = 0x80;
const GTID: u8 = 33;
const TAGGED_GTID: u8 = 42;
const HEADER_BYTES: usize = 19;
const CHECKSUM_BYTES: usize = 4;
const LOGICAL_CLOCK: u8 = 2;
/// A chunk ends with the first event beyond this size. A dump handles one chunk per iteration of the event loop.
const CHUNK_BYTES: usize = 64 << 10;

/// An event's type, body and flags.
pub type Event = (u8, Vec<u8>, u16);

#[derive(Clone, Copy)]
pub struct Origin {
    pub time_us: u64,
    pub server_id: u32,
}

/// Appends a whole event. As in MySQL, the position wraps around if one transaction extends a file beyond 4 GiB.
pub fn frame((kind, body, flags): &Event, origin: Origin, end_position: u64, has_checksum: bool, out: &mut Vec<u8>) {
    let (start, size) = (out.len(), HEADER_BYTES + body.len() + if has_checksum { CHECKSUM_BYTES } else { 0 });
    out.extend(((origin.time_us / 1_000_000) as u32).to_le_bytes());
    out.push(*kind);
    out.extend([origin.server_id, size as u32, end_position as u32].map(u32::to_le_bytes).as_flattened());
    out.extend(flags.to_le_bytes());
    out.extend_from_slice(body);
    if has_checksum {
        out.extend(crc32fast::hash(&out[start..]).to_le_bytes());
    }
}

fn measure(event: &Event) -> usize {
    HEADER_BYTES + event.1.len() + CHECKSUM_BYTES
}

/// Appends an integer of MySQL's serialization format, whose trailing one bits count its further bytes.
fn append_varint(value: u64, out: &mut Vec<u8>) {
    let size = (u64::BITS - value.leading_zeros()).div_ceil(7).max(1) as usize;
    if size > 8 {
        out.push(0xff);
        out.extend(value.to_le_bytes());
    } else {
        out.extend(&((value << size) | ((1 << (size - 1)) - 1)).to_le_bytes()[..size]);
    }
}

/// Appends pairs of a field's id and its value. A signed value is doubled, because its lowest bit is the sign.
fn append_fields(fields: &[[u64; 2]], out: &mut Vec<u8>) {
    fields.as_flattened().iter().for_each(|&value| append_varint(value, out));
}

/// The offset and the first GTID of a chunk, and its events.
pub type Chunk = (u64, u64, Vec<u8>);

/// Continues the log. Offsets count the bytes of all files.
pub struct Log {
    pub uuid: [u8; 16],
    pub server_version: u32,
    pub offset: u64,
    pub next_gtid: u64,
    /// A tag and its next number, which transactions get instead of `next_gtid`.
    pub tagged: Option<(String, u64)>,
    /// The offset of the current file, and the number of its transactions.
    pub file: (u64, u64),
    /// Only the last chunk may still grow.
    pub chunks: Vec<Chunk>,
}

impl Log {
    /// Returns the chunk for the next `size` bytes, which the caller appends.
    pub fn reserve(&mut self, size: usize) -> &mut Vec<u8> {
        if self.chunks.last().is_none_or(|chunk| chunk.2.len() >= CHUNK_BYTES || chunk.0 < self.file.0) {
            self.chunks.push((self.offset, self.next_gtid, Vec::new()));
        }
        self.offset += size as u64;
        &mut self.chunks.last_mut().expect("a chunk was added").2
    }

    pub fn add_event(&mut self, event: &Event, origin: Origin) {
        let end_position = self.offset - self.file.0 + measure(event) as u64;
        frame(event, origin, end_position, true, self.reserve(measure(event)));
    }

    /// Adds a GTID event and the transaction's other events.
    pub fn add_transaction(&mut self, events: &[Event], origin: Origin, commit_time_us: u64, is_ddl: bool) {
        self.add_gtid((events.len(), events.iter().map(|event| event.1.len()).sum()), origin, commit_time_us, is_ddl);
        events.iter().for_each(|event| self.add_event(event, origin));
    }

    /// Begins a transaction, given the number of its other events and the size of their bodies.
    pub fn add_gtid(&mut self, (count, body_bytes): (usize, usize), origin: Origin, commit_time_us: u64, is_ddl: bool) {
        let other_bytes = (count + 1) * (HEADER_BYTES + CHECKSUM_BYTES) + body_bytes;
        let event = match &self.tagged {
            Some(gtid) => (TAGGED_GTID, self.encode_tagged_gtid(gtid, other_bytes, commit_time_us, is_ddl), 0),
            None => (GTID, self.encode_gtid(other_bytes, commit_time_us, is_ddl), 0),
        };
        self.add_event(&event, origin);
        self.file.1 += 1;
        match &mut self.tagged {
            Some((_, number)) => *number += 1,
            None => self.next_gtid += 1,
        }
    }

    fn encode_tagged_gtid(
        &self,
        (tag, number): &(String, u64),
        other_bytes: usize,
        time_us: u64,
        is_ddl: bool,
    ) -> Vec<u8> {
        const FORMAT_VERSION: u64 = 1;
        const LAST_REQUIRED_FIELD: u64 = 0;
        // The body states its own size and the transaction's, so it is encoded until the size stays the same.
        let mut size = 0;
        loop {
            let mut body = Vec::with_capacity(128);
            for value in [FORMAT_VERSION, size as u64, LAST_REQUIRED_FIELD] {
                append_varint(value, &mut body);
            }
            append_fields(&[[0, is_ddl.into()], [1, self.uuid[0].into()]], &mut body);
            self.uuid[1..].iter().for_each(|&byte| append_varint(byte.into(), &mut body));
            append_fields(&[[2, number * 2], [3, tag.len() as u64]], &mut body);
            body.extend(tag.as_bytes());
            append_fields(&[[4, self.file.1 * 2], [5, (self.file.1 + 1) * 2], [6, time_us]], &mut body);
            append_fields(&[[8, (other_bytes + size) as u64], [9, self.server_version.into()]], &mut body);
            if body.len() == size {
                return body;
            }
            size = body.len();
        }
    }

    fn encode_gtid(&self, other_bytes: usize, commit_time_us: u64, is_ddl: bool) -> Vec<u8> {
        let earlier_in_file = self.file.1;
        let mut body = Vec::with_capacity(64);
        body.push(is_ddl.into());
        body.extend(self.uuid.into_iter().chain(self.next_gtid.to_le_bytes()).chain([LOGICAL_CLOCK]));
        body.extend([earlier_in_file, earlier_in_file + 1].map(u64::to_le_bytes).as_flattened());
        body.extend(&commit_time_us.to_le_bytes()[..7]);
        // The transaction's length includes the bytes that encode it.
        let other_bytes = other_bytes + body.len() + 4;
        let (marker, size) = match other_bytes {
            ..250 => (None, 1),
            250..0xfffd => (Some(0xfc), 2),
            0xfffd..0xff_fffc => (Some(0xfd), 3),
            _ => (Some(0xfe), 8),
        };
        let length = (other_bytes + usize::from(marker.is_some()) + size) as u64;
        body.extend(marker.iter().chain(&length.to_le_bytes()[..size]).chain(&self.server_version.to_le_bytes()));
        body
    }
}
