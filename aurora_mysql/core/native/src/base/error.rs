//! The errors of the core.

#[derive(Clone, Debug)]
pub enum Error {
    /// The store's file is damaged or unreadable. The whole store must be replaced.
    Storage(String),
    /// The store's file has reached its size limit, or the disk is full.
    Full,
    /// A read at an old LSN has passed too many keys that it doesn't see.
    TooManyVersions,
    /// The store can't hold one table's rows. Other tables are unaffected.
    Unstorable(&'static str),
    /// The shared objects can't be reached now.
    Unavailable(String),
    /// A read would have had to wait for the disk or for an object (see `runs/page_waits.rs`).
    Uncached,
}

pub type Result<T> = std::result::Result<T, Error>;

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Self::Storage(error.to_string())
    }
}
