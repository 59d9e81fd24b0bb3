//! A state that sessions share, and the commands whose responses and effects follow from that state alone.
//!
//! Python runs such a command once in each state, and `session/mysql/reply_recorder.py` records it. The core replays it,
//! so SET and the system variables have only one implementation.

use std::sync::{Arc, RwLock, Weak};

use foldhash::HashMap;

use super::Core;
use super::runner::{Runner, Settings};
use super::statement::{Action, Statement, StatementCache};
use crate::context::{Attempt, Declined, Outcome, Tag, Written, require};
use crate::transaction::Isolation;
use crate::wire::protocol::{STATUS_AUTOCOMMIT, append_eof, append_state_change};

/// Python records no longer command, so the core needn't hash one.
const MAX_COMMAND_BYTES: usize = 4096;

/// An account, a database, and the values of all system variables except autocommit.
pub struct SessionState {
    pub settings: Settings,
    /// Replaces `Settings::cache` while plain queries lock their rows.
    pub locking_cache: Arc<StatementCache>,
    /// Python finds the variables here.
    pub tag: Tag,
    /// The replies by their whole commands, without and with autocommit.
    pub replies: RwLock<[HashMap<Vec<u8>, Arc<Reply>>; 2]>,
}

/// The modes that SET TRANSACTION has chosen for only the next transaction.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct NextTransaction {
    pub isolation: Option<Isolation>,
    pub is_read_only: Option<bool>,
}

impl NextTransaction {
    pub fn is_set(self) -> bool {
        self != Self::default()
    }
}

pub enum Reply {
    /// A query with one row, whose packet is numbered already.
    Row(Arc<Statement>, Vec<u8>),
    Set(Arc<Statement>, Transition),
    Reset(Transition),
}

pub struct Transition {
    /// Python owns the states, which lead to each other in cycles.
    pub target: Weak<SessionState>,
    pub is_autocommit: bool,
    pub next: NextTransaction,
    /// The blocks for a client that tracks the session's state.
    pub tracked: Vec<u8>,
}

impl Runner {
    /// Moves the session to another state, and returns the previous one.
    pub fn switch_state(&mut self, state: Arc<SessionState>, is_autocommit: bool) -> Arc<SessionState> {
        self.settings = state.settings.clone();
        self.set_autocommit_flag(is_autocommit);
        std::mem::replace(&mut self.state, state)
    }

    pub fn is_autocommit(&self) -> bool {
        self.settings.status & STATUS_AUTOCOMMIT != 0
    }

    pub fn set_autocommit_flag(&mut self, is_on: bool) {
        self.settings.status = self.settings.status & !STATUS_AUTOCOMMIT | if is_on { STATUS_AUTOCOMMIT } else { 0 };
    }

    /// Chooses the statements for the next command, by the rule of `reads_lock` in Python.
    pub(super) fn select_cache(&mut self) {
        let isolation = match &self.transaction {
            Some(handle) => Some(handle.lock().unwrap().options).filter(|it| !it.is_autocommit).map(|it| it.isolation),
            None => (!self.is_autocommit()).then(|| self.next.isolation.unwrap_or(self.settings.isolation)),
        };
        let locks_reads = isolation == Some(Isolation::Serializable);
        let cache = if locks_reads { &self.state.locking_cache } else { &self.state.settings.cache };
        if !Arc::ptr_eq(cache, &self.settings.cache) {
            self.settings.cache = cache.clone();
        }
    }

    pub(super) fn find_reply(&self, command: &[u8]) -> Option<Arc<Reply>> {
        let replies = (command.len() <= MAX_COMMAND_BYTES).then(|| self.state.replies.read().unwrap())?;
        replies[usize::from(self.is_autocommit())].get(command).cloned()
    }

    pub(super) fn replay(&mut self, core: &Core, reply: &Reply, command: &[u8], out: &mut Vec<u8>) -> Attempt<()> {
        let (statement, transition) = match reply {
            Reply::Row(statement, row) => return self.replay_row(core, statement, row, command, out),
            Reply::Set(statement, transition) => (Some(statement), transition),
            Reply::Reset(transition) => (None, transition),
        };
        // The reports of a link can't describe another state.
        let target = transition.target.upgrade().filter(|_| !self.is_routed).ok_or(Declined::NotCompiled)?;
        let Transition { next, is_autocommit, tracked, .. } = transition;
        if let Some(statement) = statement {
            require(!next.is_set() || self.transaction.is_none(), Declined::TransactionControl)?;
            self.next.isolation = next.isolation.or(self.next.isolation);
            self.next.is_read_only = next.is_read_only.or(self.next.is_read_only);
            self.finish(core, statement, command, Outcome::Written(Written::default()), &mut Vec::new());
        } else {
            self.reset(core)?;
        }
        self.switch_state(target, *is_autocommit);
        append_state_change(out, self.status(), tracked);
        Ok(())
    }

    fn replay_row(
        &mut self,
        core: &Core,
        statement: &Arc<Statement>,
        row: &[u8],
        command: &[u8],
        out: &mut Vec<u8>,
    ) -> Attempt<()> {
        self.admit_routed(statement)?;
        let (status, deprecates_eof) = (self.status(), self.settings.deprecates_eof);
        let sequence = statement.append_header(out, status, deprecates_eof);
        out.extend_from_slice(row);
        append_eof(out, sequence.wrapping_add(1), status, 0, deprecates_eof);
        self.finish(core, statement, command, Outcome::Rows { sent: 1, found: 1 }, out);
        Ok(())
    }

    fn reset(&mut self, core: &Core) -> Attempt<()> {
        require(self.may_reset && self.lock_variables().is_none_or(|it| it.is_empty()), Declined::NotCompiled)?;
        self.control_transaction(core, &Action::Rollback).map_err(|_| Declined::NotCompiled)?;
        self.prepared.close_all();
        self.next = NextTransaction::default();
        let effects = &mut self.effects;
        (effects.found_rows, effects.last_insert_id, effects.warned) = (Some(0), Some(0), None);
        effects.resets += 1;
        Ok(())
    }
}
