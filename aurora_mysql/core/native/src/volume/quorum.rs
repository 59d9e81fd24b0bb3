//! Decides when a record is durable.

use std::collections::VecDeque;

/// Tracks the copies' SCLs and computes the VDL, which needs a write quorum in each set of copies.
///
/// The VDL never decreases, even when a copy is lost.
#[derive(Default)]
pub struct Quorum {
    pub vdl: u64,
    /// The LSN that a quorum of each set has reached, whether or not it ends a commit.
    pub complete_lsn: u64,
    /// The id and SCL of each set's copies. There are two sets while a copy is being replaced.
    sets: Vec<Vec<(u32, u64)>>,
    needed: usize,
    commit_ends: VecDeque<u64>,
}

impl Quorum {
    pub fn regroup(&mut self, sets: &[Vec<u32>], needed: usize) {
        let find = |&copy: &u32| self.sets.iter().flatten().copied().find(|(id, _)| *id == copy).unwrap_or((copy, 0));
        self.sets = sets.iter().map(|set| set.iter().map(find).collect()).collect();
        self.needed = needed;
    }

    /// Registers the last LSN of a commit. Calls are in LSN order.
    pub fn expect(&mut self, lsn: u64) {
        self.commit_ends.push_back(lsn);
    }

    pub fn acknowledge(&mut self, copy: u32, lsn: u64) {
        self.find_scls(copy).for_each(|scl| *scl = lsn.max(*scl));
    }

    /// Stops counting a lost copy towards records that are not durable yet.
    pub fn withdraw(&mut self, copy: u32) {
        self.find_scls(copy).for_each(|scl| *scl = 0);
    }

    fn find_scls(&mut self, copy: u32) -> impl Iterator<Item = &mut u64> {
        self.sets.iter_mut().flatten().filter(move |(id, _)| *id == copy).map(|(_, scl)| scl)
    }

    /// Brings `complete_lsn` and `vdl` up to date.
    pub fn advance(&mut self) {
        let points = self.sets.iter_mut().map(|set| {
            set.sort_unstable_by_key(|(_, scl)| *scl);
            set.len().checked_sub(self.needed).and_then(|position| set.get(position)).map_or(0, |(_, scl)| *scl)
        });
        self.complete_lsn = points.min().unwrap_or(0);
        while let Some(&lsn) = self.commit_ends.front().filter(|lsn| **lsn <= self.complete_lsn) {
            self.vdl = lsn;
            self.commit_ends.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build_quorum(commit_ends: &[u64]) -> Quorum {
        let mut quorum = Quorum::default();
        quorum.regroup(&[(1..=6).collect()], 4);
        commit_ends.iter().for_each(|lsn| quorum.expect(*lsn));
        quorum
    }

    fn acknowledge(quorum: &mut Quorum, scls: &[u64]) -> (u64, u64) {
        (1..).zip(scls).for_each(|(copy, scl)| quorum.acknowledge(copy, *scl));
        quorum.advance();
        (quorum.complete_lsn, quorum.vdl)
    }

    /// The numbers are those of the Aurora papers.
    #[test]
    fn vdl_is_the_last_end_of_a_commit_that_four_copies_have() {
        let mut quorum = build_quorum(&[101, 102, 103, 104, 105, 106]);
        assert_eq!(acknowledge(&mut quorum, &[106, 106, 105]), (0, 0));
        assert_eq!(acknowledge(&mut quorum, &[106, 106, 105, 104, 103, 101]), (104, 104));
        assert_eq!(acknowledge(&mut quorum, &[1, 1, 1, 1, 106]), (105, 105));
        for (scl, vdl) in [(899, 0), (1007, 1000), (1100, 1100)] {
            assert_eq!(acknowledge(&mut build_quorum(&[900, 1000, 1100]), &[scl; 4]), (scl, vdl));
        }
    }

    #[test]
    fn withdrawn_copy_stops_counting_but_the_vdl_stays() {
        let mut quorum = build_quorum(&[3, 7]);
        assert_eq!(acknowledge(&mut quorum, &[7, 7, 7, 3]), (3, 3));
        quorum.withdraw(3);
        assert_eq!(acknowledge(&mut quorum, &[7, 7, 0, 7]), (0, 3));
        assert_eq!(acknowledge(&mut quorum, &[7; 4]), (7, 7));
    }

    #[test]
    fn each_set_needs_a_quorum() {
        let mut quorum = build_quorum(&[3]);
        quorum.regroup(&[(1..=6).collect(), (2..=7).collect()], 4);
        assert_eq!(acknowledge(&mut quorum, &[3; 4]), (0, 0));
        assert_eq!(acknowledge(&mut quorum, &[3; 5]), (3, 3));
    }
}
