//! Threads for blocking I/O. No task waits for another, so a hung disk delays only its own copies.
//!
//! The state machine has at most three jobs for each copy, which bounds the threads and the queue.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::thread::{self, Thread};

use parking_lot::{Mutex, MutexGuard};

type Task = Box<dyn FnOnce() + Send>;

#[derive(Default)]
struct Shared {
    tasks: VecDeque<Task>,
    /// The thread that has worked last is woken first, because its caches are warm.
    idle: Vec<Thread>,
    is_closed: bool,
}

pub struct Pool(Arc<Mutex<Shared>>);

impl Pool {
    pub fn new() -> io::Result<Self> {
        let pool = Self(Arc::default());
        pool.add_thread()?;
        Ok(pool)
    }

    /// Fails if the system refuses another thread. The task then runs when an existing one is free.
    pub fn start(&self, task: Task) -> io::Result<()> {
        let mut shared = self.0.lock();
        shared.tasks.push_back(task);
        let idle = shared.idle.pop();
        drop(shared);
        match idle {
            Some(thread) => thread.unpark(),
            None => self.add_thread()?,
        }
        Ok(())
    }

    /// Lets the threads end once there are no tasks.
    pub fn close(&self) {
        let mut shared = self.0.lock();
        shared.is_closed = true;
        shared.idle.drain(..).for_each(|thread| thread.unpark());
    }

    fn add_thread(&self) -> io::Result<()> {
        let shared = self.0.clone();
        thread::Builder::new().name("volume-io".into()).spawn(move || work(shared.lock())).map(drop)
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.close();
    }
}

fn work(mut shared: MutexGuard<Shared>) {
    let current = thread::current();
    loop {
        if let Some(task) = shared.tasks.pop_front() {
            MutexGuard::unlocked(&mut shared, task);
        } else if shared.is_closed {
            return;
        } else {
            shared.idle.push(current.clone());
            MutexGuard::unlocked(&mut shared, thread::park);
            // A thread can also wake spuriously.
            shared.idle.retain(|thread| thread.id() != current.id());
        }
    }
}
