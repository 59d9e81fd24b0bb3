//! A thread of the router that serves lent sessions. It never takes the GIL.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use foldhash::{HashMap, HashSet};
use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};
use rustix::io::Errno;

use super::session::Session;
use crate::wire::socket::Event;

/// A token is a session's id, followed by this many bits for the socket.
const SOURCE_BITS: u32 = 2;
const STOP_TOKEN: u64 = u64::MAX;
const READ_BYTES: usize = 128 << 10;

#[derive(Default)]
struct Sessions {
    served: HashMap<u64, Session>,
    /// These wait for Python to take them.
    stopped: HashMap<u64, Session>,
}

pub struct Relay {
    poller: OwnedFd,
    sessions: Mutex<Sessions>,
    /// Readable when sessions have stopped.
    pub event: Event,
    wakeup: Event,
    is_closed: AtomicBool,
    /// Python changes this number when its choices of readers are outdated.
    pub generation: AtomicU64,
}

fn list_descriptors(session: &Session) -> impl Iterator<Item = &OwnedFd> {
    let ends =
        [&session.client, &session.writer.end].into_iter().chain(session.reader.iter().map(|reader| &reader.end));
    ends.map(|end| &end.socket.descriptor)
}

impl Relay {
    /// Starts the thread. Python gets a session back if a read takes `slow_read`, because it must watch that reader.
    pub fn start(slow_read: Duration) -> io::Result<Arc<Self>> {
        let (poller, (sessions, is_closed, generation)) =
            (epoll::create(epoll::CreateFlags::CLOEXEC)?, Default::default());
        let relay =
            Arc::new(Self { poller, sessions, event: Event::new()?, wakeup: Event::new()?, is_closed, generation });
        epoll::add(&relay.poller, &relay.wakeup.0, epoll::EventData::new_u64(STOP_TOKEN), epoll::EventFlags::IN)?;
        let running = relay.clone();
        std::thread::Builder::new().name("relay".into()).spawn(move || running.run(slow_read))?;
        Ok(relay)
    }

    pub fn close(&self) {
        self.is_closed.store(true, SeqCst);
        self.wakeup.signal();
    }

    pub fn add(&self, id: u64, session: Session) -> io::Result<()> {
        let mut sessions = self.sessions.lock().unwrap();
        for (source, descriptor) in list_descriptors(&session).enumerate() {
            let token = epoll::EventData::new_u64(id << SOURCE_BITS | source as u64);
            if let Err(error) = epoll::add(&self.poller, descriptor, token, epoll::EventFlags::IN) {
                list_descriptors(&session).take(source).for_each(|added| self.unwatch(added));
                return Err(error.into());
            }
        }
        sessions.served.insert(id, session);
        Ok(())
    }

    pub fn remove(&self, id: u64) -> Option<Session> {
        let mut sessions = self.sessions.lock().unwrap();
        self.stop(&mut sessions, id);
        sessions.stopped.remove(&id)
    }

    pub fn list_stopped(&self) -> Vec<u64> {
        self.event.reset();
        self.sessions.lock().unwrap().stopped.keys().copied().collect()
    }

    pub fn visit(&self, mut visit: impl FnMut(u64, &Session)) {
        let sessions = self.sessions.lock().unwrap();
        sessions.served.iter().chain(&sessions.stopped).for_each(|(&id, session)| visit(id, session));
    }

    fn unwatch(&self, descriptor: &OwnedFd) {
        epoll::delete(&self.poller, descriptor).expect("the socket is in the epoll set");
    }

    fn stop(&self, sessions: &mut Sessions, id: u64) {
        if let Some(session) = sessions.served.remove(&id) {
            list_descriptors(&session).for_each(|descriptor| self.unwatch(descriptor));
            sessions.stopped.insert(id, session);
        }
    }

    fn run(&self, slow_read: Duration) {
        let (mut events, mut buffer) = (Vec::with_capacity(64), vec![0; READ_BYTES]);
        let (mut reading, mut checked) = (HashSet::default(), Instant::now());
        let interval = Timespec::try_from(slow_read / 2).expect("the interval is short");
        while !self.is_closed.load(SeqCst) {
            let result =
                epoll::wait(&self.poller, spare_capacity(&mut events), (!reading.is_empty()).then_some(&interval));
            assert!(matches!(result, Ok(_) | Err(Errno::INTR)), "epoll failed: {result:?}");
            for token in events.drain(..).map(|event| event.data.u64()) {
                let (id, mut sessions) = (token >> SOURCE_BITS, self.sessions.lock().unwrap());
                let Some(session) = sessions.served.get_mut(&id) else { continue };
                if session.receive(token % (1 << SOURCE_BITS), &mut buffer, self.generation.load(SeqCst)).is_err() {
                    self.stop(&mut sessions, id);
                    self.event.signal();
                } else if session.running.is_some_and(|running| running.is_on_reader) {
                    reading.insert(id);
                }
            }
            if !reading.is_empty() && checked.elapsed() >= slow_read / 2 {
                checked = Instant::now();
                let mut sessions = self.sessions.lock().unwrap();
                reading.retain(|&id| {
                    let read = sessions.served.get(&id).filter(|it| it.running.is_some_and(|it| it.is_on_reader));
                    let is_slow = read.map(|session| session.since.elapsed() >= slow_read);
                    if is_slow == Some(true) {
                        self.stop(&mut sessions, id);
                        self.event.signal();
                    }
                    is_slow == Some(false)
                });
            }
        }
    }
}
