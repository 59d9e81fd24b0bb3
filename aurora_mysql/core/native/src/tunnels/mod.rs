//! A gateway's thread that relays established tunnels. It never takes the GIL, and wakes only for data or a due timer.

mod codec;
mod tunnel;

use std::collections::BTreeSet;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use foldhash::HashMap;
use rustix::buffer::spare_capacity;
use rustix::event::Timespec;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::io::Errno;

use crate::wire::socket::Event;
pub use codec::Codec;
pub use tunnel::Tunnel;

/// Any other token is a tunnel's id, followed by one bit for the socket.
const COMMAND_TOKEN: u64 = u64::MAX;
/// A direction of a tunnel takes this much at a time, and takes no more until it has sent it.
const CHUNK_BYTES: usize = 128 << 10;

pub enum Command {
    Add(u64, Box<Tunnel>),
    /// Closes a tunnel without sending what it has buffered.
    Abort(u64),
    Stop,
}

/// The gateway's limit on connections also limits both lists.
pub struct Relay {
    commands: Mutex<Vec<Command>>,
    has_commands: Event,
    ended: Mutex<Vec<(u64, Option<String>)>>,
    pub has_ended: Event,
}

impl Relay {
    pub fn start() -> io::Result<Arc<Self>> {
        let relay = Arc::new(Self {
            commands: Mutex::default(),
            has_commands: Event::new()?,
            ended: Mutex::default(),
            has_ended: Event::new()?,
        });
        let poller = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        epoll::add(&poller, &relay.has_commands.0, EventData::new_u64(COMMAND_TOKEN), EventFlags::IN)?;
        let thread = RelayThread {
            relay: relay.clone(),
            poller,
            tunnels: HashMap::default(),
            timers: BTreeSet::new(),
            buffer: vec![0; CHUNK_BYTES],
        };
        std::thread::Builder::new().name("tunnels".into()).spawn(move || thread.run())?;
        Ok(relay)
    }

    pub fn submit(&self, command: Command) {
        self.commands.lock().unwrap().push(command);
        self.has_commands.signal();
    }

    /// Returns the tunnels that have ended, each with its error unless a connection has simply closed or broken.
    pub fn take_ended(&self) -> Vec<(u64, Option<String>)> {
        self.has_ended.reset();
        std::mem::take(&mut self.ended.lock().unwrap())
    }
}

/// A tunnel with what is registered for it.
struct Watched {
    tunnel: Box<Tunnel>,
    interests: [EventFlags; 2],
    timer: Option<Instant>,
}

impl Watched {
    /// A socket without interests leaves the epoll set, which would otherwise keep reporting its errors.
    fn set_interests(&mut self, poller: &OwnedFd, id: u64, interests: [EventFlags; 2]) -> io::Result<()> {
        for (side, wanted) in interests.into_iter().enumerate() {
            let descriptor = &self.tunnel.sockets[side].descriptor;
            let token = EventData::new_u64(id << 1 | side as u64);
            match self.interests[side] {
                present if present == wanted => {}
                present if present.is_empty() => epoll::add(poller, descriptor, token, wanted)?,
                _ if wanted.is_empty() => epoll::delete(poller, descriptor)?,
                _ => epoll::modify(poller, descriptor, token, wanted)?,
            }
            self.interests[side] = wanted;
        }
        Ok(())
    }

    fn set_timer(&mut self, timers: &mut BTreeSet<(Instant, u64)>, id: u64, timer: Option<Instant>) {
        if let Some(earlier) = std::mem::replace(&mut self.timer, timer) {
            timers.remove(&(earlier, id));
        }
        timers.extend(timer.map(|due| (due, id)));
    }
}

struct RelayThread {
    relay: Arc<Relay>,
    poller: OwnedFd,
    tunnels: HashMap<u64, Watched>,
    timers: BTreeSet<(Instant, u64)>,
    buffer: Vec<u8>,
}

impl RelayThread {
    fn run(mut self) {
        let mut events = Vec::with_capacity(64);
        loop {
            let delay = self.timers.first().map(|(due, _)| due.saturating_duration_since(Instant::now()));
            let timeout = delay.map(|delay| Timespec::try_from(delay).expect("a delay is short"));
            let result = epoll::wait(&self.poller, spare_capacity(&mut events), timeout.as_ref());
            assert!(matches!(result, Ok(_) | Err(Errno::INTR)), "epoll failed: {result:?}");
            let now = Instant::now();
            for token in events.drain(..).map(|event| event.data.u64()) {
                if token != COMMAND_TOKEN {
                    self.advance(token >> 1, Some(token as usize & 1), now);
                } else if !self.run_commands(now) {
                    return;
                }
            }
            while let Some(&(_, id)) = self.timers.first().filter(|(due, _)| *due <= now) {
                self.advance(id, None, now);
            }
        }
    }

    /// Returns false if the thread must stop.
    fn run_commands(&mut self, now: Instant) -> bool {
        self.relay.has_commands.reset();
        let commands = std::mem::take(&mut *self.relay.commands.lock().unwrap());
        for command in commands {
            match command {
                Command::Add(id, tunnel) => {
                    self.tunnels.insert(id, Watched { tunnel, interests: [EventFlags::empty(); 2], timer: None });
                    self.advance(id, None, now);
                }
                Command::Abort(id) => self.end(id, None),
                Command::Stop => return false,
            }
        }
        true
    }

    fn advance(&mut self, id: u64, ready_side: Option<usize>, now: Instant) {
        let Some(watched) = self.tunnels.get_mut(&id) else { return };
        let result = watched.tunnel.advance(ready_side, &mut self.buffer, now);
        let result = result.and_then(|()| watched.set_interests(&self.poller, id, watched.tunnel.list_interests()));
        if result.is_err() || watched.tunnel.has_ended(now) {
            self.end(id, result.err());
        } else {
            watched.set_timer(&mut self.timers, id, watched.tunnel.find_timer());
        }
    }

    fn end(&mut self, id: u64, error: Option<io::Error>) {
        let Some(mut watched) = self.tunnels.remove(&id) else { return };
        watched.set_timer(&mut self.timers, id, None);
        let error = error.or(watched.set_interests(&self.poller, id, [EventFlags::empty(); 2]).err());
        drop(watched);
        self.relay.ended.lock().unwrap().push((id, error.map(|error| error.to_string())));
        self.relay.has_ended.signal();
    }
}
