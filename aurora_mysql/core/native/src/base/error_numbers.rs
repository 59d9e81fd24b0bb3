//! The numbers of the MySQL errors that the core names itself, under MySQL's names. Python reports all others.

pub const HA_ERR_FTS_TOO_MANY_WORDS_IN_PHRASE: u16 = 191;
pub const HA_ERR_FTS_TOO_MANY_NESTED_EXP: u16 = 209;
pub const ER_PARSE_ERROR: u16 = 1064;
pub const ER_LOCK_WAIT_TIMEOUT: u16 = 1205;
pub const ER_LOCK_DEADLOCK: u16 = 1213;
pub const WARN_DATA_TRUNCATED: u16 = 1265;
pub const ER_QUERY_INTERRUPTED: u16 = 1317;
pub const ER_SP_FETCH_NO_DATA: u16 = 1329;
pub const ER_DATA_OUT_OF_RANGE: u16 = 1690;
pub const ER_INTERNAL_ERROR: u16 = 1815;
