//! A session's buffers, and its socket while the event loop has lent it to a worker thread.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::time::Instant;

use super::Core;
use super::commits::queue::{Member, Ticket};
use super::link::{Gate, Link};
use super::runner::{Effects, Runner, Wait, WaitError};
use super::sampling::get_second;
use super::statement::Action;
use super::statistics::Record;
use super::worker::Worker;
use crate::base::ids::SessionId;
use crate::context::{Attempt, Declined};
use crate::locks::Waker;
use crate::postgresql::messages::measure_request;
use crate::transaction::Handle;
use crate::wire::multi_statements::{Split, renumber_packets};
use crate::wire::packet::HEADER_BYTES;
use crate::wire::protocol::{Frame, append_packet, read_frame};
use crate::wire::socket::Socket;

/// Python applies back-pressure to a client that sends more ahead of its responses.
const MAX_INPUT_BYTES: usize = 320 << 10;
/// An idle session keeps this much of its input buffer.
const IDLE_INPUT_BYTES: usize = 64 << 10;

/// Everything that Python needs to continue a session.
pub struct Departure {
    pub effects: Effects,
    pub transaction: Option<Handle>,
    /// The ticket, the response and the record of a statement whose commit is in flight.
    pub commit: Option<(u64, Vec<u8>, Record)>,
    /// The error and the record of a statement whose lock wait has failed.
    pub failed: Option<(WaitError, Record)>,
    /// Decrypted packets, or a link's frames, whose commands have had no effect.
    pub unread: Vec<u8>,
    /// Bytes that the socket has not taken.
    pub unsent: Vec<u8>,
    pub is_broken: bool,
    /// Why the core has not run the session's next command, if it has seen one.
    pub declined: Option<Declined>,
    /// For a command with several statements that has begun: the next packet's number, and a command with the rest.
    pub continuation: Option<(u8, Vec<u8>)>,
}

pub struct Connection {
    id: SessionId,
    pub runner: Runner,
    socket: Option<(Socket, Arc<Worker>)>,
    /// Set while the lent socket is a router's link.
    link: Option<Link>,
    /// False once the worker has given the session back. A commit may then still send its response.
    is_watched: bool,
    is_broken: bool,
    declined: Option<Declined>,
    wait_error: Option<WaitError>,
    /// A command stays here until it has its response.
    input: Vec<u8>,
    /// The length of a PostgreSQL session's running request, which later messages don't change.
    request_bytes: Option<usize>,
    /// Set while the running statement is not the last of its command.
    split: Option<Split>,
    /// The number of the next packet, once some of the command's statements have their responses.
    sequence: Option<u8>,
    unsent: Vec<u8>,
}

impl Connection {
    pub fn new(runner: Runner) -> Self {
        Self {
            id: runner.id,
            runner,
            socket: None,
            link: None,
            is_watched: false,
            is_broken: false,
            declined: None,
            wait_error: None,
            input: Vec::new(),
            request_bytes: None,
            split: None,
            sequence: None,
            unsent: Vec::new(),
        }
    }

    /// Runs a command that the event loop has read. The response is empty if the command waits, or has none.
    pub fn run_inline(&mut self, core: &Core, command: &[u8]) -> Attempt<Vec<u8>> {
        let is_busy = self.socket.is_some() || self.runner.wait.is_some();
        if is_busy || command.len() > self.runner.settings.max_command_bytes {
            return Err(Declined::NotCompiled);
        }
        let mut response = Vec::with_capacity(512);
        self.runner.ready_second = get_second();
        self.runner
            .run(core, command, &mut response, Waker::EventLoop)
            .inspect_err(|&reason| self.declined = Some(reason))?;
        if matches!(self.runner.wait, Some(Wait::Commit { .. })) && !self.try_submit(core) {
            self.runner.cancel(core);
            return Err(Declined::InstanceState);
        }
        if self.runner.wait.is_some() {
            append_packet(&mut self.input, 0, |out| out.extend(command));
        }
        Ok(response)
    }

    /// Continues a command of `run_inline` that waits for a lock. Returns `None` if Python must take the session back.
    pub fn resume_inline(&mut self, core: &Core) -> Option<Vec<u8>> {
        let mut response = Vec::new();
        self.runner.ready_second = get_second();
        self.run_next(core, &mut response, Waker::EventLoop).then_some(response)
    }

    /// Lets a worker serve the socket. The session must not wait for a lock.
    pub fn attach(&mut self, socket: Socket, worker: Arc<Worker>, link: Option<Link>) -> std::io::Result<()> {
        worker.watch(&socket.descriptor, self.id.0)?;
        (self.socket, self.is_watched, self.runner.is_routed) = (Some((socket, worker)), true, link.is_some());
        (self.link, self.runner.has_more_results) = (link, false);
        Ok(())
    }

