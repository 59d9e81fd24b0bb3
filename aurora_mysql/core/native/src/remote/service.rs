//! Serves an append stream on the thread of its connection, so a request needs no hand-off.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags};

use super::appender::{Appender, Needs, Step};
use super::messages::find_message;
use super::{RECEIVE_BYTES, describe_end, receive, wait};
use crate::wire::socket::Socket;

pub struct Service {
    socket: Socket,
    input: Vec<u8>,
    roster: PathBuf,
    /// The inode and the modification time of the roster, from before Python last checked it.
    roster_version: Option<(u64, i64, i64)>,
    began: Instant,
}

impl Service {
    pub fn new(socket: Socket, input: Vec<u8>, roster: PathBuf) -> Self {
        Self { socket, input, roster, roster_version: None, began: Instant::now() }
    }

    /// Answers requests until one needs Python, which must then also check that the peer is still in the roster.
    pub fn serve(&mut self, appender: &mut Appender) -> io::Result<Needs> {
        let mut scratch = vec![0; RECEIVE_BYTES];
        loop {
            let now_s = self.began.elapsed().as_secs_f64();
            let timeout = appender.sync_if_due(now_s).and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
            let Some(request) = find_message(&self.input)? else {
                if wait(&mut [PollFd::new(&self.socket.descriptor, PollFlags::IN)], timeout)? {
                    receive(&self.socket, &mut scratch, &mut self.input)?;
                }
                continue;
            };
            let version = self.roster.metadata().ok().map(|file| (file.ino(), file.mtime(), file.mtime_nsec()));
            if std::mem::replace(&mut self.roster_version, version) != version {
                return Ok(Needs::default());
            }
            match appender.append(request, now_s)? {
                Step::Prepare(needs) => return Ok(needs),
                Step::Respond(response) => self.send(&response)?,
            }
            self.input.drain(..request.len());
        }
    }

    fn send(&self, message: &[u8]) -> io::Result<()> {
        let mut output = self.socket.send(message);
        while !output.is_empty() {
            wait(&mut [PollFd::new(&self.socket.descriptor, PollFlags::OUT)], None)?;
            self.socket.flush(&mut output).map_err(describe_end)?;
        }
        Ok(())
    }
}
