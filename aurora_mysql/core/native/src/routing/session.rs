//! Relays the commands of one routed session, whose sockets the router's event loop has lent.
//!
//! For anything but a complete response from the expected instance, the session stops where it is, and Python continues.

use std::sync::{Arc, Mutex};
use std::time::Instant;

use super::commands::{is_worth_reader, may_commit};
use super::link::{self, AUTOCOMMIT, CONFIRM_START, DATA, DONE, NEEDS_WRITER, ONLY_READ, Report, STARTED};
use super::state::{LIMITS, SharedState, StateCopy};
use crate::wire::packet::HEADER_BYTES;
use crate::wire::protocol::{
    COM_PING, COM_QUERY, COM_STMT_CLOSE, COM_STMT_EXECUTE, COM_STMT_PREPARE, Frame, read_frame,
};
use crate::wire::socket::Socket;

/// Python handles longer commands, and applies back-pressure to a client that sends more ahead of its responses.
const MAX_INPUT_BYTES: usize = 64 << 10;
/// Python relays a longer frame, so that other sessions don't wait for its encryption.
const MAX_FRAME_BYTES: usize = 1 << 20;

/// The session needs Python.
pub struct Stop;

fn require(condition: bool) -> Result<(), Stop> {
    condition.then_some(()).ok_or(Stop)
}

/// A socket, and the bytes that have not been handled or sent yet.
pub struct End {
    pub socket: Socket,
    pub unread: Vec<u8>,
    pub unsent: Vec<u8>,
}

impl End {
    fn send(&mut self, data: &[u8]) -> Result<(), Stop> {
        self.unsent = self.socket.send(data);
        require(self.unsent.is_empty())
    }
}

pub struct Link {
    pub end: End,
    pub copy: Arc<Mutex<StateCopy>>,
}

/// Where Python has decided that reads go.
#[derive(Clone, Copy, PartialEq)]
pub enum ReadRoute {
    Reader,
    /// No reader is usable.
    Writer,
    /// Python must open a session on a reader first.
    Unopened,
}

/// The first command of the client's input, which an instance has received.
#[derive(Clone, Copy)]
pub struct Running {
    pub is_on_reader: bool,
    pub options: u8,
    pub has_started: bool,
    pub has_answered: bool,
}

pub struct Options {
    pub route: ReadRoute,
    /// The route holds until this time, unless the relay's generation changes.
    pub route_until: Option<Instant>,
    pub generation: u64,
    pub max_command_bytes: usize,
    /// Only on loopback is STARTED certain to arrive before the news of the writer's end.
    pub is_writer_local: bool,
}

pub struct Session {
    pub client: End,
    pub writer: Link,
    pub reader: Option<Link>,
    pub state: Arc<Mutex<SharedState>>,
    pub options: Options,
    pub running: Option<Running>,
    /// When the running command began, or else when the last one ended.
    pub since: Instant,
    pub is_broken: bool,
    /// The numbers of commands that were completed, and of the statements among them on the writer and on a reader.
    pub counts: [u64; 3],
}

impl Session {
    /// Reads from the client (0), the writer (1) or the reader (2). `buffer` is scratch space.
    pub fn receive(&mut self, source: u64, buffer: &mut [u8], generation: u64) -> Result<(), Stop> {
        if source == 0 {
            let result = self.client.socket.receive(buffer, &mut self.client.unread);
            require(result.inspect_err(|_| self.is_broken = true) == Ok(true))?;
            require(self.client.unread.len() <= MAX_INPUT_BYTES)?;
        } else {
            let end = &mut self.get_link(source == 2).end;
            require(end.socket.receive(buffer, &mut end.unread) == Ok(true) && end.unread.len() <= MAX_FRAME_BYTES)?;
            self.handle_frames(source == 2)?;
        }
        while self.running.is_none() {
            match read_frame(&self.client.unread, self.options.max_command_bytes) {
                Frame::Incomplete => break,
                Frame::Unusual => return Err(Stop),
                Frame::Command(_) => self.start_command(generation)?,
            }
        }
        Ok(())
    }

    pub fn get_command(&self) -> &[u8] {
        let Frame::Command(command) = read_frame(&self.client.unread, usize::MAX) else {
            unreachable!("it is complete")
        };
        command
    }

    pub fn remove_command(&mut self) {
        self.client.unread.drain(..HEADER_BYTES + self.get_command().len());
    }

    fn get_link(&mut self, is_reader: bool) -> &mut Link {
        self.reader.as_mut().filter(|_| is_reader).unwrap_or(&mut self.writer)
    }

