//! Decides which runs of a tree to merge. All sizes are before compression.

use std::time::Duration;

/// This many runs of similar size are merged.
const FAN_IN: usize = 4;
/// The base is rewritten when 1/N of its size is replaced, or by the second number if the store lacks space.
const REPLACED_DIVISOR: u64 = 5;
const URGENT_DIVISOR: u64 = 20;
/// A merge of this size costs about as much as writing any run, so it is always due.
const TINY_BYTES: u64 = if cfg!(test) { 1 << 10 } else { 32 << 10 };
/// When its writes stop, a tree becomes one run if that rewrites little, or the newer runs have 1/N of it.
const SMALL_BYTES: u64 = if cfg!(test) { 4 << 10 } else { 4 << 20 };
const QUIET_DIVISOR: u64 = 50;
/// Each second without writes allows such a merge this size, or about a tenth of that time. Otherwise the pauses of a
/// slow load would make its cost quadratic.
const QUIET_BYTES_PER_S: f64 = 16e6;

#[derive(Clone, Copy, Default)]
pub struct RunSize {
    /// For the base, this leaves out the files that a merge would keep as they are.
    pub rewritten_bytes: u64,
    /// What a merge with the base would free.
    pub replaced_bytes: u64,
    pub read_cost_bytes: u64,
}

/// Returns how many of the newest runs to merge.
///
/// `runs` has those above any running merge, the newest first, and `has_base` says whether they are all. The tree has had
/// no writes for `quiet_time` beyond a usual pause.
pub fn plan_merge(runs: &[RunSize], has_base: bool, quiet_time: Duration, lacks_space: bool) -> Option<usize> {
    let divisor = if lacks_space { URGENT_DIVISOR } else { REPLACED_DIVISOR };
    let sum = |count: usize, read: fn(&RunSize) -> u64| runs[..count].iter().map(read).sum::<u64>();
    let is_due = |&count: &usize| {
        let (oldest, newer_bytes) = (runs[count - 1], sum(count - 1, |run| run.rewritten_bytes));
        let (total_bytes, is_whole) = (newer_bytes + oldest.rewritten_bytes, has_base && count == runs.len());
        let replaced_bytes = sum(count, |run| run.replaced_bytes);
        if is_whole && replaced_bytes > 0 && divisor * replaced_bytes >= oldest.rewritten_bytes {
            return true;
        }
        let are_similar = count >= FAN_IN && 3 * oldest.rewritten_bytes <= 2 * newer_bytes;
        let is_repaid = sum(count - 1, |run| run.read_cost_bytes) >= total_bytes;
        let is_quiet = total_bytes as f64 <= quiet_time.as_secs_f64() * QUIET_BYTES_PER_S
            && (total_bytes <= SMALL_BYTES || QUIET_DIVISOR * newer_bytes >= total_bytes);
        count > 1 && (total_bytes <= TINY_BYTES || are_similar || is_repaid || is_quiet)
    };
    (1..=runs.len()).rev().find(is_due)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn make_runs(sizes_mib: &[u64]) -> Vec<RunSize> {
        sizes_mib.iter().map(|size| RunSize { rewritten_bytes: size * MIB, ..RunSize::default() }).collect()
    }

    #[test]
    fn each_rule_has_its_threshold() {
        let plan = |runs: &[RunSize], quiet_s| plan_merge(runs, true, Duration::from_secs(quiet_s), false);
        assert_eq!([&[1, 1, 1, 90][..], &[1, 1, 1, 1, 90]].map(|sizes| plan(&make_runs(sizes), 0)), [None, Some(4)]);
        let mut runs = make_runs(&[1, 9, 100]);
        assert_eq!([0, 1, 10].map(|quiet_s| plan(&runs, quiet_s)), [None, Some(2), Some(3)]);
        assert_eq!(plan(&make_runs(&[1, 100]), 1000), None);
        runs[0].read_cost_bytes = 10 * MIB;
        assert_eq!(plan(&runs, 0), Some(2));
        runs[1].replaced_bytes = 5 * MIB;
        assert_eq!((plan(&runs, 0), plan_merge(&runs, true, Duration::ZERO, true)), (Some(2), Some(3)));
        runs[1].replaced_bytes = 20 * MIB;
        assert_eq!((plan(&runs, 0), plan_merge(&runs, false, Duration::ZERO, false)), (Some(3), Some(2)));
    }

    #[test]
    fn a_long_load_keeps_few_runs_and_rewrites_each_byte_a_few_times() {
        let (mut sizes, mut written) = (Vec::new(), 0);
        for _ in 0..10_000 {
            sizes.insert(0, 1);
            while let Some(count) = plan_merge(&make_runs(&sizes), true, Duration::ZERO, false) {
                let merged: u64 = sizes.drain(..count).sum();
                written += merged;
                sizes.insert(0, merged);
            }
            assert!(sizes.len() <= 16, "{sizes:?}");
        }
        assert!(written <= 7 * 10_000, "{written}");
    }
}
