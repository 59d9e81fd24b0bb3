//! An instance's end of a link while a worker has its socket: unwraps the router's commands, and reports on each.
//!
//! The core declines the commands that change the state which Python tracks for the router, except SET autocommit.

use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

use super::Core;
use super::freshness::get_time_ns;
use super::runner::Runner;
use crate::base::ids::{Lsn, SessionId};
use crate::context::{Attempt, Declined, require};
use crate::routing::commands::ends_transaction;
use crate::routing::link::{self, AUTOCOMMIT, COMMAND, CONFIRM_START, DATA, ONLY_READ, Report, Request, STARTED};
use crate::routing::state::SETTINGS;
use crate::transaction::Isolation;
use crate::wire::protocol::{COM_QUERY, STATUS_AUTOCOMMIT, append_packet};

/// Python takes over a read that has waited this long for redo, and bypasses the reader if necessary.
const MAX_REDO_WAIT: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, PartialEq)]
pub enum Consistency {
    Eventual,
    Session,
    Global,
}

/// What the first command waits for before it may read.
#[derive(Clone, Copy)]
pub enum Gate {
    Unchecked,
    Lsn(Lsn, Instant),
    /// The answer to a SYNC that is sent after this ticket was taken.
    Sync(u64),
    Open,
}

pub struct Link {
    pub consistency: Consistency,
    /// The flags of a report that no native statement changes.
    pub fixed_flags: u8,
    /// The serialized settings without and with autocommit.
    pub settings: [Vec<u8>; 2],
    pub has_reported_autocommit: bool,
    /// A command's frame stays here until the command has its response.
    pub frames: Vec<u8>,
    /// The options and the LSN of the first command's request.
    pub request: (u8, Lsn),
    pub gate: Gate,
}

impl Link {
    /// Puts the next command into `input` as a packet, unless it is there already or incomplete.
    pub fn unwrap_command(&mut self, runner: &mut Runner, input: &mut Vec<u8>) -> Attempt<()> {
        let Some((kind, body)) = link::read_frame(&self.frames) else { return Ok(()) };
        // A frame behind a command needs an answer during that command.
        require(kind == COMMAND && self.frames.len() == link::HEADER_BYTES + body.len(), Declined::NotCompiled)?;
        if !input.is_empty() {
            return Ok(());
        }
        let request = Request::read(body).map_err(|_| Declined::NotCompiled)?;
        require(request.changes.is_empty() && request.read_only_isolation.is_none(), Declined::NotCompiled)?;
        let ((row_count, found_rows, last_insert_id), effects) = (request.counters, &mut runner.effects);
        let (Ok(row_count), Ok(found_rows), Ok(id)) =
            (row_count.try_into(), found_rows.try_into(), last_insert_id.try_into())
        else {
            return Err(Declined::NotCompiled);
        };
        (effects.row_count, effects.found_rows, effects.last_insert_id) = (row_count, Some(found_rows), Some(id));
        runner.allows_only_reads = request.options & ONLY_READ != 0;
        self.request = (request.options, Lsn(request.lsn));
        self.gate = if runner.allows_only_reads { Gate::Unchecked } else { Gate::Open };
        append_packet(input, 0, |out| out.extend(request.payload));
        Ok(())
    }

    /// Returns whether the data is fresh enough for the command. Otherwise the session is scheduled again later.
    pub fn check_freshness(&mut self, core: &Core, id: SessionId, runner: &Runner, command: &[u8]) -> Attempt<bool> {
        if let Gate::Unchecked = self.gate {
            self.gate = self.choose_gate(core, runner, command)?;
            let ticket = match self.gate {
                Gate::Lsn(lsn, _) => {
                    core.freshness.waiting.lock().unwrap().push((lsn, id));
                    core.freshness.is_sync_due().then_some(0)
                }
                Gate::Sync(ticket) => Some(ticket),
                _ => None,
            };
            ticket.inspect(|&ticket| core.mailbox.post(|notices| notices.waiting_reads.push((id, ticket))));
        }
        match self.gate {
            Gate::Lsn(lsn, since) if core.shared.latch().visible_lsn < lsn => {
                require(since.elapsed() < MAX_REDO_WAIT, Declined::NotCompiled).map(|()| false)
            }
            Gate::Sync(_) => Ok(false),
            _ => {
                if let Gate::Lsn(_, since) = std::mem::replace(&mut self.gate, Gate::Open) {
                    core.freshness.record_wait(since.elapsed());
                }
                Ok(true)
            }
        }
    }

