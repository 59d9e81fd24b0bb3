//! The keys of the store's file, and the header that says which pages belong to its last saved state.
//!
//! Each process that opens the file is a *session*. It derives a key of its own from a random salt, and numbers the pages
//! that it writes. That number is the nonce, so no crash and no copy of the file can make a key meet a nonce twice.
//!
//! The header lists the sessions, each with the number of pages that it had written when it last saved. A page with a
//! higher number has replaced one of the saved state, as in a copy that was taken while the file changed. It is refused.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce};
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::rand::{SystemRandom, generate};

pub const PAGE_BYTES: usize = 4096;
/// A page's seal is its session (8 bytes), its nonce (8) and its tag (16).
pub const SEAL_BYTES: usize = 32;
/// redb uses only the start of its first page, which the header contains.
pub const ROOT_BYTES: usize = 512;
/// Raise this when the encoding of the file, of records, of values or of keys changes. Files of other versions are
/// discarded.
pub const FORMAT_VERSION: u32 = 2;

const MAGIC: &[u8; 12] = b"aurora-rows\n";
const MAX_SESSIONS: usize = 128;
const TAG_BYTES: usize = 16;

pub type Page = [u8; PAGE_BYTES];
pub type Seal = [u8; SEAL_BYTES];
type KeySalt = [u8; 16];

/// The secret from which all keys of a file are derived.
pub struct Secret(pub Vec<u8>);

impl Secret {
    fn derive(&self, purpose: &str, salt: &KeySalt) -> LessSafeKey {
        let (extracted, info) = (Salt::new(HKDF_SHA256, salt).extract(&self.0), [purpose.as_bytes()]);
        LessSafeKey::new(extracted.expand(&info, &AES_256_GCM).expect("a key is short enough for HKDF").into())
    }

    /// Returns a value that tells another secret from a damaged header.
    fn compute_check(&self) -> [u8; TAG_BYTES] {
        encrypt(&self.derive("check", &KeySalt::default()), 0, &[], &mut [])
    }
}

/// What the header says about one saved state, apart from the sessions.
#[derive(Clone)]
pub struct SavedState {
    /// Counts the saves. Its parity chooses the header's place in the file.
    pub number: u64,
    /// The length that redb has set.
    pub logical_bytes: u64,
    pub root: [u8; ROOT_BYTES],
}

struct Session {
    salt: KeySalt,
    key: LessSafeKey,
    pages_written: AtomicU64,
}

/// Encrypts and decrypts the pages of one file. The last session is that of this process.
pub struct Cipher {
    secret: Secret,
    sessions: Vec<Session>,
}

impl Cipher {
    /// Begins a session after `earlier` ones.
    pub fn new(secret: Secret, earlier: &[(KeySalt, u64)]) -> io::Result<Self> {
        if earlier.len() >= MAX_SESSIONS {
            return Err(io::Error::other(format!("it has been opened {MAX_SESSIONS} times, which is the limit")));
        }
        let all = earlier.iter().copied().chain([(generate_salt()?, 0)]);
        let sessions = all
            .map(|(salt, pages)| Session { salt, key: secret.derive("pages", &salt), pages_written: pages.into() })
            .collect();
        Ok(Self { secret, sessions })
    }

    /// Reads the newer of a file's two headers that is intact, and begins a session.
    pub fn resume(secret: Secret, headers: [Page; 2]) -> io::Result<(Self, SavedState)> {
        let [first, second] = headers.map(|header| decode_header(&secret, header));
        let (state, earlier) = match (first, second) {
            (Ok(first), Ok(second)) => std::cmp::max_by_key(first, second, |header| header.0.number),
            (Ok(header), Err(_)) | (Err(_), Ok(header)) => header,
            (Err(first), Err(second)) => return Err(io::Error::other(first.max(second).explain())),
        };
        Ok((Self::new(secret, &earlier)?, state))
    }

    pub fn seal(&self, number: u64, page: &mut [u8]) -> Seal {
        let own = self.sessions.len() - 1;
        let nonce = self.sessions[own].pages_written.fetch_add(1, SeqCst);
        let mut seal = Seal::default();
        seal[..8].copy_from_slice(&(own as u64).to_le_bytes());
        seal[8..16].copy_from_slice(&nonce.to_le_bytes());
        seal[16..].copy_from_slice(&encrypt(&self.sessions[own].key, nonce, &number.to_le_bytes(), page));
        seal
    }

