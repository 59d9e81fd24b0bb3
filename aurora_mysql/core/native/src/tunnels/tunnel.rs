//! Copies bytes both ways between two sockets. A slow receiver holds up only the sender of its own tunnel.
//!
//! The end of one side's data reaches the other side after that data, as a half-close. The tunnel ends when both
//! directions have ended, or when one has and the other stays idle.

use std::io;
use std::time::{Duration, Instant};

use rustix::event::epoll::EventFlags;
use rustix::net::{Shutdown, shutdown};

use super::codec::Codec;
use crate::wire::socket::Socket;

/// An empty buffer keeps at most this capacity.
const IDLE_BUFFER_BYTES: usize = 4 << 10;

#[derive(Clone, Copy, Default, PartialEq)]
enum Stage {
    #[default]
    Open,
    /// The source has ended, but some of its data is still to be converted.
    Draining,
    /// The output has the last bytes.
    Closing,
    Ended,
}

#[derive(Default)]
struct Direction {
    stage: Stage,
    codec: Codec,
    input: Vec<u8>,
    /// The codec has more to emit, even without further input.
    has_backlog: bool,
    output: Vec<u8>,
    paused_until: Option<Instant>,
}

impl Direction {
    fn wants_to_write(&self) -> bool {
        self.has_backlog || !self.output.is_empty()
    }

    fn wants_to_read(&self) -> bool {
        self.stage == Stage::Open && !self.wants_to_write() && self.paused_until.is_none()
    }

    fn read(&mut self, source: &Socket, buffer: &mut [u8]) {
        if source.receive(buffer, &mut self.input) != Ok(true) || has_closed_tls(source) {
            self.stage = Stage::Draining;
        }
    }

    fn write(&mut self, target: &Socket, buffer: &mut [u8], now: Instant) -> io::Result<()> {
        if self.output.is_empty() && (self.has_backlog || !self.input.is_empty()) {
            self.paused_until = self.codec.choose_delay(self.input.len()).map(|delay| now + delay);
            let emit = |data: &[u8]| target.queue(data, &mut self.output);
            self.has_backlog = self.codec.convert(&mut self.input, buffer, emit)?;
        }
        if self.stage == Stage::Draining && !self.has_backlog {
            self.stage = Stage::Closing;
            target.tls.iter().for_each(|tls| tls.lock().unwrap().close());
            target.queue(&[], &mut self.output);
        }
        if target.flush(&mut self.output).is_err() {
            // The other direction still delivers what the target sent before it went away.
            *self = Self { stage: Stage::Ended, ..Self::default() };
        } else if self.stage == Stage::Closing && self.output.is_empty() {
            self.stage = Stage::Ended;
            // This fails only after a reset, which the other direction sees too.
            _ = shutdown(&target.descriptor, Shutdown::Write);
        }
        for empty in [&mut self.input, &mut self.output].into_iter().filter(|data| data.is_empty()) {
            empty.shrink_to(IDLE_BUFFER_BYTES);
        }
        Ok(())
    }
}

/// OpenSSL's side keeps its socket open until its close_notify alert is answered.
fn has_closed_tls(socket: &Socket) -> bool {
    socket.tls.as_ref().is_some_and(|tls| tls.lock().unwrap().has_peer_closed())
}

pub struct Tunnel {
    pub(super) sockets: [Socket; 2],
    /// Each direction has the index of the socket that it reads.
    directions: [Direction; 2],
    linger: Duration,
    /// When the tunnel ends, if it is half closed.
    deadline: Option<Instant>,
}

impl Tunnel {
    /// Takes each socket with the data that was already read from it. `codec` converts the server's data.
    pub fn new(client: (Socket, Vec<u8>), server: (Socket, Vec<u8>), codec: Codec, linger: Duration) -> Self {
        let start = |source, input, codec| {
            let stage = if has_closed_tls(source) { Stage::Draining } else { Stage::Open };
            Direction { stage, codec, input, ..Direction::default() }
        };
        let directions = [start(&client.0, client.1, Codec::Plain), start(&server.0, server.1, codec)];
        Self { sockets: [client.0, server.0], directions, linger, deadline: None }
    }

    /// Moves at most one chunk each way, so that tunnels take turns. `buffer` is scratch space.
    pub(super) fn advance(&mut self, ready_side: Option<usize>, buffer: &mut [u8], now: Instant) -> io::Result<()> {
        for (side, direction) in self.directions.iter_mut().enumerate() {
            direction.paused_until.take_if(|until| *until <= now);
            if ready_side == Some(side) && direction.wants_to_read() {
                direction.read(&self.sockets[side], buffer);
            }
            direction.write(&self.sockets[1 - side], buffer, now)?;
        }
        let is_half_closed = self.directions.iter().any(|direction| direction.stage == Stage::Ended);
        if is_half_closed && (ready_side.is_some() || self.deadline.is_none()) {
            self.deadline = Some(now + self.linger);
        }
        Ok(())
    }

    pub(super) fn has_ended(&self, now: Instant) -> bool {
        self.directions.iter().all(|direction| direction.stage == Stage::Ended)
            || self.deadline.is_some_and(|deadline| deadline <= now)
    }

    pub(super) fn list_interests(&self) -> [EventFlags; 2] {
        [0, 1].map(|side| {
            let mut flags = EventFlags::empty();
            flags.set(EventFlags::IN, self.directions[side].wants_to_read());
            flags.set(EventFlags::OUT, self.directions[1 - side].wants_to_write());
            flags
        })
    }

    /// Returns when the tunnel must advance even if no socket is ready.
    pub(super) fn find_timer(&self) -> Option<Instant> {
        self.directions.iter().filter_map(|direction| direction.paused_until).chain(self.deadline).min()
    }
}
