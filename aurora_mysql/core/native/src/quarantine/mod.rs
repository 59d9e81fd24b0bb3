//! Refuses a statement for a while after it has aborted an instance, so that a client's retries don't abort the others.
//!
//! Each thread notes the statement that it runs, which costs one small copy. Only a panic, or a quarantine that is in
//! force, causes a statement's digest to be computed. The core declines a refused statement, and Python sends the error.

mod files;

use std::cell::RefCell;
use std::sync::Arc;

pub use files::watch;

use crate::wire::literals::skip_comments;
use crate::wire::protocol::COM_QUERY;

/// A longer text or value is represented by its start, its length and its checksum.
const MAX_PART_BYTES: usize = 4096;
const SESSION_VERBS: &[&str] = &["abort", "begin", "commit", "end", "release", "rollback", "savepoint", "set", "start"];

thread_local! {
    static RUNNING: RefCell<Option<Identity>> = const { RefCell::new(None) };
}

/// Identifies a statement exactly: by the current database, the text, and the values as the client has sent them.
///
/// The text of a COM_QUERY includes the command's code, so that Python needn't copy a long packet.
#[derive(Clone)]
pub struct Identity(Arc<Parts>);

struct Parts {
    encoded: Vec<u8>,
    text: std::ops::Range<usize>,
}

impl Identity {
    pub fn new<'a>(database: &[u8], text: &[u8], values: impl IntoIterator<Item = Option<&'a [u8]>>) -> Self {
        let mut encoded = Vec::with_capacity(text.len().min(MAX_PART_BYTES) + 256);
        append_part(&mut encoded, Some(database));
        append_part(&mut encoded, Some(text));
        let text = encoded.len() - text.len().min(MAX_PART_BYTES)..encoded.len();
        values.into_iter().for_each(|value| append_part(&mut encoded, value));
        Self(Arc::new(Parts { encoded, text }))
    }

    /// Returns the statement that this thread runs.
    pub fn get_running() -> Option<Self> {
        RUNNING.try_with(|running| running.try_borrow().ok()?.clone()).ok()?
    }

    /// Makes this the thread's statement, until the result is dropped.
    pub fn enter(self) -> Entered {
        Entered(RUNNING.replace(Some(self)))
    }

    /// Returns for how many more seconds the statement is refused, if it is.
    pub fn find_refusal_s(&self) -> Option<u64> {
        files::find_remaining_s(&self.0.encoded)
    }

    /// Returns true for statements such as COMMIT and SET NAMES. Their text is never the cause of a panic, and
    /// refusing it would stop all clients.
    fn only_controls_session(&self) -> bool {
        let text = &self.0.encoded[self.0.text.clone()];
        let text = text.strip_prefix(&[COM_QUERY]).unwrap_or(text);
        let text = skip_comments(text).trim_ascii();
        let text = text.strip_suffix(b";").unwrap_or(text);
        let verb = text.split(|byte| !byte.is_ascii_alphabetic()).next().unwrap_or_default();
        SESSION_VERBS.iter().any(|known| known.as_bytes().eq_ignore_ascii_case(verb))
            && !text.iter().any(|byte| b";(".contains(byte))
    }
}

fn append_part(encoded: &mut Vec<u8>, part: Option<&[u8]>) {
    encoded.extend(part.map_or(u32::MAX, |part| part.len() as u32).to_le_bytes());
    let part = part.unwrap_or_default();
    if part.len() > MAX_PART_BYTES {
        encoded.extend(crc32fast::hash(part).to_le_bytes());
    }
    encoded.extend_from_slice(&part[..part.len().min(MAX_PART_BYTES)]);
}

/// Holds the statement that the thread ran before.
pub struct Entered(Option<Identity>);

impl Drop for Entered {
    fn drop(&mut self) {
        RUNNING.set(self.0.take());
    }
}

/// Puts the statement of the panicking thread in quarantine.
pub fn record_running() {
    if let Some(statement) = Identity::get_running().filter(|statement| !statement.only_controls_session()) {
        files::record(&statement.0.encoded);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_that_every_client_needs_are_never_refused() {
        let is_exempt = |text: &str| Identity::new(b"d", text.as_bytes(), []).only_controls_session();
        assert!(
            ["\x03COMMIT", " /* a */ rollback; ", "SET autocommit = 1", "START TRANSACTION"].map(is_exempt)
                == [true; 4]
        );
        assert!(
            ["SELECT 1", "BEGIN; DELETE FROM t; COMMIT", "SET @a = f(1)", "commits", ""].map(is_exempt) == [false; 5]
        );
    }

    #[test]
    fn every_part_tells_statements_apart() {
        let (long, mut other) = (vec![b'a'; 3 * MAX_PART_BYTES], vec![b'a'; 3 * MAX_PART_BYTES]);
        other[2 * MAX_PART_BYTES] = b'b';
        let all = [
            Identity::new(b"d", b"ab", []),
            Identity::new(b"da", b"b", []),
            Identity::new(b"d", b"ab", [None]),
            Identity::new(b"d", b"ab", [Some(&b""[..])]),
            Identity::new(b"d", &long, []),
            Identity::new(b"d", &other, []),
        ];
        assert_eq!(all.iter().map(|one| &one.0.encoded).collect::<std::collections::HashSet<_>>().len(), all.len());
    }
}
