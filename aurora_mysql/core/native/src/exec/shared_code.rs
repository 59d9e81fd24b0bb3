//! Keeps one copy of equal code. Code names its tables by placeholders, so databases with the same schema share it.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, Mutex, Weak};

use ring::digest::{SHA256, digest};

use super::footprint::trim_code;
use super::plan::Code;

/// The code that some program uses, by the digest of its JSON.
static IN_USE: Mutex<BTreeMap<[u8; 32], Weak<SharedCode>>> = Mutex::new(BTreeMap::new());

pub struct SharedCode {
    code: Code,
    key: [u8; 32],
    pub size_bytes: usize,
}

impl SharedCode {
    pub fn parse(json: &str) -> serde_json::Result<Arc<Self>> {
        let key: [u8; 32] = digest(&SHA256, json.as_bytes()).as_ref().try_into().expect("the digest has 32 bytes");
        let found = IN_USE.lock().unwrap().get(&key).and_then(Weak::upgrade);
        if let Some(shared) = found {
            return Ok(shared);
        }
        let mut code = serde_json::from_str(json)?;
        let size_bytes = size_of::<Self>() + trim_code(&mut code);
        let shared = Arc::new(Self { code, key, size_bytes });
        IN_USE.lock().unwrap().insert(key, Arc::downgrade(&shared));
        Ok(shared)
    }
}

impl Deref for SharedCode {
    type Target = Code;

    fn deref(&self) -> &Code {
        &self.code
    }
}

impl Drop for SharedCode {
    fn drop(&mut self) {
        let mut in_use = IN_USE.lock().unwrap();
        if in_use.get(&self.key).is_some_and(|code| code.strong_count() == 0) {
            in_use.remove(&self.key);
        }
    }
}
