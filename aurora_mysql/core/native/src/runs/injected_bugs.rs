//! Lets a test of a real cluster make a flush or a merge drop, repeat or revive one row.

use std::collections::BTreeSet;
use std::sync::{LazyLock, Mutex};

/// Only tests set this environment variable.
static IS_ENABLED: LazyLock<bool> =
    LazyLock::new(|| std::env::var_os("AURORA_MYSQL_TEST_RUN_BUGS").is_some_and(|value| value == "1"));
/// Each bug happens once in a process, so that the process can recover.
static DONE: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Returns how often `step` is to write an entry. A bug affects a key with a text such as `drop in a flush`.
#[inline]
pub fn count_writes(step: &str, key: &[u8], is_tombstone: bool) -> usize {
    #[cold]
    fn choose(step: &str, key: &[u8], is_tombstone: bool) -> usize {
        let bugs: &[_] = if is_tombstone { &[("revive", 0)] } else { &[("drop", 0), ("repeat", 2)] };
        let is_due = |text: String| {
            key.windows(text.len()).any(|part| part == text.as_bytes()) && DONE.lock().unwrap().insert(text)
        };
        bugs.iter().find(|(bug, _)| is_due(format!("{bug} in {step}"))).map_or(1, |&(_, count)| count)
    }
    if *IS_ENABLED { choose(step, key, is_tombstone) } else { 1 }
}
