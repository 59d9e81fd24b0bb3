//! The packet path of the routing endpoint. `session/routing/` has the logins, the failovers and all other rare cases.

pub mod commands;
pub mod link;
pub mod relay;
pub mod session;
pub mod state;
