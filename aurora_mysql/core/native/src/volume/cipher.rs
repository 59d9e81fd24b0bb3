//! Encrypts redo records. `encryption/redo_cipher.py` describes the format, and decrypts them.

use std::sync::Arc;

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce};
use ring::digest::{SHA256, digest};
use ring::hkdf::{HKDF_SHA256, Salt};

const MAGIC: u8 = 0xA1;
pub const ID_BYTES: usize = 16;
const TAG_BYTES: usize = 16;
pub const OVERHEAD_BYTES: usize = 1 + ID_BYTES + TAG_BYTES;

/// The data key of one key segment.
pub struct DataKey {
    key: LessSafeKey,
    id: [u8; ID_BYTES],
    cluster: Vec<u8>,
}

impl DataKey {
    fn derive(secret: &[u8], cluster: &[u8], id: [u8; ID_BYTES]) -> Arc<Self> {
        let purpose = [b"redo ", cluster];
        let material = Salt::new(HKDF_SHA256, &id).extract(secret);
        let key = material.expand(&purpose, &AES_256_GCM).expect("a key is shorter than HKDF's limit");
        Arc::new(Self { key: LessSafeKey::new(key.into()), id, cluster: cluster.to_vec() })
    }

    /// Appends the encrypted record. The LSN is the nonce, so it must always come with the same other arguments.
    pub fn encrypt(&self, out: &mut Vec<u8>, lsn: u64, epoch: u64, ends_commit: bool, payload: &[u8]) {
        let mut nonce = [0; 12];
        nonce[..4].copy_from_slice(&self.id[..4]);
        nonce[4..].copy_from_slice(&lsn.to_be_bytes());
        let nonce = Nonce::assume_unique_for_key(nonce);
        let context = [&self.cluster[..], &self.id, &lsn.to_be_bytes(), &epoch.to_be_bytes(), &[ends_commit.into()]];
        out.push(MAGIC);
        out.extend_from_slice(&self.id);
        let start = out.len();
        out.extend_from_slice(payload);
        let tag = self.key.seal_in_place_separate_tag(nonce, Aad::from(context.concat()), &mut out[start..]);
        out.extend_from_slice(tag.expect("a record is shorter than GCM's limit").as_ref());
    }
}

/// The successive data keys of one writer.
pub struct Keys {
    secret: Vec<u8>,
    current: Arc<DataKey>,
    used_bytes: usize,
    segment_bytes: usize,
}

impl Keys {
    /// `first_id` must be random. Each later id is a hash of its predecessor, which needs no source of entropy.
    pub fn new(secret: Vec<u8>, cluster: &[u8], first_id: [u8; ID_BYTES], segment_bytes: usize) -> Self {
        Self { current: DataKey::derive(&secret, cluster, first_id), secret, used_bytes: 0, segment_bytes }
    }

    /// Returns the key for the next record.
    pub fn assign(&mut self, plain_bytes: usize) -> Arc<DataKey> {
        if self.used_bytes >= self.segment_bytes {
            let id = *digest(&SHA256, &self.current.id).as_ref().first_chunk().expect("a hash is longer than an id");
            self.current = DataKey::derive(&self.secret, &self.current.cluster, id);
            self.used_bytes = 0;
        }
        self.used_bytes += plain_bytes;
        self.current.clone()
    }
}