    /// Applies the rules of `ReadPolicy.must_wait` and `ReadPolicy.is_far_behind`.
    fn choose_gate(&self, core: &Core, runner: &Runner, command: &[u8]) -> Attempt<Gate> {
        let (visible_lsn, is_writer) = {
            let state = core.shared.latch();
            (state.visible_lsn, state.is_writer)
        };
        let has_snapshot = runner.transaction.as_ref().is_some_and(|handle| {
            let transaction = handle.lock().unwrap();
            (transaction.view_lsn.is_some() && transaction.options.isolation == Isolation::RepeatableRead)
                || command.strip_prefix(&[COM_QUERY]).is_some_and(ends_transaction)
        });
        let needed_lsn = match self.consistency {
            _ if is_writer || has_snapshot => return Ok(Gate::Open),
            Consistency::Global => core.freshness.find_newest_lsn(),
            Consistency::Session if visible_lsn < self.request.1 => core.freshness.find_newest_lsn(),
            _ => {
                let is_recent = get_time_ns() < core.freshness.recent_until_ns.load(SeqCst);
                return require(is_recent || runner.transaction.is_some(), Declined::NotCompiled).map(|()| Gate::Open);
            }
        };
        // A commit is visible on the writer shortly before its mark says so, and the session may have seen it.
        Ok(match needed_lsn.filter(|&lsn| lsn >= self.request.1) {
            Some(lsn) if lsn <= visible_lsn => Gate::Open,
            Some(lsn) => Gate::Lsn(lsn, Instant::now()),
            None => Gate::Sync(core.freshness.last_ticket.fetch_add(1, SeqCst) + 1),
        })
    }

    /// Returns the frame that the front must get before the command commits, if it has asked for one.
    pub fn get_confirmation(&self) -> Option<[u8; link::HEADER_BYTES]> {
        (self.request.0 & CONFIRM_START != 0).then_some([0, 0, 0, 0, STARTED])
    }

    pub fn remove_command(&mut self) {
        let length = link::read_frame(&self.frames).expect("a running command is complete").1.len();
        self.frames.drain(..link::HEADER_BYTES + length);
    }

    /// Returns the frames for a complete response.
    pub fn wrap_response(&mut self, core: &Core, runner: &Runner, response: &[u8]) -> Vec<u8> {
        let is_autocommit = runner.settings.status & STATUS_AUTOCOMMIT != 0;
        let (mut flags, mut isolation) = (self.fixed_flags | if is_autocommit { AUTOCOMMIT } else { 0 }, None);
        if let Some(transaction) = runner.transaction.as_ref().map(|handle| handle.lock().unwrap()) {
            let (options, is_used) =
                (transaction.options, !transaction.tables.is_empty() || transaction.view_lsn.is_some());
            isolation = Some(options.isolation);
            if !(is_autocommit || is_used || options.is_read_only) && options.isolation == runner.settings.isolation {
                flags |= link::TRANSACTION_IS_EMPTY;
            }
        }
        let is_changed = std::mem::replace(&mut self.has_reported_autocommit, is_autocommit) != is_autocommit;
        let changes =
            Vec::from_iter(is_changed.then(|| (SETTINGS, Some(&self.settings[usize::from(is_autocommit)][..]))));
        let (effects, mut out) = (&runner.effects, Vec::with_capacity(response.len() + 64));
        let known = |counter: Option<u64>| i128::from(counter.expect("the request had the counters"));
        let counters = (effects.row_count.into(), known(effects.found_rows), known(effects.last_insert_id));
        let lsn = core.shared.latch().visible_lsn.max(effects.commit_lsn).0;
        let write_data = |out: &mut Vec<u8>| {
            out.extend_from_slice(response);
            Ok(())
        };
        link::append_frame(&mut out, DATA, write_data)
            .and_then(|()| Report { flags, isolation, lsn, counters, changes }.write(&mut out))
            .expect("a native response fits a frame");
        out
    }
}
