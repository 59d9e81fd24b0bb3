//! Connects a pipeline to its socket. The thread that starts a small batch sends it, and the link's thread does the rest.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags};

use super::messages::find_message;
use super::pipeline::Pipeline;
use super::{RECEIVE_BYTES, describe_end, receive, wait};
use crate::volume::{Link, Request};
use crate::wire::socket::{Event, Socket};

/// Encrypting more would delay the calling thread, which may serve sessions.
const MAX_INLINE_BYTES: usize = 64 << 10;
/// The thread looks for an overdue response this often in each timeout, so that a request needn't wake it.
const CHECKS_PER_TIMEOUT: u32 = 8;

struct Output {
    unsent: Vec<u8>,
    sent_at: Instant,
}

pub struct SocketLink {
    pipeline: Arc<Pipeline>,
    socket: Socket,
    output: Mutex<Output>,
    wakeup: Event,
    is_closed: AtomicBool,
}

impl SocketLink {
    /// Starts the thread. The stream fails if it has a request and neither sends nor receives for `timeout`.
    pub fn start(pipeline: Arc<Pipeline>, socket: Socket, timeout: Duration) -> io::Result<Arc<Self>> {
        let output = Mutex::new(Output { unsent: Vec::new(), sent_at: Instant::now() });
        let link = Arc::new(Self { pipeline, socket, output, wakeup: Event::new()?, is_closed: false.into() });
        let owned = link.clone();
        std::thread::Builder::new().name("append-stream".into()).spawn(move || owned.run(timeout))?;
        Ok(link)
    }

    /// Ends the thread, once no copy is granted to the link.
    pub fn close(&self) {
        self.is_closed.store(true, SeqCst);
        self.wakeup.signal();
    }

    fn run(&self, timeout: Duration) {
        let reason = self.exchange(timeout).map_or_else(|error| error.to_string(), |()| "the stream is closed".into());
        // A copy without a request in flight learns of the failure with its next one.
        loop {
            self.wakeup.reset();
            self.pipeline.fail(&reason);
            if self.is_closed.load(SeqCst) || wait(&mut [PollFd::new(&self.wakeup.0, PollFlags::IN)], None).is_err() {
                return;
            }
        }
    }

    fn exchange(&self, timeout: Duration) -> io::Result<()> {
        let mut scratch = vec![0; RECEIVE_BYTES];
        let mut input = Vec::new();
        let mut received_at = Instant::now();
        let mut interest = PollFlags::IN;
        while !self.is_closed.load(SeqCst) && self.pipeline.failure.get().is_none() {
            let mut ready =
                [PollFd::new(&self.socket.descriptor, interest), PollFd::new(&self.wakeup.0, PollFlags::IN)];
            if !wait(&mut ready, Some(timeout / CHECKS_PER_TIMEOUT))? {
                let output = self.output.lock();
                if self.pipeline.has_unanswered() && output.sent_at.max(received_at).elapsed() > timeout {
                    return Err(io::Error::new(io::ErrorKind::TimedOut, "the disk request timed out"));
                }
            }
            let [socket_events, wakeup_events] = ready.map(|descriptor| descriptor.revents());
            if socket_events.intersects(!PollFlags::OUT) {
                receive(&self.socket, &mut scratch, &mut input)?;
                received_at = Instant::now();
                while let Some(response) = find_message(&input)? {
                    self.pipeline.handle_response(response)?;
                    input.drain(..response.len());
                }
            }
            if socket_events.contains(PollFlags::OUT) || !wakeup_events.is_empty() {
                self.wakeup.reset();
                interest.set(PollFlags::OUT, !self.send(&mut self.output.lock(), usize::MAX)?);
            }
        }
        Ok(())
    }

    /// Sends requests up to the first that exceeds `max_bytes`, and returns whether the socket has taken everything.
    fn send(&self, output: &mut Output, max_bytes: usize) -> io::Result<bool> {
        loop {
            if output.unsent.is_empty() {
                output.unsent.shrink_to(2 * MAX_INLINE_BYTES);
                let Some(request) = self.pipeline.take_request(max_bytes)? else { return Ok(true) };
                self.socket.queue(&request, &mut output.unsent);
            }
            output.sent_at = Instant::now();
            self.socket.flush(&mut output.unsent).map_err(describe_end)?;
            if !output.unsent.is_empty() {
                return Ok(false);
            }
        }
    }

    fn try_send_inline(&self) -> bool {
        let Some(mut output) = self.output.try_lock().filter(|output| output.unsent.is_empty()) else { return false };
        self.send(&mut output, MAX_INLINE_BYTES).unwrap_or_else(|error| {
            self.pipeline.failure.get_or_init(|| error.to_string());
            false
        })
    }
}

impl Link for SocketLink {
    fn enqueue(&self, request: Request) {
        self.pipeline.enqueue(request);
    }

    fn flush(&self) {
        if !self.try_send_inline() || self.pipeline.has_unsent() {
            self.wakeup.signal();
        }
    }
}