    /// Adds what the event loop has read before it lent the socket, and has the worker run it.
    pub fn add_input(&mut self, data: &[u8]) {
        self.input.extend_from_slice(data);
        self.socket.iter().for_each(|(_, worker)| worker.schedule([self.id]));
    }

    /// Reads from the socket. `buffer` is scratch space.
    pub fn receive(&mut self, core: &Core, buffer: &mut [u8]) {
        let (true, Some((socket, _))) = (self.is_watched, &self.socket) else { return };
        let input = self.link.as_mut().map_or(&mut self.input, |link| &mut link.frames);
        let (earlier, result) = (input.len(), socket.receive(buffer, input));
        core.statistics.received_bytes.fetch_add((input.len() - earlier) as u64, Relaxed);
        self.is_broken = result.is_err();
        if result != Ok(true) || input.len() > MAX_INPUT_BYTES {
            self.give_back(core);
        }
    }

    /// Lets the read with this ticket run. Ticket 0 makes any read check its freshness again.
    pub fn resume_read(&mut self, ticket: u64) {
        let is_unstarted_read = self.runner.allows_only_reads && !self.input.is_empty() && self.runner.wait.is_none();
        match self.link.as_mut().map(|link| &mut link.gate) {
            Some(gate @ (Gate::Lsn(..) | Gate::Open)) if ticket == 0 && is_unstarted_read => *gate = Gate::Unchecked,
            Some(gate) if matches!(*gate, Gate::Sync(own) if own == ticket) => *gate = Gate::Open,
            _ => return,
        }
        self.socket.iter().for_each(|(_, worker)| worker.schedule([self.id]));
    }

    /// Returns whether the next command of a link may run now.
    fn prepare_routed(&mut self, core: &Core) -> Attempt<bool> {
        let Some(link) = &mut self.link else { return Ok(true) };
        link.unwrap_command(&mut self.runner, &mut self.input)?;
        Ok(self.input.is_empty()
            || link.check_freshness(core, self.id, &self.runner, first_command(&self.input, self.request_bytes))?)
    }

    /// Runs the next command if it can run, and returns whether it waits for a lock or for redo. `response` is scratch space.
    pub fn advance(&mut self, core: &Core, response: &mut Vec<u8>) -> bool {
        self.send_acknowledgement(core);
        if !self.is_watched {
            return false;
        }
        if let waiting @ (Ok(false) | Err(_)) = self.prepare_routed(core) {
            return waiting.inspect_err(|_| self.give_back(core)).is_ok();
        }
        response.clear();
        // COM_STMT_CLOSE has no response, so the next command may have arrived with it.
        let mut unread = usize::MAX;
        while response.is_empty() && self.input.len() < unread {
            unread = self.input.len();
            if !self.run_next(core, response, Waker::Worker) {
                self.give_back(core);
                return false;
            }
        }
        if !response.is_empty() {
            self.respond(core, response);
        }
        matches!(self.runner.wait, Some(Wait::Retry { .. }))
    }

    /// Runs the first command of the input, unless it is incomplete or waits. Returns false if Python must take over.
    fn run_next(&mut self, core: &Core, response: &mut Vec<u8>, waker: Waker) -> bool {
        match self.runner.poll_wait(core) {
            Ok(is_waiting) if is_waiting || matches!(self.runner.wait, Some(Wait::Commit { .. })) => return true,
            Ok(_) => {}
            Err(error) => {
                self.wait_error = Some(error);
                return false;
            }
        }
        let max_bytes = self.runner.settings.max_command_bytes;
        let frame = match self.request_bytes {
            Some(length) => Frame::Command(&self.input[..length]),
            None if self.runner.postgresql.is_some() => measure_request(&self.input, max_bytes),
            None => read_frame(&self.input, max_bytes),
        };
        let result = match frame {
            Frame::Incomplete => return true,
            Frame::Unusual => Err(Declined::NotCompiled),
            Frame::Command(command) => {
                self.request_bytes = self.runner.postgresql.is_some().then_some(command.len());
                // The event loop splits the commands that it has read.
                if self.socket.is_some() && self.runner.wait.is_none() {
                    self.split = self.runner.split_command(command);
                    self.runner.has_more_results = self.split.is_some();
                }
                self.runner.run(core, self.split.map_or(command, |split| &command[..split.end]), response, waker)
            }
        };
        match (result, &self.runner.wait) {
            (Err(reason), _) => self.declined = Some(reason),
            (_, Some(Wait::Retry { .. })) => {}
            (_, Some(Wait::Commit { .. })) => {
                // If the front doesn't get the confirmation, Python undoes the command.
                if self.link.as_ref().and_then(Link::get_confirmation).is_some_and(|frame| !self.try_send(&frame)) {
                    return false;
                }
                return self.try_submit(core);
            }
            (_, None) => self.complete_statement(response),
        }
        result.is_ok()
    }

