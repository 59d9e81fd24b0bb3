//! A session's buffers, and its socket while the event loop has lent it to a worker thread.

use std::os::fd::OwnedFd;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, recv, send};

use super::Core;
use super::protocol::{Frame, append_packet, read_frame};
use super::runner::{Effects, Runner, Settings, Wait};
use super::statement::Action;
use super::statistics::Record;
use super::worker::Worker;
use crate::context::{Attempt, Declined};
use crate::packet::HEADER_BYTES;
use crate::tls::TlsSession;
use crate::transaction::{HandedOver, SessionId};

/// A longer wait continues in Python, which has the timeouts, KILL and the lock tables of performance_schema.
const MAX_LOCK_WAIT: Duration = Duration::from_millis(100);
/// Python applies back-pressure to a client that sends more ahead of its responses.
const MAX_INPUT_BYTES: usize = 64 << 10;

pub struct Socket {
    pub descriptor: OwnedFd,
    pub tls: Option<Arc<Mutex<TlsSession>>>,
    pub worker: Arc<Worker>,
}

/// Everything that Python needs to continue a session.
pub struct Departure {
    pub effects: Effects,
    pub transaction: Option<HandedOver>,
    /// The response and the record of a statement whose commit is in flight.
    pub commit: Option<(Vec<u8>, Record)>,
    /// The record of a statement that KILL has ended.
    pub killed: Option<Record>,
    /// Decrypted packets whose commands have had no effect.
    pub unread: Vec<u8>,
    /// Bytes that the socket has not taken.
    pub unsent: Vec<u8>,
    pub is_broken: bool,
    /// Why the core has not run the session's next command, if it has seen one.
    pub declined: Option<Declined>,
}

pub struct Connection {
    id: SessionId,
    pub runner: Runner,
    socket: Option<Socket>,
    /// False once the worker has given the session back. A commit may then still send its response.
    is_watched: bool,
    is_broken: bool,
    declined: Option<Declined>,
    /// A command stays here until it has its response.
    input: Vec<u8>,
    /// The response of a finished commit, until it is sent.
    acknowledgement: Vec<u8>,
    unsent: Vec<u8>,
}

impl Connection {
    pub fn new(id: SessionId, settings: Settings) -> Self {
        let runner = Runner::new(id, settings);
        Self {
            id,
            runner,
            socket: None,
            is_watched: false,
            is_broken: false,
            declined: None,
            input: Vec::new(),
            acknowledgement: Vec::new(),
            unsent: Vec::new(),
        }
    }

    /// Runs a command that the event loop has read. The response is empty if the command waits.
    pub fn run_inline(&mut self, core: &Core, command: &[u8]) -> Attempt<Vec<u8>> {
        let is_busy = self.socket.is_some() || self.runner.wait.is_some();
        if is_busy || command.len() > self.runner.settings.max_command_bytes {
            return Err(Declined::NotCompiled);
        }
        let mut response = Vec::with_capacity(512);
        self.runner.run(core, command, &mut response).inspect_err(|&reason| self.declined = Some(reason))?;
        if self.runner.wait.is_some() {
            append_packet(&mut self.input, 0, |out| out.extend(command));
        }
        if let Some(Wait::Commit { .. }) = self.runner.wait {
            core.commits.push(self.id);
        }
        Ok(response)
    }

    pub fn attach(&mut self, socket: Socket) -> std::io::Result<()> {
        socket.worker.watch(&socket.descriptor, self.id)?;
        if self.runner.wait.is_some() {
            socket.worker.schedule([self.id]);
        }
        (self.socket, self.is_watched) = (Some(socket), true);
        Ok(())
    }

    /// Reads from the socket. `buffer` is scratch space.
    pub fn receive(&mut self, core: &Core, buffer: &mut [u8]) {
        let (true, Some(socket)) = (self.is_watched, &self.socket) else { return };
        let earlier = self.input.len();
        match (recv(&socket.descriptor, &mut *buffer, RecvFlags::DONTWAIT), &socket.tls) {
            (Err(Errno::AGAIN | Errno::INTR), _) => return,
            (Ok((0, _)), _) => return self.give_back(core),
            (Err(_), _) => self.is_broken = true,
            (Ok((size, _)), None) => self.input.extend_from_slice(&buffer[..size]),
            (Ok((size, _)), Some(tls)) => {
                self.is_broken = tls.lock().unwrap().decrypt(&buffer[..size], &mut self.input).is_err();
            }
        }
        core.statistics.received_bytes.fetch_add((self.input.len() - earlier) as u64, Relaxed);
        if self.is_broken || self.input.len() > MAX_INPUT_BYTES {
            self.give_back(core);
        }
    }

