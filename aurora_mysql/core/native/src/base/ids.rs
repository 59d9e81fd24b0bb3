//! Distinct types for the numbers that identify things, so that the compiler rejects one in place of another.

macro_rules! define_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(serde::Deserialize, pyo3::FromPyObject, pyo3::IntoPyObject)]
        pub struct $name(pub u64);
    };
}

define_id! {
    /// A position in the redo log.
    Lsn
}
define_id! {
    /// The catalog's id of a table.
    TableId
}
define_id! {
    /// Identifies a client session for as long as the process runs.
    SessionId
}
define_id! {
    /// Identifies a holder of locks: a transaction, a schema change, or a session's table locks and named locks.
    OwnerId
}

impl TableId {
    /// The ids of temporary tables start here.
    pub const FIRST_TEMPORARY: Self = Self(1 << 40);
}
