//! The writer's side of one reader's connection. No call blocks.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::io::Errno;
use rustix::net::{RecvFlags, SendAncillaryBuffer, SendFlags, recv, sendmsg};

use super::frames::{self, ACK, PRESSURE, READ_VIEWS, SYNC};
use super::get_unix_time_us;
use super::ring::Frame;
use crate::wire::msgpack::{Malformed, Reader};

const MAX_REQUEST_BYTES: usize = 64 << 10;
const FRAMES_PER_WRITE: usize = 256;

/// A reader and its last acknowledgement. `Follower` in `redo/stream.py` has the same fields.
#[derive(Clone, Default, pyo3::IntoPyObject)]
pub struct Status {
    pub id: String,
    pub session_id: String,
    pub read_port: u16,
    pub visible_lsn: u64,
    pub lag_ms: Option<f64>,
    pub cpu_percent: f64,
    pub last_seen_us: i64,
    pub oldest_view_lsn: u64,
}

/// Why a connection ends.
pub(super) enum Ending {
    Closed,
    TooSlow,
    Violation(&'static str),
}

impl From<Malformed> for Ending {
    fn from(error: Malformed) -> Self {
        Self::Violation(error.0)
    }
}

/// What a reader has sent besides its status.
#[derive(Default)]
pub(super) struct Requests {
    pub wants_sync: bool,
    pub pressure: Option<f64>,
}

pub(super) struct Follower {
    pub status: Status,
    pub socket: Arc<OwnedFd>,
    /// The LSN that must be sent before SYNCED. A reader has at most one SYNC in flight.
    pub sync_lsn: Option<u64>,
    pub unsent_bytes: usize,
    unsent: VecDeque<Frame>,
    /// How much of the first unsent frame the socket has taken.
    offset_bytes: usize,
    input: Vec<u8>,
}

impl Follower {
    pub fn new(status: Status, socket: OwnedFd) -> Self {
        let socket = Arc::new(socket);
        Self {
            status,
            socket,
            sync_lsn: None,
            unsent_bytes: 0,
            unsent: VecDeque::new(),
            offset_bytes: 0,
            input: Vec::new(),
        }
    }

    pub fn queue(&mut self, frame: Frame) {
        self.unsent_bytes += frame.len();
        self.unsent.push_back(frame);
    }

    /// Sends as much as the socket takes. At most `backlog_bytes` may remain.
    pub fn write(&mut self, backlog_bytes: usize) -> Result<(), Ending> {
        while self.unsent_bytes > 0 {
            let mut slices: Vec<_> = self.unsent.iter().take(FRAMES_PER_WRITE).map(|it| IoSlice::new(it)).collect();
            slices[0].advance(self.offset_bytes);
            let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
            let sent_bytes = match sendmsg(&self.socket, &slices, &mut SendAncillaryBuffer::default(), flags) {
                Err(Errno::AGAIN | Errno::INTR) => break,
                result => result.map_err(|_| Ending::Closed)?,
            };
            self.unsent_bytes -= sent_bytes;
            self.offset_bytes += sent_bytes;
            while let Some(first) = self.unsent.front().filter(|first| first.len() <= self.offset_bytes) {
                self.offset_bytes -= first.len();
                self.unsent.pop_front();
            }
        }
        if self.unsent_bytes > backlog_bytes { Err(Ending::TooSlow) } else { Ok(()) }
    }

    /// Reads once from the socket, and handles the complete frames.
    pub fn read(&mut self) -> Result<Requests, Ending> {
        let mut buffer = [0; 1024];
        match recv(&self.socket, &mut buffer, RecvFlags::DONTWAIT) {
            Err(Errno::AGAIN | Errno::INTR) => {}
            Err(_) | Ok((0, _)) => return Err(Ending::Closed),
            Ok((size, _)) => self.input.extend_from_slice(&buffer[..size]),
        }
        let mut requests = Requests::default();
        let mut unread = &self.input[..];
        while let Some((kind, body)) = frames::take(&mut unread, MAX_REQUEST_BYTES)? {
            let body = &mut Reader(body);
            match kind {
                SYNC => requests.wants_sync = true,
                PRESSURE => requests.pressure = Some(frames::read_number(body)?),
                READ_VIEWS => self.status.oldest_view_lsn = body.read_int()?,
                ACK => {
                    frames::open_array(body, 3)?;
                    self.status.visible_lsn = body.read_int()?;
                    self.status.lag_ms = if body.skip_nil() { None } else { Some(frames::read_number(body)?) };
                    self.status.cpu_percent = frames::read_number(body)?;
                    self.status.last_seen_us = get_unix_time_us();
                }
                _ => {}
            }
        }
        self.input.drain(..self.input.len() - unread.len());
        Ok(requests)
    }
}
