//! The writer's end of an append stream: it matches responses with requests, and reports each copy's outcome. No I/O.
//!
//! The log's window bounds both queues. Their lock is a leaf, which the log takes under its own.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;

use super::messages::{Handle, decode_response, describe_malformed, encode_request};
use crate::volume::{Answer, Link, Log, Request, Target};

#[derive(Default)]
struct Queues {
    handles: BTreeMap<u32, Handle>,
    /// A request keeps the handles that it was queued with, so it can't reach a copy that has been reopened since.
    unsent: VecDeque<(Vec<Handle>, Request)>,
    /// The targets and the last LSN of each request.
    unanswered: VecDeque<(Vec<Target>, u64)>,
}

pub struct Pipeline {
    log: Weak<Log>,
    queues: Mutex<Queues>,
    /// Why the stream has ended.
    pub failure: OnceLock<String>,
}

impl Pipeline {
    pub fn new(log: &Arc<Log>) -> Self {
        Self { log: Arc::downgrade(log), queues: Mutex::default(), failure: OnceLock::new() }
    }

    pub fn attach(&self, copy: u32, handle: Handle) {
        self.queues.lock().handles.insert(copy, handle);
    }

    pub fn has_unsent(&self) -> bool {
        !self.queues.lock().unsent.is_empty()
    }

    pub fn has_unanswered(&self) -> bool {
        !self.queues.lock().unanswered.is_empty()
    }

    /// Returns the next request unless its batch exceeds `max_bytes`. Requests must be sent in this order.
    pub fn take_request(&self, max_bytes: usize) -> io::Result<Option<Vec<u8>>> {
        let mut queues = self.queues.lock();
        if self.failure.get().is_some()
            || queues.unsent.front().is_none_or(|(_, next)| next.batch.body_bytes > max_bytes)
        {
            return Ok(None);
        }
        let (handles, Request { targets, batch }) = queues.unsent.pop_front().expect("the queue has a request");
        queues.unanswered.push_back((targets, batch.last_lsn));
        drop(queues);
        Ok(Some(encode_request(&handles, batch.first_lsn, batch.last_lsn, &*batch.encode()?)))
    }

    /// Reports the response to the oldest request. The caller holds no lock, since the log may send and commit.
    pub fn handle_response(&self, response: &[u8]) -> io::Result<()> {
        let mut queues = self.queues.lock();
        let outcomes = decode_response(response, queues.unanswered.front().ok_or_else(describe_malformed)?.0.len())?;
        let (targets, last_lsn) = queues.unanswered.pop_front().expect("the queue has a request");
        drop(queues);
        let Some(log) = self.log.upgrade() else { return Ok(()) };
        let mut answers = Vec::with_capacity(targets.len());
        for (target, outcome) in targets.into_iter().zip(outcomes) {
            match outcome {
                Some(free_bytes) => answers.push(Answer { target, last_lsn, free_bytes }),
                None => log.fail(target),
            }
        }
        log.acknowledge(&answers);
        Ok(())
    }

    /// Ends the stream and fails its requests. Requests that are queued later need another call.
    pub fn fail(&self, reason: &str) {
        self.failure.get_or_init(|| reason.into());
        let mut queues = self.queues.lock();
        let mut targets: Vec<_> = queues.unanswered.drain(..).flat_map(|(targets, _)| targets).collect();
        targets.extend(queues.unsent.drain(..).flat_map(|(_, request)| request.targets));
        drop(queues);
        if let Some(log) = self.log.upgrade() {
            targets.into_iter().for_each(|target| log.fail(target));
        }
    }
}

impl Link for Pipeline {
    fn enqueue(&self, mut request: Request) {
        let mut queues = self.queues.lock();
        request.targets.sort_by_key(|target| queues.handles[&target.copy]);
        let handles = request.targets.iter().map(|target| queues.handles[&target.copy]).collect();
        queues.unsent.push_back((handles, request));
    }

    /// Without a socket, the owner polls `take_request`.
    fn flush(&self) {}
}