    /// Decrypts a page. Returns `None` unless it is intact, and part of the saved state or written since.
    pub fn open(&self, number: u64, page: &mut [u8], mut seal: &[u8]) -> Option<()> {
        let session = self.sessions.get(usize::try_from(u64::from_le_bytes(take(&mut seal))).ok()?)?;
        let nonce = Some(u64::from_le_bytes(take(&mut seal))).filter(|&n| n < session.pages_written.load(SeqCst))?;
        decrypt(&session.key, nonce, &number.to_le_bytes(), page, take(&mut seal))
    }

    /// Returns the header for a state whose pages have all been written.
    pub fn encode_header(&self, state: &SavedState) -> io::Result<Page> {
        let salt = generate_salt()?;
        let mut header = [&MAGIC[..], &FORMAT_VERSION.to_le_bytes(), &self.secret.compute_check(), &salt].concat();
        let start = header.len();
        header.extend([state.number, state.logical_bytes, self.sessions.len() as u64].map(u64::to_le_bytes).concat());
        header.extend(state.root);
        for session in &self.sessions {
            header.extend(session.salt);
            header.extend(session.pages_written.load(SeqCst).to_le_bytes());
        }
        header.resize(PAGE_BYTES - TAG_BYTES, 0);
        let tag = encrypt(&self.secret.derive("header", &salt), 0, &[], &mut header[start..]);
        header.extend(tag);
        Ok(header.try_into().expect("a header fills one page"))
    }
}

/// Why a header is unusable. A later variant says more.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum HeaderError {
    Missing,
    OtherKey,
    OtherFormat(u32),
    Damaged,
}

impl HeaderError {
    fn explain(self) -> String {
        match self {
            Self::Missing => "it has no saved state".into(),
            Self::OtherKey => "it was encrypted with another key".into(),
            Self::OtherFormat(version) => format!("it has format {version}, and this release uses {FORMAT_VERSION}"),
            Self::Damaged => "its header is damaged".into(),
        }
    }
}

fn decode_header(secret: &Secret, mut header: Page) -> Result<(SavedState, Vec<(KeySalt, u64)>), HeaderError> {
    let mut rest = &header[..];
    if take(&mut rest) != *MAGIC {
        return Err(HeaderError::Missing);
    }
    match (u32::from_le_bytes(take(&mut rest)), take(&mut rest)) {
        (FORMAT_VERSION, check) if check == secret.compute_check() => {}
        (FORMAT_VERSION, _) => return Err(HeaderError::OtherKey),
        (version, _) => return Err(HeaderError::OtherFormat(version)),
    }
    let key = secret.derive("header", &take(&mut rest));
    let start = PAGE_BYTES - rest.len();
    let (body, tag) = header[start..].split_last_chunk_mut().expect("a header ends with a tag");
    decrypt(&key, 0, &[], body, *tag).ok_or(HeaderError::Damaged)?;
    let mut rest = &*body;
    let [number, logical_bytes, count] = [(); 3].map(|()| u64::from_le_bytes(take(&mut rest)));
    let state = SavedState { number, logical_bytes, root: take(&mut rest) };
    Ok((state, (0..count).map(|_| (take(&mut rest), u64::from_le_bytes(take(&mut rest)))).collect()))
}

fn take<const N: usize>(data: &mut &[u8]) -> [u8; N] {
    let (first, rest) = data.split_first_chunk().expect("headers and seals have a fixed size");
    *data = rest;
    *first
}

fn generate_salt() -> io::Result<KeySalt> {
    Ok(generate(&SystemRandom::new()).map_err(|_| io::Error::other("no random numbers are available"))?.expose())
}

fn make_nonce(number: u64) -> Nonce {
    Nonce::assume_unique_for_key(take(&mut &u128::from(number).to_le_bytes()[..]))
}

fn encrypt(key: &LessSafeKey, nonce: u64, context: &[u8], data: &mut [u8]) -> [u8; TAG_BYTES] {
    let tag = key.seal_in_place_separate_tag(make_nonce(nonce), Aad::from(context), data);
    take(&mut tag.expect("a page is short enough for AES-GCM").as_ref())
}

fn decrypt(key: &LessSafeKey, nonce: u64, context: &[u8], data: &mut [u8], tag: [u8; TAG_BYTES]) -> Option<()> {
    key.open_in_place_separate_tag(make_nonce(nonce), Aad::from(context), tag.into(), data, 0..).ok().map(drop)
}
