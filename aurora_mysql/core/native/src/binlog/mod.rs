//! Converts the rows of commits to binary log events. Python's `binlog` package has the other events, and the decoder.

pub mod events;
pub mod images;
pub mod released_keys;
pub mod transactions;

/// Why rows have no events.
pub enum Failure {
    /// MySQL can't store one of the values.
    Unfit,
    /// A function that Python has supplied has failed, or the redo is malformed.
    Other(Box<dyn std::error::Error + Send + Sync>),
}

/// Appends what Python derives from a row's or a value's bytes.
pub type Conversion = Box<dyn Fn(&[u8], &mut Vec<u8>) -> Result<(), Failure> + Send + Sync>;
