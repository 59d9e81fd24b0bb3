//! A reader's end of one connection of the redo stream. Its thread installs records and answers heartbeats.
//!
//! The event loop gets the records that the installer declines, and the thread waits for it. The socket is not read
//! meanwhile, so the backlog of a slow reader stays with the writer, which limits it.

use std::collections::HashMap;
use std::io::{self, ErrorKind, Read};
use std::net::{Shutdown, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::net::{SendFlags, send};

use super::frames::{self, ACK, HEARTBEAT, PROGRESS, READ_VIEWS, REDO, Redo, TABLES_LOCKED};
use super::get_unix_time_us;
use super::inbox::Inbox;
use super::lag::LagMeter;
use crate::wire::msgpack::{Malformed, Reader, Token};

const MAX_FRAME_BYTES: usize = 64 << 20;
const READ_BYTES: usize = 256 << 10;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// While nothing happens, the event loop gets a heartbeat only at this interval.
const IDLE_REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The instance that receives the commits.
pub trait Replica: Send + Sync {
    /// Makes a commit of one record visible and returns its time, or does nothing if Python must ingest it.
    fn try_install_payload(&self, lsn: u64, epoch: u64, payload: &[u8]) -> Option<i64>;
    /// Returns the visible LSN, and that of the oldest read view.
    fn get_lsns(&self) -> (u64, u64);
    fn set_lag(&self, lag_ms: f64);
}

/// What the event loop has last said about the instance.
#[derive(Clone, Copy, Default)]
pub struct Report {
    pub cpu_percent: f64,
    /// It needs the next heartbeat even if no redo arrives.
    pub wants_heartbeat: bool,
}

pub struct Receiver {
    replica: Arc<dyn Replica>,
    lag: Arc<Mutex<LagMeter>>,
    socket: TcpStream,
    /// This keeps the frames of the thread and of the event loop apart.
    sending: Mutex<()>,
    thread: Mutex<Option<JoinHandle<()>>>,
    pub inbox: Inbox,
    pub report: Mutex<Report>,
    /// The newest body of each type of frame that describes the cluster. Python takes them when it needs them.
    pub status: Mutex<HashMap<u8, Vec<u8>>>,
}

/// The state that only the thread uses.
struct Progress {
    next_lsn: u64,
    /// From this time on, the event loop gets the next heartbeat.
    next_report: Instant,
}

fn convert_error(error: Malformed) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("a malformed redo stream frame: {}", error.0))
}