    /// Runs the next command if it can run, and returns whether it waits for a lock. `response` is scratch space.
    pub fn advance(&mut self, core: &Core, response: &mut Vec<u8>) -> bool {
        self.send_acknowledgement(core);
        match self.runner.wait {
            _ if !self.is_watched => return false,
            Some(Wait::Commit { .. }) => return false,
            Some(Wait::Lock { since, .. }) if core.shared.latch().locks.is_waiting(self.id) => {
                if since.elapsed() > MAX_LOCK_WAIT {
                    self.give_back(core);
                }
                return true;
            }
            _ => response.clear(),
        }
        let result = match read_frame(&self.input, self.runner.settings.max_command_bytes) {
            Frame::Incomplete => return false,
            Frame::Unusual => Err(Declined::NotCompiled),
            Frame::Command(command) => self.runner.run(core, command, response),
        };
        match (result, &self.runner.wait) {
            (Err(reason), _) => {
                self.declined = Some(reason);
                self.give_back(core);
            }
            (_, Some(Wait::Lock { .. })) => return true,
            (_, Some(Wait::Commit { .. })) => core.commits.push(self.id),
            (_, None) => {
                self.remove_command();
                self.respond(core, response);
            }
        }
        false
    }

    /// Completes a submitted commit, and returns its response if the event loop has the socket.
    pub fn finish_commit(&mut self, core: &Core, lsn: u64) -> Option<Vec<u8>> {
        let Some(Wait::Commit { is_submitted: true, .. }) = self.runner.wait else { return None };
        self.runner.finish_commit(core, first_command(&self.input), &mut self.acknowledgement, lsn);
        self.remove_command();
        self.socket.is_none().then(|| std::mem::take(&mut self.acknowledgement))
    }

    pub fn has_acknowledgement(&self) -> bool {
        !self.acknowledgement.is_empty()
    }

    pub fn send_acknowledgement(&mut self, core: &Core) {
        if self.has_acknowledgement() {
            let response = std::mem::take(&mut self.acknowledgement);
            self.respond(core, &response);
        }
    }

    /// Returns the record of the statement that waits for a lock or its commit, if there is one.
    pub fn describe_waiting(&self) -> Option<Record> {
        let (Wait::Commit { statement, .. } | Wait::Lock { statement, .. }) = self.runner.wait.as_ref()?;
        Some(self.runner.describe(statement, first_command(&self.input), self.runner.measure(0, 0)))
    }

    /// Gives up the socket and the transaction. A command is undone unless its commit is in flight.
    ///
    /// KILL never ends a COMMIT, whose error would leave the transaction open. Python repeats a queued one.
    pub fn leave(&mut self, core: &Core, is_killed: bool) -> Departure {
        self.send_acknowledgement(core);
        self.stop_watching();
        self.socket = None;
        let submitted = self.runner.wait.take_if(|wait| matches!(wait, Wait::Commit { is_submitted: true, .. }));
        let (is_interruptible, declined) = match &self.runner.wait {
            Some(Wait::Lock { .. }) => (true, Some(Declined::LockWait)),
            Some(Wait::Commit { statement, .. }) => (!matches!(statement.action, Action::Commit), None),
            None => (false, self.declined.take()),
        };
        let killed =
            self.describe_waiting().filter(|_| is_killed && is_interruptible).inspect(|_| self.remove_command());
        self.runner.cancel(core);
        let transaction = self.runner.transaction.take().map(|transaction| transaction.hand_over(&core.shared));
        let mut commit = None;
        if let Some(Wait::Commit { statement, written, .. }) = submitted {
            let mut response = Vec::new();
            let measurement = self.runner.acknowledge(&written, &mut response);
            self.runner.effects.statements += 1;
            commit = Some((response, self.runner.describe(&statement, first_command(&self.input), measurement)));
            self.remove_command();
        }
        Departure {
            effects: std::mem::take(&mut self.runner.effects),
            transaction,
            commit,
            killed,
            unread: std::mem::take(&mut self.input),
            unsent: std::mem::take(&mut self.unsent),
            is_broken: self.is_broken,
            declined,
        }
    }

    fn respond(&mut self, core: &Core, response: &[u8]) {
        let socket = self.socket.as_ref().expect("only a session with a socket responds");
        core.statistics.sent_bytes.fetch_add(response.len() as u64, Relaxed);
        let mut ciphertext = Vec::new();
        let data = socket.tls.as_ref().map_or(response, |tls| {
            tls.lock().unwrap().encrypt(response, &mut ciphertext);
            &ciphertext
        });
        // After an error, the event loop repeats the write and handles the error.
        let sent = send(&socket.descriptor, data, SendFlags::DONTWAIT | SendFlags::NOSIGNAL).unwrap_or(0);
        if sent < data.len() {
            self.unsent = data[sent..].to_vec();
            self.give_back(core);
        } else if !self.input.is_empty() {
            socket.worker.schedule([self.id]); // Other sessions get a turn between pipelined commands.
        }
    }

    fn remove_command(&mut self) {
        self.input.drain(..HEADER_BYTES + first_command(&self.input).len());
    }

    /// Stops serving the socket, and asks the event loop to take the session.
    fn give_back(&mut self, core: &Core) {
        self.stop_watching();
        core.returned.lock().unwrap().push(self.id);
        core.event.signal();
    }

    fn stop_watching(&mut self) {
        if let (true, Some(socket)) = (std::mem::take(&mut self.is_watched), &self.socket) {
            socket.worker.unwatch(&socket.descriptor);
        }
    }
}

fn first_command(input: &[u8]) -> &[u8] {
    let Frame::Command(command) = read_frame(input, usize::MAX) else { unreachable!("a running command is complete") };
    command
}
