//! The part of the state machine that sends batches to copies on other machines, which verify their own fences.

use std::sync::Arc;

use super::batch::Batch;
use super::machine::{Machine, find_copy};

/// A copy's requests in flight. With only one, copies drift apart and a commit waits half a round trip to be sent.
const WINDOW: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Target {
    pub copy: u32,
    pub grant: u64,
}

/// A batch, never a spilled one, for some copies of one link. Each target must be answered or failed.
pub struct Request {
    pub targets: Vec<Target>,
    pub batch: Arc<Batch>,
}

/// Says that a copy has synced a batch, and has verified its fence afterwards.
pub struct Answer {
    pub target: Target,
    pub last_lsn: u64,
    pub free_bytes: u64,
}

/// A connection to another machine. Its methods neither block nor call the log.
pub trait Link: Send + Sync {
    /// Queues a request. The log's lock is held, so requests arrive in order.
    fn enqueue(&self, request: Request);
    /// Starts to send the queued requests. The log's lock is not held.
    fn flush(&self);
}

impl Machine {
    /// Lets the machine send a held copy's batches. Returns the number of the grant.
    pub fn grant_link(&mut self, copy: u32, link: Arc<dyn Link>) -> u64 {
        let copy = self.find_copy(copy);
        copy.link = Some(link);
        copy.is_granted = copy.is_live;
        copy.grant += 1;
        copy.grant
    }

    pub fn record_answer(&mut self, answer: &Answer) {
        let copy = find_copy(&mut self.copies, answer.target.copy);
        if copy.grant != answer.target.grant || copy.requests == 0 {
            return;
        }
        if !copy.is_next(answer.last_lsn) {
            return self.record_failure(answer.target);
        }
        copy.requests -= 1;
        copy.free_bytes = answer.free_bytes;
        copy.wakes_python |= !copy.is_granted;
        copy.complete(&mut self.quorum, self.now_s);
    }

    pub fn record_failure(&mut self, target: Target) {
        let copy = self.find_copy(target.copy);
        if copy.grant == target.grant && copy.is_live {
            copy.requests = 0;
            copy.hand_back();
        }
    }

    pub(super) fn start_requests(&mut self) {
        let requests = &mut self.outputs.requests;
        for copy in self.copies.iter_mut().filter(|copy| copy.link.is_some()) {
            // A copy shares only requests that come after its previous one.
            let mut earliest = 0;
            while copy.is_granted
                && copy.requests < WINDOW
                && let Some(batch) = copy.start_batch(copy.requests, self.options.batch_bytes, self.now_s)
                && let Some(link) = copy.link.clone()
            {
                if batch.is_spilled() {
                    copy.hand_back();
                    break;
                }
                let shared = (earliest..requests.len()).find(|&position| {
                    let (other, request) = &requests[position];
                    Arc::ptr_eq(other, &link) && request.batch.has_same_records(&batch)
                });
                let position = shared.unwrap_or_else(|| {
                    requests.push((link, Request { targets: Vec::new(), batch }));
                    requests.len() - 1
                });
                requests[position].1.targets.push(Target { copy: copy.id, grant: copy.grant });
                earliest = position + 1;
                copy.requests += 1;
            }
        }
    }
}