impl Receiver {
    /// Starts the thread. The connection ends if the writer sends nothing for `timeout` after the handshake.
    pub fn start(
        replica: Arc<dyn Replica>,
        lag: Arc<Mutex<LagMeter>>,
        socket: TcpStream,
        next_lsn: u64,
        timeout: Duration,
    ) -> io::Result<Arc<Self>> {
        socket.set_nonblocking(false)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(HANDSHAKE_TIMEOUT))?;
        let receiver = Arc::new(Self {
            replica,
            lag,
            socket,
            sending: Mutex::default(),
            thread: Mutex::default(),
            inbox: Inbox::new()?,
            report: Mutex::default(),
            status: Mutex::default(),
        });
        let running = receiver.clone();
        let thread = std::thread::Builder::new().name("redo-receiver".into()).spawn(move || {
            let Err(error) = running.run(next_lsn, timeout);
            running.inbox.post_error(error);
        })?;
        *receiver.thread.lock().unwrap() = Some(thread);
        Ok(receiver)
    }

    /// Ends the connection and waits for the thread, which at most finishes one record.
    pub fn close(&self) {
        self.inbox.close();
        self.shut_down();
        if let Some(thread) = self.thread.lock().unwrap().take() {
            thread.join().expect("a panic aborts the process");
        }
    }

    fn shut_down(&self) {
        _ = self.socket.shutdown(Shutdown::Both); // This fails only if the connection has ended already.
    }

    /// Sends small frames without waiting. A full socket ends the connection, because its writer has stopped reading.
    pub fn send(&self, frames: &[u8]) {
        let _sending = self.sending.lock().unwrap();
        if send(&self.socket, frames, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) != Ok(frames.len()) {
            self.shut_down();
        }
    }

    fn run(&self, next_lsn: u64, timeout: Duration) -> io::Result<std::convert::Infallible> {
        let mut progress = Progress { next_lsn, next_report: Instant::now() };
        let mut is_welcomed = false;
        let mut buffer = vec![0; READ_BYTES];
        let mut input = Vec::new();
        loop {
            match (&self.socket).read(&mut buffer) {
                Ok(0) => return Err(ErrorKind::ConnectionReset.into()),
                Ok(size) => input.extend_from_slice(&buffer[..size]),
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Err(ErrorKind::TimedOut.into()),
                Err(error) => return Err(error),
            }
            let mut unread = &input[..];
            while let Some((kind, body)) = frames::take(&mut unread, MAX_FRAME_BYTES).map_err(convert_error)? {
                if is_welcomed {
                    self.handle_frame(&mut progress, kind, body)?;
                } else {
                    // Nothing is installed before Python has accepted the writer's epoch.
                    self.inbox.post_and_wait(kind, body.to_vec())?;
                    self.socket.set_read_timeout(Some(timeout))?;
                    is_welcomed = true;
                }
            }
            input.drain(..input.len() - unread.len());
            if input.is_empty() {
                input.shrink_to(READ_BYTES);
            }
        }
    }

    fn handle_frame(&self, progress: &mut Progress, kind: u8, body: &[u8]) -> io::Result<()> {
        if let HEARTBEAT | READ_VIEWS | PROGRESS = kind {
            self.status.lock().unwrap().insert(kind, body.to_vec());
        }
        match kind {
            REDO => self.install(progress, body),
            HEARTBEAT => self.acknowledge(progress, body),
            READ_VIEWS | PROGRESS => Ok(()),
            // Reads that have proved their freshness must run, or be checked again, before the next records are visible.
            TABLES_LOCKED => self.inbox.post_and_wait(kind, body.to_vec()),
            _ => self.inbox.post(kind, body.to_vec()),
        }
    }

    fn install(&self, progress: &mut Progress, body: &[u8]) -> io::Result<()> {
        let Redo { vdl, records } = Redo::read(body, progress.next_lsn).map_err(convert_error)?;
        progress.next_lsn += records.len() as u64;
        progress.next_report = Instant::now();
        self.lag.lock().unwrap().record_vdl(vdl);
        for (number, record) in records.iter().enumerate() {
            self.inbox.check_open()?;
            let install = || self.replica.try_install_payload(record.lsn, record.epoch, record.payload);
            let Some(commit_time_us) = record.ends_commit.then(install).flatten() else {
                // The next records probably need Python too, and one wait serves them all.
                return self.inbox.post_and_wait(REDO, Redo::encode_body(vdl, &records[number..]));
            };
            self.lag.lock().unwrap().record_visible(commit_time_us, get_unix_time_us());
        }
        Ok(())
    }

    fn acknowledge(&self, progress: &mut Progress, body: &[u8]) -> io::Result<()> {
        let (vdl, sent_us) = frames::read_heartbeat(&mut Reader(body)).map_err(convert_error)?;
        let (visible_lsn, oldest_view_lsn) = self.replica.get_lsns();
        let now_us = get_unix_time_us();
        let mut lag = self.lag.lock().unwrap();
        lag.record_heartbeat(vdl, sent_us, now_us, visible_lsn);
        let lag_ms = lag.get_lag_ms(now_us);
        drop(lag);
        if let Some(lag_ms) = lag_ms {
            self.replica.set_lag(lag_ms);
        }
        let report = *self.report.lock().unwrap();
        let lag_token = lag_ms.map_or(Token::Nil, Token::Float);
        let fields = [Token::Array(3), Token::Int(visible_lsn.into()), lag_token, Token::Float(report.cpu_percent)];
        let views = frames::encode(READ_VIEWS, &[Token::Int(oldest_view_lsn.into())], &[]);
        self.send(&[frames::encode(ACK, &fields, &[]), views].concat());
        let now = Instant::now();
        if report.wants_heartbeat || now >= progress.next_report {
            progress.next_report = now + IDLE_REPORT_INTERVAL;
            self.inbox.post(HEARTBEAT, body.to_vec())?;
        }
        Ok(())
    }
}
