//! The header of the local file, which names its last saved state.

use super::cipher::{Salt, Secret, TAG_BYTES, generate_salt};
use crate::base::error::{Error, Result};

/// Raise this when the encoding of the local file, of records, of values or of keys changes. Files of other versions are
/// discarded.
pub const FORMAT_VERSION: u32 = 6;
pub(super) const HEADER_BYTES: usize = 4096;
const MAGIC: &[u8; 12] = b"aurora-rows\n";

/// Why a header is unusable. A later variant says more.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum HeaderError {
    Missing,
    OtherKey,
    OtherFormat(u32),
    Damaged,
}

impl HeaderError {
    pub fn explain(self) -> String {
        match self {
            Self::Missing => "it has no saved state".into(),
            Self::OtherKey => "it was encrypted with another key".into(),
            Self::OtherFormat(version) => format!("it has format {version}, and this release uses {FORMAT_VERSION}"),
            Self::Damaged => "its header is damaged".into(),
        }
    }
}

/// Returns a value that tells another secret from a damaged header.
fn compute_check(secret: &Secret) -> Vec<u8> {
    let mut tag = Vec::new();
    secret.derive("check", &Salt::default()).seal(0, &mut tag, 0);
    tag
}

pub(super) fn encode_header(secret: &Secret, saves: u64, content: &[u8]) -> Result<Vec<u8>> {
    let salt = generate_salt()?;
    let mut header = [&MAGIC[..], &FORMAT_VERSION.to_le_bytes(), &compute_check(secret), &salt].concat();
    let start = header.len();
    header.extend(saves.to_le_bytes().iter().chain(content));
    if header.len() > HEADER_BYTES - TAG_BYTES {
        return Err(Error::Storage("its list of files is too long".into()));
    }
    header.resize(HEADER_BYTES - TAG_BYTES, 0);
    secret.derive("header", &salt).seal(0, &mut header, start);
    Ok(header)
}

/// Returns the number of the save, and the content with its padding.
pub(super) fn decode_header(
    secret: &Secret,
    mut header: [u8; HEADER_BYTES],
) -> std::result::Result<(u64, Vec<u8>), HeaderError> {
    let mut rest = &header[..];
    if take(&mut rest) != *MAGIC {
        return Err(HeaderError::Missing);
    }
    match (u32::from_le_bytes(take(&mut rest)), take::<TAG_BYTES>(&mut rest)) {
        (FORMAT_VERSION, check) if check[..] == compute_check(secret) => {}
        (FORMAT_VERSION, _) => return Err(HeaderError::OtherKey),
        (version, _) => return Err(HeaderError::OtherFormat(version)),
    }
    let key = secret.derive("header", &take(&mut rest));
    let start = HEADER_BYTES - rest.len();
    let mut body = key.open(0, &mut header[start..]).ok_or(HeaderError::Damaged)?;
    Ok((u64::from_le_bytes(take(&mut body)), body.to_vec()))
}

fn take<const N: usize>(data: &mut &[u8]) -> [u8; N] {
    let (first, rest) = data.split_first_chunk().expect("a header has a fixed size");
    *data = rest;
    *first
}
