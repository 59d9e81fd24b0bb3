//! The errors of the core.

#[derive(Debug)]
pub enum Error {
    /// The store's file is full, damaged or unreadable. The whole store must be replaced.
    Storage(String),
    /// The store can't hold one table's rows. Other tables are unaffected.
    Unstorable(&'static str),
    /// A read would have had to wait for the disk (see `store/page_waits.rs`).
    Uncached,
}

pub type Result<T> = std::result::Result<T, Error>;

impl<E: Into<redb::Error>> From<E> for Error {
    fn from(error: E) -> Self {
        Self::Storage(error.into().to_string())
    }
}
