//! Chooses among the candidate plans of a query block, and abandons one that reads far more rows than estimated.
//!
//! Every candidate puts the same rows into one buffer, so an abandoned one has sent nothing. A locking block whose choice
//! is uncertain first does a dry run without locks, and then repeats the winner with them. A cost is a number of reads.

use serde::Deserialize;

use super::estimates::{FIRST_PROBE_ENTRIES, MAX_PROBE_ENTRIES, PROBE_GROWTH, UNUSABLE};
use super::footprint::{trim, trim_each, trim_search};
use super::machine::Execution;
use super::plan::{BufferId, CursorId, Instruction, Label, Register, Search};
use crate::base::ids::TableId;
use crate::context::{Attempt, Declined};
use crate::values::Value;

/// A candidate is first reviewed when it has exceeded its estimate by this factor and this number of reads.
const TOLERATED_FACTOR: f64 = 2.0;
const TOLERATED_READS: f64 = 32.0;
/// A scan that has found few matches may be about to find all, so its remaining cost counts as at most this multiple.
const MAX_EXTRAPOLATION: f64 = 2.0;
const MAX_ABANDONED: usize = 5;
/// Another candidate must save this many reads to replace the first, which usually needs no sort.
const MIN_SAVED_READS: f64 = 4.0;

#[derive(Deserialize)]
pub struct Choice {
    /// The searches whose values are known before the loops start.
    probes: Vec<Search>,
    candidates: Vec<Candidate>,
    wanted: Option<Register>,
    /// Counts the rows that have passed all loops of the running candidate.
    matches: Register,
}

impl Choice {
    /// Frees spare capacity, and returns the size in bytes.
    pub(super) fn trim(&mut self) -> usize {
        let trim_loop = |one: &mut Loop| trim(&mut one.reads) + trim(&mut one.probes);
        size_of::<Self>()
            + trim_each(&mut self.probes, trim_search)
            + trim_each(&mut self.candidates, |candidate| trim_each(&mut candidate.loops, trim_loop))
    }
}

#[derive(Deserialize)]
struct Candidate {
    start: Label,
    end: Label,
    loops: Vec<Loop>,
    /// The loops end once they have found the wanted rows.
    stops_early: bool,
}

impl Candidate {
    /// Returns whether a probe has counted all that the candidate reads, so that it needs no review and no dry run.
    fn has_known_size(&self) -> bool {
        !self.stops_early && matches!(&self.loops[..], [only] if matches!(only.reads[..], [Read::Probe(_), ..]))
    }
}

#[derive(Deserialize)]
struct Loop {
    table: Option<TableId>,
    /// The loop takes the smallest of these, or else reads its whole table.
    reads: Vec<Read>,
    /// All probes of the table. No more of its rows than one of them finds pass the conditions.
    probes: Vec<usize>,
    is_optional: bool,
    /// The number of its filters that run a subquery, which takes at least two reads.
    subqueries: usize,
}

#[derive(Deserialize)]
enum Read {
    Probe(usize),
    /// The first `parts` columns of an index get values from other tables.
    Key {
        index_number: usize,
        parts: usize,
    },
    Rows(usize),
    Buffer(BufferId),
}

/// The results of a choice's probes. A count that has reached the limit is a lower bound.
#[derive(Clone, Default)]
struct Counts {
    entries: Vec<usize>,
    limit: usize,
}

#[derive(Clone, Copy)]
struct Cost {
    reads: f64,
    /// The reads if the candidate doesn't stop early.
    all_reads: f64,
    /// A longer probe may raise the cost.
    is_lower_bound: bool,
}

/// A choice whose candidate is running.
#[derive(Clone)]
struct Trial {
    /// The position of its `Choose`.
    position: usize,
    running: usize,
    counts: Counts,
    /// The abandoned candidates, each with the cost that it is now expected to have.
    abandoned: Vec<(usize, f64)>,
    /// The values of `State::rows_read` at the candidate's start, and for its next review.
    first_read: usize,
    next_review: usize,
    /// During a dry run, the work before it.
    earlier_work: Option<usize>,
}

#[derive(Default)]
pub struct Choices {
    /// The running choices, the innermost last.
    trials: Vec<Trial>,
    /// In a traced execution, the start of each candidate that has run, the most recent last.
    pub trace: Vec<Label>,
}

impl Choices {
    /// Returns the value of `State::rows_read` up to which no running candidate is abandoned.
    pub fn find_next_review(&self) -> usize {
        self.trials.iter().map(|trial| trial.next_review).min().unwrap_or(usize::MAX)
    }

    pub fn is_dry_run(&self) -> bool {
        self.trials.iter().any(|trial| trial.earlier_work.is_some())
    }
}

