//! What travels between processes: sockets, TLS, MySQL's packets, the literals in a statement's text, and msgpack.

pub mod literal_kinds;
pub mod literals;
pub mod machine_tls;
pub mod msgpack;
pub mod multi_statements;
pub mod packet;
pub mod protocol;
pub mod quoted_names;
pub mod socket;
pub mod tls;
