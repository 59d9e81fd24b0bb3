//! Decides when a busy worker logs the open group. A group costs about the same whatever its size.

use std::time::{Duration, Instant};

/// A group is complete if no commit has joined it for this time, so reads delay a single commit by no more.
const MAX_GAP: Duration = Duration::from_micros(500);
/// A group that keeps growing is complete after this time.
const MAX_TIME: Duration = Duration::from_millis(3);

pub struct Gathering {
    began: Instant,
    last_grown: Instant,
    commits: usize,
}

impl Gathering {
    /// Continues an `earlier` state with the number of commits that are queued `now`.
    pub fn update(earlier: Option<Self>, commits: usize, now: Instant) -> Self {
        match earlier {
            Some(earlier) if commits == earlier.commits => earlier,
            _ => Self { began: earlier.map_or(now, |earlier| earlier.began), last_grown: now, commits },
        }
    }

    pub fn is_complete(&self, now: Instant) -> bool {
        now - self.last_grown > MAX_GAP || now - self.began > MAX_TIME
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of steps of 100 microseconds after which a group is complete.
    fn count_steps(count_commits: impl Fn(usize) -> usize) -> Option<usize> {
        let (start, mut gathering) = (Instant::now(), None);
        (0..100).find(|&step| {
            let now = start + Duration::from_micros(100 * step as u64);
            let updated = Gathering::update(gathering.take(), count_commits(step), now);
            gathering.insert(updated).is_complete(now)
        })
    }

    #[test]
    fn only_a_growing_group_waits_longer() {
        assert_eq!(count_steps(|_| 1), Some(6));
        assert_eq!(count_steps(|step| 1 + step.min(10)), Some(16));
        assert_eq!(count_steps(|step| 1 + step), Some(31));
    }
}
