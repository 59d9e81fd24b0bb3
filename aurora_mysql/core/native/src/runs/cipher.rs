//! Compresses and seals blocks.
//!
//! Each file has a key of its own, which is derived from a random salt, and a block's offset is its nonce. A file is written
//! only once, so no key meets a nonce twice. An unencrypted cluster has an empty secret, and the tags are its checksums.

use std::cell::RefCell;
use std::io;

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce};
use ring::hkdf::{self, HKDF_SHA256};
use ring::rand::{SystemRandom, generate};
use zstd::zstd_safe::{CCtx, DCtx, compress_bound, get_error_name};

pub const TAG_BYTES: usize = 16;

pub type Salt = [u8; 16];

thread_local! {
    static COMPRESSOR: RefCell<CCtx<'static>> = RefCell::new(CCtx::create());
    static DECOMPRESSOR: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

/// The secret from which all keys are derived.
pub struct Secret(pub Vec<u8>);

impl Secret {
    pub fn derive(&self, purpose: &str, salt: &Salt) -> Key {
        let (extracted, info) = (hkdf::Salt::new(HKDF_SHA256, salt).extract(&self.0), [purpose.as_bytes()]);
        let material = extracted.expand(&info, &AES_256_GCM).expect("a key is short enough for HKDF");
        Key(Box::new(LessSafeKey::new(material.into())))
    }
}

pub fn generate_salt() -> io::Result<Salt> {
    Ok(generate(&SystemRandom::new()).map_err(|_| io::Error::other("no random numbers are available"))?.expose())
}

pub struct Key(Box<LessSafeKey>);

impl Key {
    /// Encrypts what `data` has from `start` on, and appends the tag.
    pub fn seal(&self, nonce: u64, data: &mut Vec<u8>, start: usize) {
        let tag = self.0.seal_in_place_separate_tag(make_nonce(nonce), Aad::empty(), &mut data[start..]);
        data.extend(tag.expect("a block is short enough for AES-GCM").as_ref());
    }

    /// Decrypts what `seal` has written. Returns `None` unless it is intact.
    pub fn open<'a>(&self, nonce: u64, sealed: &'a mut [u8]) -> Option<&'a [u8]> {
        self.0.open_in_place(make_nonce(nonce), Aad::empty(), sealed).ok().map(|plain| &*plain)
    }
}

fn make_nonce(number: u64) -> Nonce {
    Nonce::assume_unique_for_key(*u128::from(number).to_le_bytes().first_chunk().expect("a nonce has 12 bytes"))
}

/// Appends a zstd frame to `out`.
pub fn compress(data: &[u8], level: i32, out: &mut Vec<u8>) -> io::Result<()> {
    let start = out.len();
    out.resize(start + compress_bound(data.len()), 0);
    let written = COMPRESSOR.with_borrow_mut(|context| context.compress(&mut out[start..], data, level));
    out.truncate(start + written.map_err(|code| io::Error::other(get_error_name(code)))?);
    Ok(())
}

/// Returns `None` unless `frame` has exactly the bytes for `out`.
pub fn decompress(frame: &[u8], out: &mut [u8]) -> Option<()> {
    let written = DECOMPRESSOR.with_borrow_mut(|context| context.decompress(out, frame));
    (written.ok()? == out.len()).then_some(())
}
