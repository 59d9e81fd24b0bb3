//! The directory through which the instances of a machine share the statements in quarantine.
//!
//! Each statement is an empty file, which even a full disk usually accepts. Its name is `DIGEST-END`: the statement's
//! HMAC in hexadecimal, and the Unix time at which the quarantine ends. `cluster/fleet/quarantine.py` copies these names
//! to the other machines.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{OnceLock, RwLock};
use std::time::{Duration, UNIX_EPOCH};

use ring::hmac;
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

use crate::context::panics;

const DURATION_S: u64 = 300;
const MAX_STATEMENTS: usize = 256;
/// The directory is read at this interval if the system has no inotify instance to spare.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

struct Directory {
    path: PathBuf,
    key: hmac::Key,
    /// The end and the digest of each quarantine, the latest first.
    entries: RwLock<Vec<(u64, String)>>,
}

static DIRECTORY: OnceLock<Directory> = OnceLock::new();
/// The end of the latest quarantine, or 0 once it has passed.
static LAST_END_S: AtomicU64 = AtomicU64::new(0);

/// Makes this process record the statement that aborts it in `path`, and refuse those that are recorded there.
pub fn watch(path: PathBuf, key: &[u8]) -> io::Result<()> {
    fs::create_dir_all(&path)?;
    let mut events = open_events(&path).ok();
    let directory = Directory { path, key: hmac::Key::new(hmac::HMAC_SHA256, key), entries: RwLock::default() };
    DIRECTORY.set(directory).map_err(|_| io::Error::other("the process already has a quarantine directory"))?;
    let directory = DIRECTORY.wait();
    directory.load()?;
    // A router repeats a failed read on another instance at once, so the news can't wait for a busy event loop.
    let follow = move || {
        loop {
            events
                .take_if(|events| events.read(&mut [0; 4096]).is_err_and(|it| it.kind() != io::ErrorKind::Interrupted));
            if events.is_none() {
                std::thread::sleep(POLL_INTERVAL);
            }
            // The event is used up, so after a failure only polling finds its file.
            if let Err(error) = directory.load()
                && events.take().is_some()
            {
                panics::report(format_args!("failed to read the statements in quarantine, and will retry: {error}"));
            }
        }
    };
    std::thread::Builder::new().name("quarantine".into()).spawn(follow).map(drop)
}

fn open_events(path: &Path) -> io::Result<File> {
    let descriptor = inotify::init(CreateFlags::CLOEXEC)?;
    inotify::add_watch(&descriptor, path, WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVE)?;
    Ok(descriptor.into())
}

fn read_clock_s() -> u64 {
    UNIX_EPOCH.elapsed().map_or(0, |time| time.as_secs())
}

impl Directory {
    fn compute_digest(&self, statement: &[u8]) -> String {
        hmac::sign(&self.key, statement).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// Reads the files, and deletes those that have expired.
    fn load(&self) -> io::Result<()> {
        let (now_s, mut entries) = (read_clock_s(), Vec::new());
        for file in fs::read_dir(&self.path)? {
            let name = file?.file_name();
            let Some((digest, end)) = name.to_str().and_then(|name| name.split_once('-')) else { continue };
            match end.parse() {
                // Another instance may be faster, and a file that stays has no effect.
                Ok(end_s) if end_s <= now_s => _ = fs::remove_file(self.path.join(&name)),
                // A later end comes from a wrong clock.
                Ok(end_s) if end_s <= now_s + 2 * DURATION_S => entries.push((end_s, digest.to_owned())),
                _ => {}
            }
        }
        entries.sort_unstable_by(|one, other| other.cmp(one));
        entries.truncate(MAX_STATEMENTS);
        let mut current = self.entries.write().unwrap();
        LAST_END_S.store(entries.first().map_or(0, |entry| entry.0), Relaxed);
        *current = entries;
        Ok(())
    }
}

pub fn record(statement: &[u8]) {
    let Some(directory) = DIRECTORY.get() else { return };
    let name = format!("{}-{}", directory.compute_digest(statement), read_clock_s() + DURATION_S);
    match File::create(directory.path.join(name)) {
        Ok(_) => panics::report(format_args!("the statement that panicked is refused for {DURATION_S} seconds")),
        Err(error) => panics::report(format_args!("the statement that panicked can't be put in quarantine: {error}")),
    }
}

pub fn find_remaining_s(statement: &[u8]) -> Option<u64> {
    let last_end_s @ 1.. = LAST_END_S.load(Relaxed) else { return None };
    let (directory, now_s) = (DIRECTORY.get()?, read_clock_s());
    if last_end_s <= now_s {
        _ = LAST_END_S.compare_exchange(last_end_s, 0, Relaxed, Relaxed);
        return None;
    }
    let digest = directory.compute_digest(statement);
    let end_s = directory.entries.read().unwrap().iter().find(|entry| entry.1 == digest)?.0;
    end_s.checked_sub(now_s).filter(|&remaining_s| remaining_s > 0)
}