    /// Gives the transaction to the commit pipeline. Returns false if Python must repeat the command, and wait or fail.
    fn try_submit(&mut self, core: &Core) -> bool {
        let (Some(Wait::Commit { ticket, .. }), Some(handle)) = (&mut self.runner.wait, &self.runner.transaction)
        else {
            unreachable!("a commit has a transaction")
        };
        let member = Member { session: self.id, is_lent: self.socket.is_some(), since: Instant::now() };
        let mut transaction = handle.lock().unwrap();
        *ticket = core.get_pipeline().and_then(|pipeline| pipeline.join(core, member, &transaction.writes));
        match ticket {
            Some(_) => transaction.complete_statement(),
            None => self.declined = Some(Declined::InstanceState),
        }
        ticket.is_some()
    }

    fn get_ticket(&self) -> Option<&Ticket> {
        if let Some(Wait::Commit { ticket, .. }) = &self.runner.wait { ticket.as_deref() } else { None }
    }

    /// Ends the transaction and returns the response, if the session's commit has become visible.
    fn finish_commit(&mut self, core: &Core) -> Option<Vec<u8>> {
        let lsn = self.get_ticket()?.get_visible_lsn()?;
        let mut response = Vec::with_capacity(64);
        self.runner.finish_commit(
            core,
            first_statement(&self.input, self.request_bytes, self.split),
            &mut response,
            lsn,
        );
        self.complete_statement(&mut response);
        Some(response)
    }

    /// Finishes a visible commit of a session whose socket the event loop has, and returns the response.
    pub fn finish_inline_commit(&mut self, core: &Core) -> Option<Vec<u8>> {
        if self.socket.is_none() { self.finish_commit(core) } else { None }
    }

    /// Finishes a visible commit of a session whose socket is lent.
    pub fn send_acknowledgement(&mut self, core: &Core) {
        if self.socket.is_some()
            && let Some(response) = self.finish_commit(core)
        {
            self.respond(core, &response);
        }
    }

    /// Returns the record of the statement that waits for a lock or its commit, if there is one.
    pub fn describe_waiting(&self) -> Option<Record> {
        let (Wait::Commit { statement, .. } | Wait::Retry { statement, .. }) = self.runner.wait.as_ref()?;
        Some(self.runner.describe(
            statement,
            first_statement(&self.input, self.request_bytes, self.split),
            self.runner.measure(0, 0),
        ))
    }

