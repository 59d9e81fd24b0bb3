//! Keeps track of the free pages of the local file.

use std::collections::BTreeMap;
use std::ops::Range;

pub struct Space {
    /// The start and the end of each range of free pages before `end`. No two of them touch, and none touches `end`.
    holes: BTreeMap<u64, u64>,
    /// All pages from this one on are free.
    pub end: u64,
    pub used_pages: u64,
}

impl Space {
    pub fn new(reserved_pages: u64) -> Self {
        Self { holes: BTreeMap::new(), end: reserved_pages, used_pages: reserved_pages }
    }

    /// Takes the first `count` adjacent free pages before the page `limit`, so that the end of the file becomes free.
    pub fn allocate(&mut self, count: u64, limit: u64) -> Option<u64> {
        let hole = self.holes.iter().find(|&(start, end)| end - start >= count).map(|(&start, _)| start);
        let start = hole.or(Some(self.end).filter(|end| end + count <= limit))?;
        self.claim(start..start + count).then_some(start)
    }

    /// Takes the given pages. Returns false, having done nothing, unless they are all free.
    pub fn claim(&mut self, pages: Range<u64>) -> bool {
        let free = match self.holes.range(..=pages.start).next_back() {
            _ if pages.start >= self.end => std::mem::replace(&mut self.end, pages.end)..pages.end,
            Some((&start, &end)) if pages.end <= end => start..end,
            _ => return false,
        };
        self.holes.remove(&free.start);
        self.holes.extend([(free.start, pages.start), (pages.end, free.end)].into_iter().filter(|it| it.0 < it.1));
        self.used_pages += pages.end - pages.start;
        true
    }

    pub fn release(&mut self, pages: Range<u64>) {
        self.used_pages -= pages.end - pages.start;
        let end = self.holes.remove(&pages.end).unwrap_or(pages.end);
        let previous = self.holes.range(..pages.start).next_back().filter(|it| *it.1 == pages.start);
        let start = previous.map_or(pages.start, |(&start, _)| start);
        if end == self.end {
            self.holes.remove(&start);
            self.end = start;
        } else {
            self.holes.insert(start, end);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn freed_pages_are_joined_and_reused() {
        let mut space = Space::new(2);
        assert_eq!([3, 1, 4, 1].map(|count| space.allocate(count, 10)), [Some(2), Some(5), Some(6), None]);
        space.release(2..5);
        space.release(5..6);
        assert_eq!([5, 4].map(|count| space.allocate(count, 10)), [None, Some(2)]);
        assert!(space.claim(20..22) && !space.claim(21..23) && !space.claim(9..11) && space.claim(12..13));
        [6..10, 20..22, 12..13].into_iter().for_each(|pages| space.release(pages));
        assert_eq!((space.end, space.used_pages, space.holes.len()), (6, 6, 0));
    }
}
