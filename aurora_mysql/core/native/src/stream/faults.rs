//! Fault injection for the redo stream, which drops readers' connections for a while.

use std::hash::{BuildHasher, RandomState};
use std::time::Instant;

struct Fault {
    /// `None` stands for all readers.
    reader: Option<String>,
    percent: f64,
    since: Instant,
    duration_s: f64,
}

#[derive(Default)]
pub struct Faults(Vec<Fault>);

impl Faults {
    pub fn add(&mut self, reader: Option<String>, percent: f64, duration_s: f64) {
        self.remove_expired();
        self.0.push(Fault { reader, percent, since: Instant::now(), duration_s });
    }

    fn remove_expired(&mut self) {
        self.0.retain(|fault| fault.since.elapsed().as_secs_f64() < fault.duration_s);
    }

    /// Returns whether the current frame for `reader`, or its attempt to connect, should fail.
    pub fn should_fail(&mut self, reader: &str) -> bool {
        self.remove_expired();
        let draw_percent = || (RandomState::new().hash_one(()) % 1_000_000) as f64 / 10_000.0;
        self.0.iter().any(|fault| fault.reader.as_ref().is_none_or(|id| id == reader) && draw_percent() < fault.percent)
    }
}