    fn is_reader_in_transaction(&self) -> bool {
        self.reader.as_ref().is_some_and(|reader| reader.copy.lock().unwrap().isolation.is_some())
    }

    fn start_command(&mut self, generation: u64) -> Result<(), Stop> {
        self.since = Instant::now();
        let (command, stays_on_reader) = (self.get_command(), self.is_reader_in_transaction());
        let (mut state, writer) = (self.state.lock().unwrap(), self.writer.copy.lock().unwrap());
        match command.first() {
            Some(&COM_STMT_CLOSE) if !writer.is_pinned() => {
                state.close_statement(command);
                drop((state, writer));
                self.remove_command();
                return Ok(());
            }
            Some(&(COM_QUERY | COM_PING | COM_STMT_PREPARE | COM_STMT_EXECUTE | COM_STMT_CLOSE)) => {}
            _ => return Err(Stop),
        }
        let reader = self.reader.as_ref().map(|reader| reader.copy.lock().unwrap());
        let is_read = state.may_be_read(command, Some(&writer), reader.as_deref());
        let mut is_on_reader = stays_on_reader;
        if is_read && !stays_on_reader {
            let Options { route, route_until, .. } = self.options;
            require(generation == self.options.generation && route_until.is_none_or(|until| self.since < until))?;
            require(route != ReadRoute::Unopened || !is_worth_reader(state.get_text(command)))?;
            is_on_reader = route == ReadRoute::Reader;
        }
        drop((state, writer, reader));
        // The writer would have to join the reader's transaction.
        require(is_read || !stays_on_reader)?;
        self.send_command(is_on_reader, if is_read { ONLY_READ } else { 0 })
    }

    fn send_command(&mut self, is_on_reader: bool, mut options: u8) -> Result<(), Stop> {
        let (command, state) = (self.get_command(), self.state.lock().unwrap());
        let mut copy = self.reader.as_ref().filter(|_| is_on_reader).unwrap_or(&self.writer).copy.lock().unwrap();
        if options == 0
            && self.options.is_writer_local
            && may_commit(command, state.get_text(command), state.flags & AUTOCOMMIT != 0, copy.isolation.is_some())
        {
            options = CONFIRM_START;
        }
        let mut frame = Vec::with_capacity(command.len() + 64);
        copy.write_request(&state, (command, options, None), &mut frame).expect("the state came from frames");
        drop((state, copy));
        self.running = Some(Running { is_on_reader, options, has_started: false, has_answered: false });
        self.get_link(is_on_reader).end.send(&frame)
    }

    fn handle_frames(&mut self, is_reader: bool) -> Result<(), Stop> {
        let mut frames = std::mem::take(&mut self.get_link(is_reader).end.unread);
        let (mut handled, mut result) = (0, Ok(()));
        while let (Ok(()), Some((kind, body))) = (&result, link::read_frame(&frames[handled..])) {
            result = self.handle_frame(is_reader, kind, body).and_then(|rest| {
                handled += link::HEADER_BYTES + body.len();
                rest
            });
        }
        frames.drain(..handled);
        frames.shrink_to(MAX_INPUT_BYTES / 16);
        self.get_link(is_reader).end.unread = frames;
        result
    }

    /// The outer error leaves the frame to Python. The inner one stops the session after the frame.
    fn handle_frame(&mut self, is_reader: bool, kind: u8, body: &[u8]) -> Result<Result<(), Stop>, Stop> {
        let running = self.running.as_mut().filter(|running| running.is_on_reader == is_reader).ok_or(Stop)?;
        Ok(match kind {
            STARTED => {
                running.has_started = true;
                Ok(())
            }
            DATA => {
                (running.has_started, running.has_answered) = (true, true);
                self.client.send(body)
            }
            DONE => self.finish_command(is_reader, &Report::read(body).map_err(|_| Stop)?),
            NEEDS_WRITER if !self.is_reader_in_transaction() => self.send_command(false, 0),
            _ => return Err(Stop),
        })
    }

    fn finish_command(&mut self, is_reader: bool, report: &Report) -> Result<(), Stop> {
        let is_statement = is_reader || matches!(self.get_command()[0], COM_QUERY | COM_STMT_EXECUTE);
        self.counts[0] += 1;
        self.counts[1 + usize::from(is_reader)] += u64::from(is_statement);
        self.remove_command();
        (self.running, self.since) = (None, Instant::now());
        let copy = self.get_link(is_reader).copy.clone();
        let mut state = self.state.lock().unwrap();
        let limits = state.values.get(LIMITS).cloned();
        copy.lock().unwrap().record(&mut state, report);
        // Python enforces the limits.
        require(state.values.get(LIMITS) == limits.as_ref())
    }
}
