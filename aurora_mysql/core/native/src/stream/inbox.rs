//! Passes frames from the receiver's thread to the event loop, in their order.

use std::io;
use std::sync::{Condvar, Mutex};

use crate::wire::socket::Event;

/// With this many frames, the thread waits for the event loop.
const MAX_FRAMES: usize = 64;

#[derive(Default)]
pub struct Delivery {
    /// The type and the body of each frame.
    pub frames: Vec<(u8, Vec<u8>)>,
    /// The thread waits until the event loop has handled these frames and calls `resume`.
    pub is_awaited: bool,
    /// The connection has ended after these frames.
    pub error: Option<io::Error>,
}

#[derive(Default)]
struct State {
    delivery: Delivery,
    is_paused: bool,
    is_closed: bool,
}

pub struct Inbox {
    state: Mutex<State>,
    resumed: Condvar,
    pub event: Event,
}

impl Inbox {
    pub fn new() -> io::Result<Self> {
        Ok(Self { state: Mutex::default(), resumed: Condvar::new(), event: Event::new()? })
    }

    /// Adds a frame, and waits only if the inbox is full.
    pub fn post(&self, kind: u8, body: Vec<u8>) -> io::Result<()> {
        self.add(kind, body, false)
    }

    /// Adds a frame, and waits until the event loop has handled it.
    pub fn post_and_wait(&self, kind: u8, body: Vec<u8>) -> io::Result<()> {
        self.add(kind, body, true)
    }

    fn add(&self, kind: u8, body: Vec<u8>, must_wait: bool) -> io::Result<()> {
        let mut state = self.state.lock().unwrap();
        state.delivery.frames.push((kind, body));
        state.is_paused = must_wait || state.delivery.frames.len() >= MAX_FRAMES;
        state.delivery.is_awaited = state.is_paused;
        drop(state);
        self.event.signal();
        drop(self.resumed.wait_while(self.state.lock().unwrap(), |it| it.is_paused && !it.is_closed).unwrap());
        self.check_open()
    }

    pub fn check_open(&self) -> io::Result<()> {
        if self.state.lock().unwrap().is_closed { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }

    pub fn post_error(&self, error: io::Error) {
        self.state.lock().unwrap().delivery.error = Some(error);
        self.event.signal();
    }

    pub fn take(&self) -> Delivery {
        self.event.reset();
        std::mem::take(&mut self.state.lock().unwrap().delivery)
    }

    pub fn resume(&self) {
        self.state.lock().unwrap().is_paused = false;
        self.resumed.notify_one();
    }

    pub fn close(&self) {
        self.state.lock().unwrap().is_closed = true;
        self.resumed.notify_one();
    }
}