impl<'a> Execution<'a, '_> {
    /// Runs the `Choose` at `position`, and returns the start of the cheapest candidate.
    pub fn choose(&mut self, choice: &'a Choice, position: usize) -> Attempt<&'a Label> {
        let mut trial = Trial {
            position,
            running: 0,
            counts: Counts { entries: vec![0; choice.probes.len()], limit: 0 },
            abandoned: Vec::new(),
            first_read: 0,
            next_review: 0,
            earlier_work: None,
        };
        let mut reads = f64::INFINITY;
        if self.state.snapshots.iter().all(Option::is_some) {
            // A search that is hardly larger than LIMIT is a safer choice than an ordered scan.
            let wanted = self.read_count(choice.wanted).filter(|&count| count < MAX_PROBE_ENTRIES as f64);
            self.extend_probes(choice, &mut trial.counts, FIRST_PROBE_ENTRIES + 2 * wanted.unwrap_or(0.0) as usize)?;
            (trial.running, reads) = self.find_cheapest(choice, &mut trial, None)?;
            if choice.candidates[trial.running].has_known_size() {
                reads = f64::INFINITY;
            } else if self.state.program.code.is_locking && !self.state.choices.is_dry_run() {
                trial.earlier_work = Some(self.state.work);
            }
        }
        Ok(self.start(choice, trial, reads))
    }

    /// Ends the innermost choice. After a dry run, returns the start of its candidate instead.
    pub fn end_choice(&mut self) -> Attempt<Option<&'a Label>> {
        let mut trial = self.state.choices.trials.pop().ok_or(Declined::Value)?;
        let Some(work) = trial.earlier_work.take() else { return Ok(None) };
        let choice = self.get_choice(&trial)?;
        self.state.work = work;
        self.reset(&choice.candidates[trial.running]);
        Ok(Some(self.start(choice, trial, f64::INFINITY)))
    }

    /// Counts a row of a cursor. Returns the start of another candidate if a running one is abandoned.
    #[inline]
    pub fn count_read(&mut self, at: CursorId) -> Attempt<Option<&'a Label>> {
        let state = &mut *self.state;
        state.rows_read += 1;
        if let Some(trace) = state.searches.trace.get_mut(at) {
            trace.rows += 1;
        }
        let due = state.choices.trials.iter().position(|trial| state.rows_read >= trial.next_review);
        // The row has been read, so after a wait for a page the next instruction follows, and the next row reviews.
        due.map_or(Ok(None), |depth| self.review(depth).inspect_err(|_| self.state.position += 1))
    }

    /// Returns the start of another candidate if that is expected to finish before the running one.
    fn review(&mut self, depth: usize) -> Attempt<Option<&'a Label>> {
        let mut trial = self.state.choices.trials[depth].clone();
        let choice = self.get_choice(&trial)?;
        let (running, spent) = (&choice.candidates[trial.running], (self.state.rows_read - trial.first_read) as f64);
        let (mut remaining, matches) = (spent, self.read_count(Some(choice.matches)).unwrap_or(0.0));
        if let Some(wanted) = self.read_count(choice.wanted).filter(|&wanted| running.stops_early && wanted > matches) {
            remaining *= ((wanted - matches) / (matches + 1.0)).min(MAX_EXTRAPOLATION);
        }
        self.extend_probes(choice, &mut trial.counts, (spent + remaining) as usize)?;
        let all_reads = self.estimate(choice, running, &trial.counts)?.all_reads;
        if all_reads >= spent {
            remaining = remaining.min(all_reads - spent);
        }
        let (best, reads) = self.find_cheapest(choice, &mut trial, Some(remaining))?;
        if best == trial.running {
            trial.next_review = self.state.rows_read + (spent / 3.0) as usize;
            self.state.choices.trials[depth] = trial;
            return Ok(None);
        }
        self.state.choices.trials.truncate(depth);
        self.reset(running);
        trial.abandoned.push((std::mem::replace(&mut trial.running, best), 2.0 * (spent + remaining)));
        if let Some(work) = trial.earlier_work.take_if(|_| choice.candidates[best].has_known_size()) {
            self.state.work = work;
            return Ok(Some(self.start(choice, trial, f64::INFINITY)));
        }
        Ok(Some(self.start(choice, trial, reads)))
    }

    fn get_choice(&self, trial: &Trial) -> Attempt<&'a Choice> {
        match &self.state.program.code.instructions[trial.position] {
            Instruction::Choose(choice) => Ok(choice),
            _ => Err(Declined::Value),
        }
    }

    fn read_count(&self, register: Option<Register>) -> Option<f64> {
        if let Value::Int(count) = self.state.registers[register?] { Some(count as f64) } else { None }
    }

    fn start(&mut self, choice: &'a Choice, mut trial: Trial, reads: f64) -> &'a Label {
        let (state, start) = (&mut *self.state, &choice.candidates[trial.running].start);
        trial.first_read = state.rows_read;
        trial.next_review = state.rows_read.saturating_add((TOLERATED_FACTOR * reads + TOLERATED_READS) as usize);
        state.registers[choice.matches] = Value::Int(0);
        state.choices.trials.push(trial);
        if !state.searches.trace.is_empty() {
            state.choices.trace.retain(|other| other != start);
            state.choices.trace.push(*start);
        }
        start
    }

    /// Makes a candidate repeat what it computes only once, because that may be incomplete or lack its locks.
    fn reset(&mut self, candidate: &Candidate) {
        let code = &self.state.program.code;
        for instruction in &code.instructions[code.labels[candidate.start]..code.labels[candidate.end]] {
            if let Instruction::Once { flag, .. } = instruction {
                self.state.registers[*flag] = Value::Null;
            }
        }
    }

    fn extend_probes(&mut self, choice: &'a Choice, counts: &mut Counts, limit: usize) -> Attempt<()> {
        if counts.limit < limit.min(MAX_PROBE_ENTRIES) {
            let limit = limit.max(2 * counts.limit).min(MAX_PROBE_ENTRIES);
            for (search, count) in choice.probes.iter().zip(&mut counts.entries).filter(|it| *it.1 == counts.limit) {
                *count = self.probe(search, limit)?;
            }
            counts.limit = limit;
        }
        Ok(())
    }

    /// Returns the cheapest candidate and its cost. In a review, the running one costs what is `remaining`.
    fn find_cheapest(
        &mut self,
        choice: &'a Choice,
        trial: &mut Trial,
        remaining: Option<f64>,
    ) -> Attempt<(usize, f64)> {
        loop {
            let (mut best, mut lowest, mut is_lower_bound) = (trial.running, remaining.unwrap_or(f64::INFINITY), false);
            for (number, candidate) in choice.candidates.iter().enumerate() {
                if remaining.is_some() && number == trial.running {
                    continue;
                }
                let cost = self.estimate(choice, candidate, &trial.counts)?;
                // After several abandoned candidates, the estimate assumes that no scan stops early.
                let reads = if trial.abandoned.len() < MAX_ABANDONED { cost.reads } else { cost.all_reads };
                let reads = trial.abandoned.iter().filter(|it| it.0 == number).fold(reads, |most, it| most.max(it.1));
                if reads + if best == 0 { MIN_SAVED_READS } else { 0.0 } < lowest {
                    (best, lowest, is_lower_bound) = (number, reads, cost.is_lower_bound);
                }
            }
            let limit = trial.counts.limit;
            if !is_lower_bound || limit >= MAX_PROBE_ENTRIES {
                return Ok((best, lowest));
            }
            self.extend_probes(choice, &mut trial.counts, limit * PROBE_GROWTH)?;
        }
    }

    fn estimate(&mut self, choice: &Choice, candidate: &Candidate, counts: &Counts) -> Attempt<Cost> {
        let (mut rows, mut all_reads, mut is_lower_bound) = (1.0, 0.0, false);
        for (depth, one) in candidate.loops.iter().enumerate() {
            let snapshot = one.table.map(|id| self.state.find_table(id)).transpose()?;
            let snapshot = snapshot.and_then(|number| self.state.snapshots[number].clone());
            let size = snapshot.as_ref().map_or(Ok(1), |it| it.store.estimate_rows(&it.table));
            let size = self.state.require_found(size.map(Some))?.max(1);
            let (mut read_rows, mut is_cut, mut is_lookup) =
                (if one.reads.is_empty() { size } else { UNUSABLE }, false, false);
            for read in &one.reads {
                let has_more = matches!(*read, Read::Probe(number) if counts.entries[number] == counts.limit);
                let is_unbounded = has_more && (depth > 0 || candidate.stops_early);
                let count = match *read {
                    Read::Probe(_) if is_unbounded => size,
                    Read::Probe(number) => counts.entries[number],
                    Read::Key { index_number: index, parts } => {
                        let snapshot = snapshot.as_ref().ok_or(Declined::NotInRowStore)?;
                        let rows = snapshot.store.estimate_rows_per_key(&snapshot.table, index, parts);
                        self.state.require_found(rows.map(Some))?
                    }
                    Read::Rows(count) => count,
                    Read::Buffer(buffer) => self.state.buffers[buffer].rows.len(),
                };
                if count < read_rows {
                    (read_rows, is_cut, is_lookup) =
                        (count, has_more && !is_unbounded, !matches!(read, Read::Probe(_)));
                }
            }
            if read_rows == UNUSABLE {
                return Ok(Cost { reads: f64::INFINITY, all_reads: f64::INFINITY, is_lower_bound: false });
            }
            let fewest = one.probes.iter().map(|&at| counts.entries[at]).filter(|&count| count < counts.limit).min();
            let passed = match fewest {
                Some(count) if is_lookup => read_rows as f64 * count as f64 / size as f64,
                // A loop without a lookup still has a join condition, which usually matches one row.
                _ if depth > 0 && (!is_lookup || one.table.is_none()) => read_rows.min(1) as f64,
                _ => read_rows.min(fewest.unwrap_or(read_rows)) as f64,
            };
            all_reads += rows * (1.0 + (read_rows * (1 + 2 * one.subqueries)) as f64);
            rows *= if one.is_optional { passed.max(1.0) } else { passed };
            is_lower_bound |= is_cut;
        }
        let wanted = self.read_count(choice.wanted).filter(|&wanted| candidate.stops_early && wanted < rows);
        Ok(Cost { reads: wanted.map_or(all_reads, |wanted| all_reads * wanted / rows), all_reads, is_lower_bound })
    }
}
