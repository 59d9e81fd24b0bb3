//! Lets a reader prove that it has every acknowledged commit, without asking a writer on the same machine.
//!
//! The writer keeps its *commit mark* in a memory file: its visible LSN, and the time until which it may serve clients.
//! A file in the data directory names that memory file. A new writer on this machine overwrites the name before its first
//! commit, and one on another machine waits until that time has passed.

use std::fs::{File, read_link};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Mutex, RwLock};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use crate::base::ids::{Lsn, SessionId};

/// The name of the memory file. `cluster/instance/commit_mark.py` creates it.
const MARK_LINK: &str = "/memfd:aurora-commit-mark";
/// The writer sends redo without delay for a while after each SYNC (`PROMPT_FLUSH_PERIOD` in `stream/sender.rs`).
const SYNC_INTERVAL_NS: u64 = 20_000_000;

pub fn get_time_ns() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}

fn read_words<const N: usize>(file: &File) -> Option<[u64; N]> {
    let mut words = [[0; 8]; N];
    file.read_exact_at(words.as_flattened_mut(), 0).ok().map(|()| words.map(u64::from_le_bytes))
}

/// Detects a read during a write, and the mark of another writer.
fn compute_check(token: u64, lsn: u64, until_ns: u64) -> u64 {
    token ^ lsn.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ until_ns.rotate_left(32)
}

struct Followed {
    name: File,
    mark: File,
    token: u64,
}

#[derive(Default)]
pub struct Freshness {
    /// On the writer: its mark and token.
    pub own: Mutex<Option<(File, u64)>>,
    followed: RwLock<Option<Followed>>,
    /// Until this time, the reader's lag is small enough for sessions that accept old data.
    pub recent_until_ns: AtomicU64,
    /// The sessions whose reads wait for an LSN.
    pub waiting: Mutex<Vec<(Lsn, SessionId)>>,
    pub last_ticket: AtomicU64,
    synced_ns: AtomicU64,
    /// The number of reads that have waited for an LSN, and their total time in microseconds.
    pub waits: [AtomicU64; 2],
}

impl Freshness {
    /// Updates the writer's mark. No client may be told of a commit before this.
    pub fn write_mark(&self, lsn: Lsn, until_ns: u64) {
        if let Some((mark, token)) = &*self.own.lock().unwrap() {
            let words = [lsn.0, until_ns, compute_check(*token, lsn.0, until_ns)].map(u64::to_le_bytes);
            mark.write_all_at(words.as_flattened(), 0).expect("the memory file has its page");
        }
    }

    /// Opens the mark that the file at `path` names, if there is one.
    pub fn follow(&self, path: &Path) -> io::Result<()> {
        let name = File::open(path)?;
        let [token, process, descriptor] = read_words(&name).ok_or(io::ErrorKind::NotFound)?;
        let link = format!("/proc/{process}/fd/{descriptor}");
        if read_link(&link)?.to_string_lossy().starts_with(MARK_LINK) {
            *self.followed.write().unwrap() = Some(Followed { name, mark: File::open(link)?, token });
        }
        Ok(())
    }

    /// Returns an LSN that includes every commit that was acknowledged before this call, if the mark proves one.
    pub fn find_newest_lsn(&self) -> Option<Lsn> {
        let followed = self.followed.read().unwrap();
        let Followed { name, mark, token } = followed.as_ref()?;
        let [lsn, until_ns, check] = read_words(mark)?;
        let is_valid = check == compute_check(*token, lsn, until_ns) && read_words(name)? == [*token];
        (is_valid && get_time_ns() < until_ns).then_some(Lsn(lsn))
    }

    pub fn record_wait(&self, duration: Duration) {
        self.waits[0].fetch_add(1, SeqCst);
        self.waits[1].fetch_add(duration.as_micros() as u64, SeqCst);
    }

    /// Returns whether a read that waits for an LSN should remind the writer to send its redo without delay.
    pub fn is_sync_due(&self) -> bool {
        let now_ns = get_time_ns();
        self.synced_ns.try_update(SeqCst, SeqCst, |last| (now_ns > last + SYNC_INTERVAL_NS).then_some(now_ns)).is_ok()
    }
}