    /// Gives up the socket. A command is undone unless its commit is in flight.
    ///
    /// KILL never ends a COMMIT, whose error would leave the transaction open. Python repeats a declined one.
    pub fn leave(&mut self, core: &Core, is_killed: bool) -> Departure {
        // Either the next line sees that the commit is visible, or the event loop gets a notice when it is.
        self.get_ticket().inspect(|ticket| ticket.is_watched.store(true, SeqCst));
        self.send_acknowledgement(core);
        self.stop_watching();
        self.socket = None;
        (self.runner.is_routed, self.runner.allows_only_reads) = (false, false);
        self.runner.settings.flags.has_old_catalog = false;
        let submitted = self.runner.wait.take_if(|wait| matches!(wait, Wait::Commit { ticket: Some(_), .. }));
        let (is_interruptible, declined) = match &self.runner.wait {
            Some(Wait::Retry { is_fetched: Some(_), .. }) => (true, Some(Declined::PageWait)),
            Some(Wait::Retry { .. }) => (true, Some(Declined::LockWait)),
            Some(Wait::Commit { statement, .. }) => (!matches!(statement.action, Action::Commit), self.declined.take()),
            None => (false, self.declined.take()),
        };
        let error = self.wait_error.take().or(self.runner.abandon_lock_wait(core));
        let error = error.or((is_killed && is_interruptible).then_some(WaitError::Killed));
        let failed = error.zip(self.describe_waiting());
        if let Some((_, record)) = &failed {
            self.runner.last_statement = Some(record.clone());
        }
        // Python answers the earlier messages of a PostgreSQL request before it reports the error.
        if failed.is_some() && self.runner.postgresql.is_none() {
            self.remove_command();
        }
        if let (Some(_), Some(handle)) = (&failed, &self.runner.transaction) {
            let mut transaction = handle.lock().unwrap();
            transaction.is_new &= transaction.options.is_autocommit; // A failed statement has begun its transaction.
        }
        // As in MySQL, user variables keep their values after an error.
        if failed.is_some() || submitted.is_some() {
            self.runner.keep_assignments();
        }
        self.runner.cancel(core);
        self.runner.spend_next();
        let transaction = self.runner.transaction.take();
        let (mut commit, mut has_rest) = (None, failed.is_none());
        if let Some(Wait::Commit { statement, written, ticket: Some(ticket) }) = submitted {
            let mut response = Vec::new();
            let measurement = self.runner.acknowledge(&statement, &written, &mut response);
            self.runner.effects.statements += 1;
            let command = first_statement(&self.input, self.request_bytes, self.split);
            commit = Some((ticket.number, response, self.runner.describe(&statement, command, measurement)));
            if let Some(split) = self.split {
                self.sequence.get_or_insert(1);
                self.remove_statement(split);
            } else {
                self.remove_command();
                has_rest = false;
            }
        }
        let continuation = self.sequence.take().map(|sequence| {
            let rest = if has_rest { first_command(&self.input, None).to_vec() } else { Vec::new() };
            self.input.drain(..if has_rest { HEADER_BYTES + rest.len() } else { 0 });
            (sequence, rest)
        });
        (self.split, self.runner.has_more_results) = (None, false);
        let input = std::mem::take(&mut self.input);
        self.request_bytes = None;
        Departure {
            effects: std::mem::take(&mut self.runner.effects),
            transaction,
            commit,
            failed,
            unread: self.link.take().map_or(input, |link| link.frames),
            unsent: std::mem::take(&mut self.unsent),
            is_broken: self.is_broken,
            declined,
            continuation,
        }
    }

    fn respond(&mut self, core: &Core, response: &[u8]) {
        core.statistics.sent_bytes.fetch_add(response.len() as u64, Relaxed);
        let frames = self.link.as_mut().map(|link| link.wrap_response(core, &self.runner, response));
        if !self.try_send(frames.as_deref().unwrap_or(response)) {
            self.give_back(core);
        } else if !self.input.is_empty() {
            // Other sessions get a turn between pipelined commands.
            self.socket.iter().for_each(|(_, worker)| worker.schedule([self.id]));
        }
    }

    fn try_send(&mut self, data: &[u8]) -> bool {
        self.unsent = self.socket.as_ref().expect("only a session with a socket responds").0.send(data);
        self.unsent.is_empty()
    }

    /// Removes the statement that has its `response` from the input, and numbers that after those of its command.
    fn complete_statement(&mut self, response: &mut [u8]) {
        if self.split.is_some() || self.sequence.is_some() {
            let next = renumber_packets(response, self.sequence.unwrap_or(1));
            self.sequence = self.split.map(|_| next);
        }
        match self.split.take() {
            Some(split) => self.remove_statement(split),
            None => self.remove_command(),
        }
    }

    /// Makes the first command of the input one with only its other statements.
    fn remove_statement(&mut self, split: Split) {
        let length = first_command(&self.input, None).len() - (split.next - 1);
        self.input.drain(HEADER_BYTES + 1..HEADER_BYTES + split.next);
        self.input[..3].copy_from_slice(&length.to_le_bytes()[..3]);
    }

    fn remove_command(&mut self) {
        let length = self.request_bytes.take().unwrap_or_else(|| HEADER_BYTES + first_command(&self.input, None).len());
        self.input.drain(..length);
        self.input.shrink_to(IDLE_INPUT_BYTES);
        self.link.iter_mut().for_each(Link::remove_command);
    }

    /// Stops serving the socket, and asks the event loop to take the session.
    fn give_back(&mut self, core: &Core) {
        self.stop_watching();
        core.mailbox.post(|notices| notices.returned.push(self.id));
    }

    fn stop_watching(&mut self) {
        if let (true, Some((socket, worker))) = (std::mem::take(&mut self.is_watched), &self.socket) {
            worker.unwatch(&socket.descriptor);
        }
    }
}

fn first_statement(input: &[u8], request_bytes: Option<usize>, split: Option<Split>) -> &[u8] {
    let command = first_command(input, request_bytes);
    split.map_or(command, |split| &command[..split.end])
}

fn first_command(input: &[u8], request_bytes: Option<usize>) -> &[u8] {
    if let Some(length) = request_bytes {
        return &input[..length];
    }
    let Frame::Command(command) = read_frame(input, usize::MAX) else { unreachable!("a running command is complete") };
    command
}
